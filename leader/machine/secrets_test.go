package machine

import (
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/offers"
)

const appWithSecret = `{"id":"/web","secrets":{"pw":{"source":"db@password"}}}`

var dbSecret = offers.SecretSource{Provider: offers.ProviderVault, Path: "db", Key: "password"}

// enableSecrets starts a new term in which Vault is configured.
func (r *rig) enableSecrets() {
	r.cfg.Offers.Secrets = &offers.SecretPolicy{Providers: []string{offers.ProviderVault}, Default: offers.ProviderVault,
		AllowsOpenMesos: true}
	r.crash()
}

// An instance is matched only while its secrets are cached, and other apps proceed.
func TestInstancesWaitForSecrets(t *testing.T) {
	r := newRig(t)
	r.enableSecrets()
	if _, b := r.put(appWithSecret); !slices.Equal(b.Secrets, []offers.SecretSource{dbSecret}) {
		t.Fatalf("requested secrets = %v, want %v", b.Secrets, dbSecret)
	}
	r.put(`{"id":"/other"}`)
	r.wantLaunches(1)
	failedAt := r.now
	r.do(SecretReport{Source: dbSecret, Error: "sealed"})
	r.wait(time.Minute)
	if e := r.explain("/web").Secret; e == nil || e.Name != "pw" || e.Error != "sealed" || e.Since != failedAt {
		t.Errorf("explain(/web).Secret = %+v, want pw with the error sealed since %v", e, failedAt)
	}
	if r.offersWanted("*") {
		t.Error("offersWanted() = true while the only waiting app lacks its secret, want false")
	}
	r.do(SecretReport{Source: dbSecret})
	if !r.offersWanted("*") {
		t.Error("offersWanted() = false after the secret has arrived, want true")
	}
	r.do(SecretReport{Source: dbSecret, Error: "denied"})
	r.wantLaunches(0)
	if b := r.do(SecretReport{Source: dbSecret, IsEvicted: true}); len(b.Secrets) != 1 {
		t.Errorf("requested secrets after an eviction = %v, want %v", b.Secrets, dbSecret)
	}
	r.do(SecretReport{Source: dbSecret})
	r.wantLaunches(1)
}

// Secrets are sent only while the master and all agents are known to require credentials.
func TestSecretsWaitForProtectedMesos(t *testing.T) {
	r := newRig(t)
	r.cfg.Offers.Secrets = &offers.SecretPolicy{Providers: []string{offers.ProviderVault}, Default: offers.ProviderVault}
	r.crash()
	report := func(master string, access core.MesosAccess) {
		r.do(EngineEvent{Engine: core.Mesos, Event: offers.AccessChecked{MasterURL: master, Access: access}})
	}
	wantWaiting := func(phrase string) {
		t.Helper()
		r.wantLaunches(0)
		if e := r.explain("/web"); e.WaitingFor != "secret" || !strings.Contains(e.Text, phrase) {
			t.Errorf("/web waits for %q because %q, want a secret and %q", e.WaitingFor, e.Text, phrase)
		}
	}
	r.put(appWithSecret)
	r.do(SecretReport{Source: dbSecret})
	wantWaiting("until the server has checked")

	master := r.m.state.Connection(core.Mesos).MasterURL
	protected := core.MesosAccess{ProtectedAgents: map[string]bool{"S-b": true}}
	report("http://former-master", protected)
	wantWaiting("until the server has checked")
	report(master, core.MesosAccess{Problem: "the master responds without credentials"})
	wantWaiting("--secrets_on_open_mesos")
	report(master, core.MesosAccess{ProtectedAgents: map[string]bool{"another agent": true}})
	wantWaiting("until the server has checked")
	report(master, protected)
	r.wantLaunches(1)
}

// A launch that is dropped for a withdrawn secret is not a failure of the app.
func TestDroppedLaunchWaitsAgain(t *testing.T) {
	r := newRig(t)
	r.enableSecrets()
	r.put(appWithSecret)
	r.do(SecretReport{Source: dbSecret})
	r.wantLaunches(1)
	r.status(r.ids("/web")[0], "TASK_DROPPED", reason(offers.ReasonSecretUnavailable))
	if failure, hasFailed := r.m.state.Failure("/web"); hasFailed || r.m.state.HasDelays() {
		t.Errorf("Failure(/web) = %v, HasDelays() = %t, want no failure and no delay", failure, r.m.state.HasDelays())
	}
	r.wantLaunches(1)
}

// The policy also applies to the definitions that were stored before the provider was configured.
func TestStoredDefinitionsGetNoForbiddenSecrets(t *testing.T) {
	for definition, want := range map[string]string{
		`{"id":"/web","secrets":{"pw":{"source":"bank/db"}}}`:                        "in the directory /bank",
		`{"id":"/web","secrets":{"pw":{"source":"db"}},"env":{"A":{"secret":"pw"}}}`: "command-line arguments",
	} {
		r := newRig(t)
		r.put(definition)
		r.enableSecrets()
		for _, path := range []string{"bank/db", "db"} {
			r.do(SecretReport{Source: offers.SecretSource{Provider: offers.ProviderVault, Path: path}})
		}
		r.wantLaunches(0)
		if e := r.explain("/web"); e.WaitingFor != "definition" || !strings.Contains(e.Text, want) {
			t.Errorf("explain(%s) = %s: %s, want definition: %s", definition, e.WaitingFor, e.Text, want)
		}
	}
}

// A run has the scope of its job's permission path and of its group.
func TestRunsUseTheSecretsOfTheirJob(t *testing.T) {
	for path, want := range map[string]int{"jobs/shop/db": 1, "shop/db": 1, "bank/db": 0} {
		r, key := newRig(t), core.Metronome.Key("shop.report")
		r.enableSecrets()
		task := &core.JobTask{Cmd: new("work"), CPUs: 1, Mem: 32, Secrets: map[string]core.Secret{"pw": {Source: path}}}
		edit := jobrunner.EditJobs(func(*state.View, core.Timestamp) (jobrunner.JobChange, error) {
			return jobrunner.JobChange{Put: []*core.Job{{Key: key, Task: task}}}, nil
		})
		r.mustRequest(JobCommand{Command: edit})
		r.mustRequest(JobCommand{Command: jobrunner.StartRun{Job: key}})
		r.wantLaunches(0)
		r.do(SecretReport{Source: offers.SecretSource{Provider: offers.ProviderVault, Path: path}})
		r.wantLaunches(want)
	}
}

// The version of a secret is stored, so that a new leader notices a change.
func TestSecretVersions(t *testing.T) {
	r := newRig(t)
	r.enableSecrets()
	var want core.Timestamp
	for _, c := range []struct {
		version  int64
		change   SecretChange
		isChange bool
	}{
		{3, SecretNotCompared, false}, {4, SecretUnchanged, false}, {4, SecretNotCompared, false}, {2, SecretNotCompared, false},
		{5, SecretNotCompared, true}, {0, SecretChanged, true},
	} {
		r.wait(time.Second)
		r.crash()
		r.do(SecretReport{Source: dbSecret, Version: c.version, Change: c.change})
		if c.isChange {
			want = r.now
		}
		if got, _ := r.m.state.SecretVersion(dbSecret.String()); got.ChangedAt != want {
			t.Errorf("ChangedAt after %+v = %v, want %v", c, got.ChangedAt, want)
		}
	}
	r.wait(2 * secretVersionRetention)
	if _, isStored := r.m.state.SecretVersion(dbSecret.String()); !isStored {
		t.Error("SecretVersion() of a secret in use = false, want true")
	}
	r.do(SecretReport{Source: dbSecret, IsEvicted: true})
	r.wait(secretVersionRetention)
	if _, isStored := r.m.state.SecretVersion(dbSecret.String()); isStored {
		t.Error("SecretVersion() of an evicted secret = true, want false")
	}
}

func TestRotationLabelRestartsNothing(t *testing.T) {
	r := newRig(t)
	r.deployRunning(`{"id":"/web"}`)
	for _, definition := range []string{`{"id":"/web","labels":{"STADION_SECRETS_CHANGED":"restart"}}`, `{"id":"/web"}`} {
		r.wait(time.Second)
		before := r.currentApp("/web").Version
		_, b := r.put(definition)
		if r.currentApp("/web").Version == before || len(kills(b)) > 0 || len(r.ids("/web")) != 1 {
			t.Errorf("put(%s): version %v, kills %v, instances %v, want a new version with the same instance", definition,
				r.currentApp("/web").Version, kills(b), r.ids("/web"))
		}
	}
}

func TestRestartWaitsForCurrentSecrets(t *testing.T) {
	r := newRig(t)
	r.enableSecrets()
	r.do(SecretReport{Source: dbSecret})
	r.deployRunning(appWithSecret)
	_, b := r.change(core.Change{Restart: []core.PathID{"/web"}})
	if len(b.Secrets) != 1 {
		t.Fatalf("requested secrets = %v, want %v", b.Secrets, dbSecret)
	}
	r.wantLaunches(0)
	r.do(SecretReport{Source: dbSecret, Change: SecretUnchanged})
	r.wantLaunches(1)
}
