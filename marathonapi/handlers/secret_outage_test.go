package handlers

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/types"
	"stadion/offers"
)

func TestOnlyMissingSecretsLeaveTheClusterHealthy(t *testing.T) {
	for message, isOutage := range map[string]bool{"it does not exist in Vault": false, "Vault is sealed": true} {
		st := state.New()
		app := testApp("/web", 1)
		app.Secrets = map[string]core.Secret{"db": {Source: "vault:db"}}
		st.PutSpec(app)
		st.SetSecretStatus("vault:db", state.SecretStatus{Error: message, IsMissing: !isOutage})
		s, _ := staticServer(st)
		s.cfg.Offers.Secrets = &offers.SecretPolicy{Providers: []string{offers.ProviderVault}}

		var c types.Cluster
		if err := json.Unmarshal(get(s, "GET", "/v2/status").Body.Bytes(), &c); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(fmt.Sprint(c.Problems), message) != isOutage || (len(c.AppProblems) == 0) != isOutage {
			t.Errorf("%s: the problems are %q, and those of apps are %q", message, c.Problems, c.AppProblems)
		}
	}
}
