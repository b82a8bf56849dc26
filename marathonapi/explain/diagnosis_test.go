package explain

import (
	"testing"

	"stadion/core"
	"stadion/core/state"
)

// A restart would run the backup's older version on the data of the newer one.
func TestInheritedInstanceGetsNoAdviceToRestart(t *testing.T) {
	for _, isInherited := range []bool{false, true} {
		app := &core.App{ID: "/db", Version: 1, Instances: 1}
		st := state.New()
		st.PutSpec(app)
		st.PutInstance(&core.Instance{ID: "db.instance-b946c326-7e0d-4291-aac0-c20afbfc44f2", Spec: app.ID, Version: 1,
			IsInherited: isInherited})
		s := &situation{Explanation: &Explanation{}, view: &st.View, spec: app}
		s.Spec = app.ID
		s.WaitingFor = "update"
		d := s.diagnoseWait()
		if (d.FindAdvice(core.AdviceRestart) == nil) != isInherited {
			t.Errorf("inherited = %t: advice = %+v", isInherited, d.Advice)
		}
	}
}
