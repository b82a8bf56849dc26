package dialect

import (
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// A stored job can keep a Kubernetes Secret outside its scope, but cannot exchange it for another one.
func TestStoredJobCannotGainSecretsOutsideItsScope(t *testing.T) {
	engine := core.ParseEngine("kubernetes")
	cfg := &offers.Config{Engines: []offers.Engine{{Name: engine}}, DefaultEngine: engine,
		Secrets: &offers.SecretPolicy{Providers: []string{offers.ProviderKubernetes}, Default: offers.ProviderKubernetes}}
	jobWith := func(source string) *core.Job {
		return &core.Job{Key: core.Metronome.Key("shop.report"),
			Task: &core.JobTask{Secrets: map[string]core.Secret{"s": {Source: source}}}}
	}
	st := state.New()
	st.PutJob(jobWith("bank.db/user"))
	for source, isAllowed := range map[string]bool{
		"bank.db/user": true, "jobs.shop.db/user": true, "bank.db/password": false, "bank.tls/key": false,
	} {
		if err := CheckSecrets(cfg, &st.View, jobWith(source)); (err == nil) != isAllowed {
			t.Errorf("CheckSecrets() with the source %s = %v, want allowed = %t", source, err, isAllowed)
		}
	}
}
