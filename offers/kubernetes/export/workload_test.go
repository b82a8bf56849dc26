package export

import (
	"fmt"
	"math"
	"testing"

	"k8s.io/apimachinery/pkg/util/intstr"

	"stadion/offers/kubernetes/spectest"
)

// checkUpdateKeepsMinimum rounds the limits of a rolling update as the Deployment controller does, and compares them with Marathon's.
func checkUpdateKeepsMinimum(t *testing.T, definition string, count int) {
	t.Helper()
	spec := spectest.ParseWithDefaults(t, []byte(definition))
	update := rollingUpdate(spec)

	surge, _ := intstr.GetScaledValueFromIntOrPercent(update.MaxSurge, count, true)
	unavailable, _ := intstr.GetScaledValueFromIntOrPercent(update.MaxUnavailable, count, false)
	if surge == 0 {
		unavailable = max(unavailable, 1)
	}

	if want := int(math.Ceil(float64(count) * float64(spec.UpgradePolicy().MinimumHealthCapacity))); count-unavailable < want {
		t.Errorf("an update keeps %d of %d instances, want %d: %s", count-unavailable, count, want, definition)
	}
}

func TestUpdateKeepsMarathonsMinimum(t *testing.T) {
	for _, minimum := range []float64{0, 0.1, 0.5, 0.504, 0.667, 0.7, 0.9, 0.999, 1} {
		for _, over := range []float64{0, 0.004, 0.2, 1} {
			app := fmt.Sprintf(`{"id":"/web","cmd":"serve","upgradeStrategy":{"minimumHealthCapacity":%g,"maximumOverCapacity":%g}`,
				minimum, over)
			for count := 1; count <= 12; count++ {
				checkUpdateKeepsMinimum(t, fmt.Sprintf(`%s,"instances":%d}`, app, count), count)
				checkUpdateKeepsMinimum(t, app+`,"instances":12,"labels":{"STADION_AUTOSCALE":"1-12 cpu=70%"}}`, count)
			}
		}
	}
}
