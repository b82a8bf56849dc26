package machine

import (
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

const (
	stopsFirst = `"upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0}`
	usesSecret = `"secrets":{"pw":{"source":"db@password"}}`
)

func TestUpgradeKeepsInstancesUntilSecretArrives(t *testing.T) {
	for name, fields := range map[string]string{
		"rolling": `"instances":1`,
		"canary":  `"instances":2,"labels":{"STADION_CANARY":"1"}`,
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.enableSecrets()
			app := `{"id":"/web",` + stopsFirst + "," + fields
			r.put(app + "}")
			r.offer("a")
			r.wait(time.Minute)
			r.launchAndRun("/web", "a")
			r.wait(time.Minute)
			_, b := r.put(app + "," + usesSecret + "}")
			if len(b.Secrets) != 1 {
				t.Errorf("requested secrets = %v, want %v", b.Secrets, dbSecret)
			}
			b.add(r.crash())
			b.add(r.do(SecretReport{Source: dbSecret, Error: "sealed"}))
			b.add(r.wait(time.Minute))
			r.wantKills(len(kills(b)), 0)
			if e := r.explain("/web"); e.Status != core.StatusBlocked || !strings.Contains(e.Diagnosis.Sentence, "sealed") {
				t.Errorf("status = %s, diagnosis = %+v, want Blocked by the sealed secret", e.Status, e.Diagnosis)
			}
			r.wantKills(len(kills(r.do(SecretReport{Source: dbSecret}))), 1)
		})
	}
}

func TestUpgradeKeepsInstancesIfReplacementCannotLaunch(t *testing.T) {
	for want, fields := range map[string]string{
		"role":   `"role":"rejected"`,
		"quota":  `"cpus":3`,
		"target": `"labels":{"` + core.LabelBoundTo + `":"/missing"}`,
	} {
		t.Run(want, func(t *testing.T) {
			r := newRig(t)
			r.deployRunning(`{"id":"/web"}`)
			r.do(EngineEvent{Event: offers.RoleRejected{Roles: []string{"rejected"}}})
			r.do(EngineEvent{Event: offers.Quotas{"*": {{Resource: "cpus", Limit: 2, Consumed: 1}}}})
			_, b := r.put(`{"id":"/web",` + stopsFirst + "," + fields + "}")
			if e := r.explain("/web"); string(e.WaitingFor) != want {
				t.Errorf("waiting for %s (%s), want %s", e.WaitingFor, e.Text, want)
			}
			b.add(r.wait(ms(roleRetryMs + 1)))
			r.wantKills(len(kills(b)), 0)
		})
	}
}

func TestDrainAndHealthCheckKeepInstanceWithoutSecret(t *testing.T) {
	r := newRig(t)
	r.enableSecrets()
	r.put(`{"id":"/web","healthChecks":[{"maxConsecutiveFailures":1}],` + stopsFirst + "," + usesSecret + "}")
	r.offer("a")
	r.do(SecretReport{Source: dbSecret})
	ids := r.launchAndRun("/web", "a")
	r.crash() // The next leader does not have the secret.
	r.probeRounds(1, ids, ProbeHealthy)
	r.mustRequest(BeginDrain{core.Drain{AgentID: "S-a"}})
	r.probeRounds(5, ids, ProbeFailed)
	if i := r.get(ids[0]); i.IsTerminating() {
		t.Fatalf("the instance is being killed (%s), want it kept", i.KillReason)
	}
	r.wantKills(len(kills(r.do(SecretReport{Source: dbSecret}))), 1)
}

func TestBlockedUpgradeRelaunchesOldInstance(t *testing.T) {
	r := newRig(t)
	r.enableSecrets()
	id := r.deployRunning(`{"id":"/web"}`)[0]
	r.put(appWithSecret)
	r.status(id, "TASK_FAILED")
	r.wait(time.Minute)
	r.wantLaunches(1)
}
