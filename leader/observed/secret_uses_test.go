package observed

import (
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// A halted app scales with its stable version, which cannot start without its secrets.
func TestHaltedAppUsesSecretsOfStableVersion(t *testing.T) {
	s := state.New()
	stable := &core.App{ID: "/web", Secrets: map[string]core.Secret{"db": {Source: "password"}}}
	s.PutSpec(stable.WithVersion(1, core.VersionInfo{LastConfigChangeAt: 1}))
	s.PutSpec((&core.App{ID: "/web"}).WithVersion(2, core.VersionInfo{LastConfigChangeAt: 2}))
	s.PutStable("/web", core.StableVersions{Stable: 1, Halt: &core.Halt{ReleaseFailure: core.ReleaseFailure{Candidate: 2}}})

	policy := &offers.SecretPolicy{Providers: []string{offers.ProviderFile}, Default: offers.ProviderFile}
	if uses := SecretUses(&s.View, policy); len(uses) != 1 {
		t.Errorf("uses = %+v, want the secret of the stable version", uses)
	}
}
