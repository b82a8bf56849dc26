package cli

import (
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

func TestOnlyTheChangeThatBroughtATroubleFailsForIt(t *testing.T) {
	broken := types.RequestTrouble{HasVersionFailed: true, Deployment: "release", IsFinal: true}
	for name, c := range map[string]struct {
		trouble                      types.RequestTrouble
		deployment, rollback, labels string
		awaitsVersions, wantFailure  bool
	}{
		"deploy":                 {trouble: broken, deployment: "release", rollback: types.DefaultRollback, wantFailure: true},
		"deployment wait ID":     {trouble: broken, deployment: "release", awaitsVersions: true, wantFailure: true},
		"deployment wait APP":    {trouble: broken, awaitsVersions: true, wantFailure: true},
		"a later scale-up":       {trouble: broken, deployment: "scale", rollback: types.DefaultRollback},
		"a wait for a scale-up":  {trouble: broken, deployment: "scale", awaitsVersions: true},
		"a kill":                 {trouble: broken},
		"an older trouble":       {deployment: "release", rollback: types.DefaultRollback},
		"tolerated by the flag":  {trouble: broken, deployment: "release", rollback: "false"},
		"tolerated by the label": {trouble: broken, deployment: "release", labels: `"STADION_ROLLBACK":"false"`},
	} {
		d := &types.StatusDetail{Trouble: &c.trouble, Definition: []byte(`{"labels":{` + c.labels + `}}`)}
		w := &changeWatcher{changeOptions: &changeOptions{rollback: c.rollback}, deployment: c.deployment, awaitsVersions: c.awaitsVersions}
		w.steady = time.Second
		w.specs = map[core.PathID]*watchedSpec{"/web": {StatusDetail: d}}

		if err := w.checkRequests(); (err != nil) != c.wantFailure {
			t.Errorf("%s: checkRequests() = %v, want an error: %t", name, err, c.wantFailure)
		}
	}
}
