package handlers

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"stadion/core"
	"stadion/marathonapi/admission"
)

// No agent sends offers here, so each deployment runs until it is replaced, canceled or rolled back.
func TestNoSequenceOfWritesSharesAServiceName(t *testing.T) {
	r := newIsolationRig(t)
	random := rand.New(rand.NewPCG(1, 2))
	app := func() string {
		return fmt.Sprintf(`{"id":"/team/a%d","cmd":"true","labels":{"STADION_SERVICE":"s%d"}}`, random.IntN(3), random.IntN(6))
	}
	h := guardedServer(t, r.Server)
	rollbacks := 0
	for step := range 400 {
		running := slices.Collect(r.Server.loop.Snapshot().Deployments())
		switch action := random.IntN(8); {
		case action == 0:
			requestAs(h, "admin", "DELETE", fmt.Sprintf("/v2/apps/team/a%d?force=true", random.IntN(3)), "")
		case action == 1:
			requestAs(h, "admin", "PUT", "/v2/apps?force=true", "["+app()+","+app()+"]")
		case action < 5 || len(running) == 0:
			requestAs(h, "admin", "PUT", "/v2/apps?force=true", "["+app()+"]")
		default:
			path := fmt.Sprintf("/v2/deployments/%s?force=%t", running[random.IntN(len(running))].ID, action == 5)
			if requestAs(h, "admin", "DELETE", path, "").Code == 200 {
				rollbacks++
			}
		}
		owners := map[string]core.PathID{}
		for spec := range r.Server.loop.Snapshot().SpecsBelow("/team") {
			name := core.RequestedServiceName(spec)
			if name != "" && owners[name] != "" {
				t.Fatalf("after step %d, both %s and %s request the Service %s", step, owners[name], spec.SpecID(), name)
			}
			owners[name] = spec.SpecID()
		}
	}
	if rollbacks < 20 {
		t.Errorf("%d rollbacks succeeded, want at least 20", rollbacks)
	}
}

type noReceivers struct{ admission.AlertReceivers }

func (noReceivers) Check(core.Receiver) error { return errors.New("unknown receiver") }

func TestJobCannotNameUnknownReceiver(t *testing.T) {
	r := newIsolationRig(t)
	job := func(receiver string) string {
		return `{"id":"report","labels":{"STADION_ALERT":"webhook:` + receiver + `"},"run":{"cmd":"true","cpus":1,"mem":32,"disk":0}}`
	}
	r.expect(201, "admin", "POST /v1/jobs", job("old"))
	r.Server.cfg.AlertReceivers = noReceivers{}
	r.expect(200, "admin", "PUT /v1/jobs/report", job("old"))
	r.expect(422, "admin", "PUT /v1/jobs/report", job("new"))
}
