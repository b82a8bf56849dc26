package explain

import (
	"strings"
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

func TestStoppedResizeKeepsItsCause(t *testing.T) {
	app := &core.App{ID: "/db", Version: 2, Instances: 1, Mem: 999999,
		Container: &core.Container{Volumes: []core.AppVolume{{Persistent: &core.PersistentVolume{Size: 1}}}}}
	st := state.New()
	st.PutSpec(app)
	st.PutInstance(&core.Instance{ID: "db.instance-b946c326-7e0d-4291-aac0-c20afbfc44f2", Spec: app.ID, Version: 1,
		Goal: core.GoalRunning, Agent: &core.AgentInfo{ID: "a", Host: "a"},
		Reservation: &core.Reservation{Size: &core.Size{}, Volumes: make([]core.Volume, 1)}})
	s := &situation{Explanation: &Explanation{}, view: &st.View, spec: app}
	s.Spec, s.Instances, s.WaitingFor = app.ID, 1, "update"

	d := s.diagnoseWait()
	if !strings.Contains(d.Sentence, "of memory on agent a") {
		t.Errorf("sentence = %q, want the missing memory", d.Sentence)
	}
	if d.FindAdvice(core.AdviceRestart) != nil || d.FindAdvice(core.AdviceEdit) == nil {
		t.Errorf("advice = %+v, want an edit and no restart", d.Advice)
	}
	if got := s.headline(1, 1); !strings.Contains(got, "was not applied") {
		t.Errorf("headline() = %q", got)
	}
}
