package server

import (
	"bytes"
	"context"
	"iter"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/offers"
)

var filePolicy = &offers.SecretPolicy{Providers: []string{offers.ProviderFile}, Default: offers.ProviderFile}

func appWithSecret(source string) *core.App {
	return &core.App{ID: "/web", Secrets: map[string]core.Secret{"pw": {Source: source}},
		Env:    map[string]core.EnvValue{"PASSWORD": {Secret: "pw"}},
		Labels: map[string]string{deployments.LabelSecretsChanged: deployments.RestartOnChange}}
}

type recordedCalls []offers.Call

func (r *recordedCalls) Send(calls []offers.Call) { *r = append(*r, calls...) }

// A launch gets its values or is dropped, and the other launches on the offer proceed.
func TestLaunchesGetValuesOrAreDropped(t *testing.T) {
	var sent recordedCalls
	statuses := make(chan offers.StatusUpdate)
	caller := secretCaller{policy: filePolicy, next: &sent, report: func(u offers.StatusUpdate) { statuses <- u },
		value: func(source offers.SecretSource) ([]byte, bool) {
			value, ok := map[string]string{"cached": "value", "binary": "a\x00b"}[source.Path]
			return []byte(value), ok
		}}
	launches := []offers.Operation{{Launch: &offers.TaskInfo{TaskID: "plain"}, Spec: &core.App{}}}
	for _, source := range []string{"withdrawn", "cached", "binary"} {
		launches = append(launches, offers.Operation{Launch: &offers.TaskInfo{TaskID: source}, Spec: appWithSecret(source)})
	}
	caller.Send([]offers.Call{offers.Accept{Operations: launches}})
	if got := sent[0].(offers.Accept).Operations; len(got) != 2 || string(got[1].Secrets["pw"]) != "value" {
		t.Errorf("sent operations = %+v, want plain and cached with its value", got)
	}
	if launches[2].Secrets != nil {
		t.Errorf("operation in the batch has %v, want none", launches[2].Secrets)
	}
	for _, want := range []offers.StatusUpdate{
		{TaskID: "withdrawn", State: core.TaskDropped, Reason: offers.ReasonSecretUnavailable},
		{TaskID: "binary", State: core.TaskError, Reason: "TASK_INVALID"},
	} {
		if got := <-statuses; got.TaskID != want.TaskID || got.State != want.State || got.Reason != want.Reason {
			t.Errorf("status = %+v, want %+v", got, want)
		}
	}
}

// countingTree counts how often all of its specs are read.
type countingTree struct {
	core.Tree
	scans int
}

func (c *countingTree) SpecsBelow(group core.PathID) iter.Seq[core.RunSpec] {
	c.scans++
	return c.Tree.SpecsBelow(group)
}

func TestUnusedRotationReadsEachTreeOnce(t *testing.T) {
	st, r := state.New(), &rotation{}
	tree := &countingTree{Tree: &st.View}

	st.SetRoot(&core.RootVersion{Version: 1})
	for range 3 {
		if r.isInUse(tree) || tree.scans != 1 {
			t.Fatalf("an empty tree uses the label, or was read %d times", tree.scans)
		}
	}

	st.PutSpec(appWithSecret("db").WithVersion(2, core.VersionInfo{}))
	st.SetRoot(&core.RootVersion{Version: 2})
	for range 3 {
		if !r.isInUse(tree) {
			t.Fatal("the label of a new app is ignored")
		}
	}
}

// A change restarts an app once, even after a conflict. External values cause at most three restarts in 10 minutes.
func TestRotation(t *testing.T) {
	minute := func(n float64) core.Timestamp {
		return core.Timestamp(1_700_000_000_000).Add(time.Duration(n * float64(time.Minute)))
	}
	st, status, requests := state.New(), http.StatusOK, 0
	deploy := func(at, restartedAt core.Timestamp) {
		info := core.VersionInfo{LastConfigChangeAt: at, RestartedAt: restartedAt}
		if at == restartedAt {
			info.By.User = core.SecretsUser
		}
		st.PutSpec(appWithSecret("db").WithVersion(at, info))
		st.PutInstance(&core.Instance{ID: core.NewInstanceID("/web", "1"), Spec: "/web", Version: at, Goal: core.GoalRunning,
			Condition: core.Running, Agent: &core.AgentInfo{}, Tasks: []core.Task{{Condition: core.Running, StagedAt: at}}})
	}
	elect := func() *rotation {
		return &rotation{policy: filePolicy, log: zap.NewNop(), notBefore: map[core.PathID]core.Timestamp{},
			snapshot: func() *state.Snapshot { return st.Snapshot(1, 1, 0) },
			restart:  func(context.Context, core.PathID, string) int { requests++; return status }}
	}
	change := func(at core.Timestamp) { st.PutSecretVersion("file:db", &state.SecretVersion{ChangedAt: at}) }
	r := elect()
	want := func(situation string, at core.Timestamp, want int) {
		t.Helper()
		requests = 0
		if r.restartOutdatedApps(t.Context(), at); requests != want {
			t.Errorf("%s: requests = %d, want %d", situation, requests, want)
		}
		if requests > 0 && status == http.StatusOK {
			deploy(at, at)
		}
	}
	st.SetSecretStatus("file:db", state.SecretStatus{IsAvailable: true})
	change(minute(0))
	deploy(minute(1), 0)
	want("change before the deployment", minute(2), 0)
	change(minute(3))
	status = http.StatusConflict
	want("while a script may set another secret", minute(3), 0)
	want("conflict", minute(3.1), 1)
	want("soon after the conflict", minute(3.2), 0)
	status = http.StatusOK
	want("retry", minute(4), 1)
	change(minute(5))
	want("second change", minute(5.1), 1)
	change(minute(6))
	want("third change", minute(6.1), 1)
	change(minute(7))
	want("fourth change", minute(7.1), 0)
	r = elect()
	st.SetSecretStatus("file:db", state.SecretStatus{IsAvailable: true})
	want("failover", minute(13), 0)
	st.SetSecretStatus("file:db", state.SecretStatus{Error: "missing"})
	want("unavailable secret", minute(14), 0)
	st.SetSecretStatus("file:db", state.SecretStatus{IsAvailable: true})
	want("10 minutes after the restart", minute(14), 1)
	release := func(at, restartedAt core.Timestamp, kept ...core.Timestamp) {
		st.PutSpec(appWithSecret("db").WithVersion(at,
			core.VersionInfo{LastConfigChangeAt: at, RestartedAt: restartedAt, SameConfigAs: kept}))
	}
	change(minute(25))
	release(minute(26), minute(14))
	want("stopped release", minute(27), 0)
	release(minute(28), minute(14), minute(14))
	want("release that was rolled back", minute(29), 1)
	change(minute(40))
	release(minute(41), minute(41))
	release(minute(42), minute(29), minute(29))
	want("restart that was rolled back", minute(43), 0)
	want("no further change", minute(60), 0)

	change(minute(61))
	st.PutDeployment(&core.Deployment{ID: "d", Steps: []core.Step{{Actions: []core.Action{{Kind: core.ActionRestart, Spec: "/web"}}}}})
	want("running deployment", minute(62), 0)
	candidate, _ := st.Spec("/web")
	canary := &core.Canary{Count: 1}
	st.PutRelease("/web", &core.Release{State: core.ReleaseCanary, Canary: canary})
	want("waiting canaries", minute(63), 1)
	st.PutRelease("/web", &core.Release{State: core.ReleaseCanary, Canary: canary, Baseline: core.Baseline{Fallback: minute(63)}})
	st.PutSpec((&core.App{ID: "/web", Labels: candidate.SpecLabels()}).WithVersion(minute(64),
		core.VersionInfo{LastConfigChangeAt: minute(64)}))
	want("candidate without the secret", minute(80), 0)
	change(minute(81))
	want("change of the stable version's secret", minute(82), 1)

	st.PutSecret(&state.Secret{Path: "db"})
	st.PutRelease("/web", &core.Release{State: core.ReleaseRolling})
	running, _ := st.Deployment("d")
	st.PutDeployment(&core.Deployment{ID: "d", Steps: running.Steps, By: core.Author{User: core.SecretsUser}})
	for at := 83.0; at < 88; at++ {
		change(minute(at))
		want("stored secret that changes during its restart", minute(at+0.1), 1)
	}
}

// Every variable and volume is a copy of its value in the launch, so each of them counts against the limit.
func TestSizeOfSecretsInLaunchIsLimited(t *testing.T) {
	var value []byte
	caller := secretCaller{policy: filePolicy, value: func(offers.SecretSource) ([]byte, bool) { return value, true }}
	for _, c := range []struct {
		size, variables, volumes int
		isAllowed                bool
	}{
		{64 << 10, 16, 16, true}, {64 << 10, 33, 0, false}, {64 << 10, 0, 33, false}, {64 << 10, 17, 16, false},
		// Linux limits each variable, together with its name V0, the equals sign and a null byte.
		{128<<10 - 4, 1, 0, true}, {128<<10 - 3, 1, 0, false}, {256 << 10, 0, 1, true},
	} {
		value = bytes.Repeat([]byte("x"), c.size)
		app := appWithSecret("large")
		app.Env, app.Container = make(map[string]core.EnvValue), &core.Container{}
		for n := range c.variables {
			app.Env["V"+strconv.Itoa(n)] = core.EnvValue{Secret: "pw"}
		}
		app.Container.Volumes = slices.Repeat([]core.AppVolume{{Secret: new("pw")}}, c.volumes)
		if got := caller.addValues(&offers.Operation{Spec: app}); (got == nil) != c.isAllowed {
			t.Errorf("addValues() with %+v = %+v", c, got)
		}
	}
}
