package definitions

import (
	"testing"

	"stadion/core"
)

// A job cannot be bound, and the label of a stored pod or of an app that names itself is reported as ignored.
func TestBindingLabelIsOnlyForApps(t *testing.T) {
	labels := map[string]string{core.LabelBoundTo: "/server"}
	if v := allFeatures().CheckTask(&core.JobTask{Labels: labels}); !v.Has(pathBoundTo) {
		t.Errorf("CheckTask() = %v, want a violation at %s", v, pathBoundTo)
	}
	for spec, want := range map[core.RunSpec]int{&core.Pod{ID: "/pod", Labels: labels}: 1,
		&core.App{ID: "/server", Labels: labels}: 1, &core.App{ID: "/worker", Labels: labels}: 0} {
		if got := IgnoredBindingLabel(spec); len(got) != want {
			t.Errorf("IgnoredBindingLabel(%s) = %q, want %d problems", spec.SpecID(), got, want)
		}
	}
}
