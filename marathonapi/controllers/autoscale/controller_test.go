package autoscale

import (
	"fmt"
	"math"
	"net/http"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/types"
)

// The count and the recommendation after one round.
func TestRecommendation(t *testing.T) {
	const cpu = "1-100 cpu=50%"
	for _, c := range []struct {
		name, policy               string
		instances, ready, measured int
		percent                    float64
		wantFirst, wantRecommended int
	}{
		{"rounds up", cpu, 10, 10, 10, 61, 13, 13},
		{"exact multiple", "1-100 cpu=70%", 10, 10, 10, 84, 12, 12},
		{"10% above", cpu, 10, 10, 10, 55, 10, 10},
		{"10% below", cpu, 10, 10, 10, 45, 10, 10},
		{"below", cpu, 10, 10, 10, 21, 10, 5},
		{"idle", "2-100 cpu=50%", 10, 10, 10, 0, 10, 2},
		{"at most 100%", cpu, 10, 10, 10, 400, 20, 80},
		{"at most 4", cpu, 1, 1, 1, 400, 5, 8},
		{"maximum", "1-12 cpu=50%", 10, 10, 10, 400, 12, 12},
		{"below the minimum", "8-12 cpu=50%", 1, 1, 1, 50, 8, 8},
		{"above the maximum", "1-4 cpu=50%", 10, 10, 10, 50, 4, 4},
		{"largest target wins", "1-100 cpu=50% mem=5%", 10, 10, 10, 5, 20, 20},
		{"unready instances add no load", cpu, 10, 6, 6, 100, 12, 12},
		{"unready instances do not lower the count", cpu, 10, 5, 5, 50, 10, 10},
		{"new instances have no sample yet", cpu, 4, 4, 2, 100, 4, 4},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t, c.policy, c.instances)
			r.usage = func(int) types.Usage { return usageOf(c.ready, c.measured, c.percent) }
			r.wantCountAfter(interval, c.wantFirst)
			if got := r.controller.Status(testApp).Recommended; got != c.wantRecommended {
				t.Errorf("Status().Recommended = %d, want %d", got, c.wantRecommended)
			}
		})
	}
}

// Starting instances add no demand, and unhealthy instances can raise the count but cannot lower it.
func TestStartingAndUnhealthyInstances(t *testing.T) {
	for _, c := range []struct {
		name           string
		ready, started types.Usage
		want           int
	}{
		{"the samples include the start", usageOf(10, 10, 400), usageOf(0, 0, 0), 10},
		{"some samples include the start", usageOf(10, 10, 200), usageOf(5, 5, 1), 10},
		{"overloaded and unhealthy", usageOf(0, 0, 0), usageOf(10, 10, 75), 15},
		{"idle and unhealthy", usageOf(0, 0, 0), usageOf(10, 10, 1), 10},
		{"the healthy instances are busy", usageOf(6, 6, 50), usageOf(10, 10, 30), 10},
		{"idle with one unhealthy instance", usageOf(9, 9, 10), usageOf(10, 10, 10), 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			target := core.AutoscaleTarget{Metric: core.MetricCPU, Value: 50}
			app := types.Autoscaler{Instances: 10, Min: 1, Max: 100}
			m := measureResource(target, app.Instances, types.SpecUsage{Ready: c.ready, Started: c.started}, false)
			got := newHistory(app, 0).evaluate(app, []measurement{m}, core.Timestamp(0).Add(time.Hour))
			if got.count != c.want {
				t.Errorf("evaluate() = %+v, want %d instances", got, c.want)
			}
		})
	}
}

// The app is scaled down to the highest recommendation of the last 5 minutes.
func TestScaleDownWindow(t *testing.T) {
	r := newRig(t, "2-20 cpu=50%", 10)
	r.run(time.Minute)
	r.load = 6
	r.run(2 * time.Minute)
	r.load = 1
	r.wantCountAfter(3*time.Minute-interval, 10)
	r.wantCountAfter(interval, 6)
	r.wantCountAfter(2*time.Minute-interval, 6)
	r.wantCountAfter(interval, 2)
	if d := r.controller.Status(testApp).LastDecision; len(r.decisions) != 2 || d.From != 6 || d.To != 2 ||
		d.Reason != "CPU usage is 8% (target 50%)." {
		t.Errorf("decisions = %+v, the last one is %+v; want two, the last from 6 to 2 with its reason", r.decisions, d)
	}
}

// A dry run records each decision once and changes nothing.
func TestDryRun(t *testing.T) {
	r := newRig(t, "2-20 cpu=50%", 4)
	r.put(`{"labels":{"STADION_AUTOSCALE":"2-20 cpu=50%% dry-run"}}`)
	r.load = 6
	r.wantCountAfter(time.Minute, 4)
	r.load = 2
	r.wantCountAfter(6*time.Minute, 4)
	if d := r.decisions; len(d) != 2 || d[0].To != 6 || d[1].To != 2 || !d[0].DryRun || !d[1].DryRun {
		t.Errorf("decisions = %+v, want dry runs to 6 and to 2", d)
	}
	r.usage = func(n int) types.Usage { return usageOf(n, 0, 0) }
	r.run(11 * time.Minute)
	r.wantBlock(types.BlockedByMeasurements, false)
}

// A user's count holds for 5 minutes, even if the leader changes.
func TestPauseSurvivesFailover(t *testing.T) {
	r := newRig(t, "2-20 cpu=50%", 8)
	r.run(interval)
	r.put(`{"instances":4}`)
	r.wantCountAfter(2*time.Minute, 4)
	r.controller = New(r.config)
	r.wantCountAfter(3*time.Minute-interval, 4)
	r.wantCountAfter(interval, 8)
}

// A new leader observes a whole window before it scales down, but scales up at once.
func TestNewLeaderHasNoHistory(t *testing.T) {
	r := newRig(t, "2-20 cpu=50%", 10)
	r.load = 2
	r.run(4 * time.Minute)
	r.controller = New(r.config)
	r.wantCountAfter(5*time.Minute, 10)
	r.wantCountAfter(interval, 2)
	r.controller, r.load = New(r.config), 4
	r.wantCountAfter(interval, 4)
}

// A change that a user makes while the autoscaler is measuring takes precedence.
func TestUserWinsRace(t *testing.T) {
	for body, want := range map[string]int{`{"instances":0}`: 0, `{"instances":3}`: 3, `{"labels":{}}`: 4} {
		t.Run(body, func(t *testing.T) {
			r := newRig(t, "2-20 cpu=50%", 4)
			r.usage = func(n int) types.Usage {
				if err := r.user.Do(t.Context(), http.MethodPut, "/v2/apps"+testApp, body, nil); err != nil {
					t.Errorf("PUT %s = %v, want no error", body, err)
				}
				r.finishDeployments()
				return usageOf(n, n, 100)
			}
			r.wantCountAfter(time.Minute, want)
			r.wantBlock("", false)
			if len(r.decisions) > 0 {
				t.Errorf("decisions = %+v, want none", r.decisions)
			}
		})
	}
}

// Missing measurements prevent scaling down, but not scaling up.
func TestMissingMeasurements(t *testing.T) {
	r := newRig(t, "2-20 cpu=50%", 10)
	r.usage = func(n int) types.Usage { return usageOf(n, 4, 5) }
	r.wantCountAfter(10*time.Minute, 10)
	r.wantBlock(types.BlockedByMeasurements, false)
	r.wantCountAfter(interval, 10)
	r.wantBlock(types.BlockedByMeasurements, true)
	r.usage = func(n int) types.Usage { return usageOf(n, 4, 60) }
	r.wantCountAfter(interval, 12)
	r.usage = func(n int) types.Usage { return usageOf(n, n/2, 5) }
	r.wantCountAfter(5*time.Minute, 2)
	r.wantBlock("", false)
}

// The autoscaler waits for a deployment, and the alert is due after 2 minutes above the target.
func TestWaitsForDeployment(t *testing.T) {
	r := newRig(t, "2-20 cpu=50%", 4)
	r.isFinishing = false
	r.put(`{"cmd":"v1"}`)
	r.load = 1
	r.wantCountAfter(10*time.Minute, 4)
	r.wantBlock(types.BlockedByDeployment, false)
	r.load = 8
	r.wantCountAfter(2*time.Minute, 4)
	r.wantBlock(types.BlockedByDeployment, false)
	r.wantCountAfter(interval, 4)
	r.wantBlock(types.BlockedByDeployment, true)
	r.isFinishing = true
	r.finishDeployments()
	r.wantCountAfter(interval, 8)
	r.wantBlock("", false)
}

// Scaling would resume an upgrade that an operator has stopped.
func TestWaitsAfterStoppedUpgrade(t *testing.T) {
	r := newRig(t, "2-20 cpu=50%", 4)
	apps, err := r.user.Autoscalers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	app := apps[0]
	app.Outdated = 1
	h := newHistory(app, r.Now())
	usage := types.SpecUsage{Ready: usageOf(4, 4, 100), Started: usageOf(4, 4, 100)}
	got := h.evaluate(app, []measurement{measureResource(app.Targets[0], 4, usage, false)}, r.Now())
	if b := h.activeBlock(r.Now()); got.count != 4 || b == nil || b.Cause != types.BlockedByDeployment {
		t.Errorf("evaluate() = %+v with the block %+v, want 4 instances and a block by a deployment", got, b)
	}
}

// Three changes of direction within 30 minutes suspend scaling down for an hour.
func TestFlapping(t *testing.T) {
	r := newRig(t, "2-20 cpu=50%", 8)
	for _, load := range []int{4, 8, 4} {
		r.load = float64(load)
		r.wantCountAfter(6*time.Minute, load)
		r.wantBlock("", false)
	}
	r.load = 8
	r.wantCountAfter(interval, 8)
	r.wantBlock(types.BlockedByFlapping, true)
	r.load = 12
	r.wantCountAfter(interval, 12)
	r.load = 4
	r.wantCountAfter(time.Hour-2*interval, 12)
	r.wantCountAfter(interval, 4)
	r.wantBlock("", false)
	r.run(reversalWindow)
	for _, load := range []int{8, 4, 8, 4, 8} { // slower changes are not flapping
		r.load = float64(load)
		r.wantCountAfter(21*time.Minute, load)
		r.wantBlock("", false)
	}
}

// The permissions file can forbid scaling, which is then reported.
func TestRejectedRequest(t *testing.T) {
	r := newRig(t, "2-20 cpu=50%", 4)
	r.permissions, r.load = auth.View, 8
	r.wantCountAfter(2*time.Minute+interval, 4)
	r.wantBlock(types.BlockedByRejection, true)
	if got := r.controller.Status(testApp); !strings.Contains(got.Reason, "Not Authorized") || got.LastDecision != nil {
		t.Errorf("Status() = %+v, want the server's error and no decision", got)
	}
	r.permissions |= auth.Update
	r.wantCountAfter(interval, 8)
	r.wantBlock("", false)
}

func TestForgetsAppsWithoutLabel(t *testing.T) {
	r := newRig(t, "2-20 cpu=50%", 4)
	r.run(interval)
	r.put(`{"labels":{}}`)
	if r.run(interval); len(r.controller.histories)+len(r.controller.statuses) > 0 {
		t.Errorf("the controller has %d histories and %d statuses, want none", len(r.controller.histories),
			len(r.controller.statuses))
	}
}

// During an hour of load that oscillates around the target, the count changes at most 4 times, and none
// of the releases lowers it.
func TestOscillatingLoad(t *testing.T) {
	shapes := map[string]func(float64) float64{"sine": math.Sin,
		"square": func(x float64) float64 { return math.Copysign(1, math.Sin(x)) }}
	for name, shape := range shapes {
		for _, minutes := range []float64{1, 4, 8, 11} {
			for _, amplitude := range []float64{0.08, 0.15, -0.15, 0.3, -0.3} {
				t.Run(fmt.Sprintf("%s period %v min amplitude %v", name, minutes, amplitude), func(t *testing.T) {
					r := newRig(t, "2-40 cpu=50%", 10)
					for elapsed := time.Duration(0); elapsed < time.Hour; elapsed += interval {
						r.load = 10 * (1 + amplitude*shape(2*math.Pi*elapsed.Minutes()/minutes))
						r.run(interval)
						if before := r.count(); elapsed%(7*time.Minute) == 0 {
							r.put(`{"cmd":"v%d","instances":2}`, elapsed/time.Minute+1)
							r.wantCountAfter(0, before)
						}
					}
					if len(r.decisions) > 4 || math.Abs(amplitude) > tolerance && len(r.decisions) == 0 {
						t.Errorf("decisions = %+v, want at most 4, and at least one beyond the tolerance", r.decisions)
					}
				})
			}
		}
	}
}
