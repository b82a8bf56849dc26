package takeover

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"stadion/core/state"
	"stadion/offers"
)

// addSecrets lists the secrets that Marathon's plugin may lack. Marathon starts a task without such a secret, and the task
// may still pass its health checks, so the revert could not notice the loss afterwards.
func (p *revertPlan) addSecrets(v *state.View) {
	wasInUse := map[string]bool{}
	for _, spec := range p.before {
		for _, secret := range offers.SecretsOf(spec) {
			wasInUse[secret.Source] = true
		}
	}

	for _, it := range p.specs {
		secrets := offers.SecretsOf(p.wanted[it])
		for _, name := range slices.Sorted(maps.Keys(secrets)) {
			source := secrets[name].Source
			line := it.String() + ": " + source
			isNew, isOwn := !wasInUse[source], isOwnSource(v, source)

			// Only a likely loss stops the revert. The plugin may read the same Vault, or have the value that was copied to Stadion.
			switch {
			case isNew && isOwn && p.wanted[it].InstanceCount() > 0:
				p.missingSecrets = append(p.missingSecrets, line)
			case isNew || isOwn:
				p.doubtfulSecrets = append(p.doubtfulSecrets, line)
			}
		}
	}
}

// isOwnSource reports whether a source starts with the name of one of Stadion's providers, or names a secret that Stadion stores.
func isOwnSource(v *state.View, source string) bool {
	policy := offers.SecretPolicy{
		Providers: []string{offers.ProviderStadion, offers.ProviderFile, offers.ProviderVault, offers.ProviderKubernetes},
		Default:   offers.ProviderStadion,
	}
	parsed, err := policy.Parse(source)
	if err != nil {
		return false
	}

	_, isStored := v.Secret(parsed.Path)
	return isStored || strings.HasPrefix(source, parsed.Provider+":")
}

func (p *revertPlan) printSecrets(out io.Writer) {
	printList(out, "Secrets that Marathon cannot read from Stadion", p.missingSecrets)
	if len(p.missingSecrets) > 0 {
		fmt.Fprint(out, "Scale these apps and pods to 0 until Marathon's secrets plugin has the values. If the plugin already\n"+
			"provides them under these sources, resolve the other items and add --force.\n\n")
	}

	printList(out, "Secrets that may be missing or outdated in Marathon's secrets plugin (check them first)", p.doubtfulSecrets)
}
