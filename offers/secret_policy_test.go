package offers

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"stadion/core"
)

func testSecretPolicy() *SecretPolicy {
	return &SecretPolicy{Providers: []string{ProviderFile, ProviderVault, ProviderKubernetes}, Default: ProviderVault}
}

// The spellings of a source have one canonical form, and no source can leave its provider's root.
func TestParseSecretSource(t *testing.T) {
	for source, want := range map[string]string{
		"shop/db@password": "vault:shop/db@password", "/shop/db": "vault:shop/db", "vault:/db@a:b": "vault:db@a:b",
		"db@a:b": "vault:db@a:b", "file:shop/db": "file:shop/db", "file:/shop@db": "file:shop/db",
		"kubernetes:shop.db/password": "kubernetes:shop.db@password",

		"": "", "/": "", "a//b": "", "shop/../bank/db": "", "file:shop@../bank/db": "", "shop/%2e%2e/db": "", "db?version=1": "",
		"db@": "", "db@a/../b": "", "db@\n": "", "./db": "", "consul:db": "", "shop/дб": "", strings.Repeat("a", 513): "",
		"kubernetes:stadion-values-bank-abc/key": "", "kubernetes:/Stadion_Values_bank@key": "",
	} {
		got, err := testSecretPolicy().Parse(source)
		if (err != nil) != (want == "") || err == nil && got.String() != want {
			t.Errorf("Parse(%q) = %v, %v, want %q (empty for an error)", source, got, err, want)
		}
	}
}

func TestSecretScope(t *testing.T) {
	for _, c := range []struct {
		owner  core.PathID
		source string
		want   bool
	}{
		{"/shop/web", "shop/web/key", true}, {"/shop/web", "shop/db@password", true}, {"/shop/web", "shared", true},
		{"/shop/web", "bank/db", false}, {"/shop/web", "shop/api/key", false}, {"/shop/web", "shop/web/sub/key", false},
		{"/shopping/web", "shop/db", false}, {"/shop/web", "Shop/db", false}, {"/jobs/shop/report", "shop/db", false},
		{"/jobs/shop/report", "jobs/shop/db", true},
		{"/shop/web", "file:shop@db", true}, {"/shop/web", "file:bank@db", false}, {"/org/shop/web", "file:org/bank@db", false},
		{"/shop/web", "kubernetes:shop.db/password", true}, {"/shop/web", "kubernetes:db/password", true},
		{"/shop/web", "kubernetes:bank.db/password", false}, {"/shop.web", "kubernetes:shop.db/password", false},
	} {
		source, err := testSecretPolicy().Parse(c.source)
		if got := source.IsInScopeOf(c.owner); err != nil || got != c.want {
			t.Errorf("Parse(%q).IsInScopeOf(%s) = %t, %v, want %t", c.source, c.owner, got, err, c.want)
		}
	}
}

func TestCheckSecrets(t *testing.T) {
	const (
		secret     = `"secrets":{"s":{"source":"shop/db"}}`
		variable   = secret + `,"env":{"A":{"secret":"s"}}`
		volumes    = `"volumes":[{"containerPath":"f","secret":"s"}]`
		kubernetes = `,"labels":{"STADION_ENGINE":"kubernetes"}`
	)
	for _, c := range []struct {
		fields          string
		allowsArguments bool
		want            string // part of the violation; empty if there is none
	}{
		{variable, false, "/env/A [Mesos passes the variables"},
		{variable, true, ""},
		{variable + kubernetes, false, ""},
		{variable + `,"container":{"type":"DOCKER","docker":{}}`, false, ""},
		{variable + `,"container":{"type":"DOCKER","docker":{}},"executor":"/custom"`, false, "use a secret volume"},
		{variable + `,"container":{"type":"DOCKER"}`, true, ""},
		{secret + `,"container":{"type":"MESOS",` + volumes + `}`, false, ""},
		{secret + `,"container":{"type":"DOCKER",` + volumes + `}`, false, ""},
		{secret + `,"container":{"type":"DOCKER",` + volumes + `}` + kubernetes, false, ""},
		{`"secrets":{"s":{"source":"bank/db"}}`, true, "/secrets/s/source [the secret is in the directory /bank"},
		{`"secrets":{"s":{"source":"kubernetes:db/key"}}`, true, "a task on Mesos cannot use a Kubernetes Secret"},
		{`"secrets":{"s":{"source":"kubernetes:db/key"}}` + kubernetes, true, ""},
	} {
		app := &core.App{ID: "/shop/web"}
		if err := json.Unmarshal([]byte("{"+c.fields+"}"), app); err != nil {
			t.Fatal(err)
		}
		cfg := &Config{Engines: []Engine{{Name: core.Mesos}, {Name: core.ParseEngine("kubernetes")}}, DefaultEngine: core.Mesos}
		if got := cfg.CheckSecrets(app.ID, app); got != nil {
			t.Errorf("CheckSecrets(%s) without a provider = %v, want no violations", c.fields, got)
		}
		cfg.Secrets = testSecretPolicy()
		cfg.Secrets.AllowsProcessArguments = c.allowsArguments
		got := cfg.CheckSecrets(app.ID, app)
		if (got == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("CheckSecrets(%s) = %v, want %q", c.fields, got, c.want)
		}
	}
}

func TestOperationsHideSecretValues(t *testing.T) {
	op := Operation{Secrets: SecretValues{"pw": []byte("hunter2")}}
	encoded, err := json.Marshal(op)
	got := fmt.Sprintf("%[1]v %+[1]v %#[1]v %[2]s %[3]s", op, op.Secrets, encoded)
	if err != nil || strings.Contains(got, "pw") || strings.Contains(got, "hunter2") {
		t.Errorf("formatted operation = %s, %v, want no secret", got, err)
	}
}

func TestNumberOfSecretsIsLimited(t *testing.T) {
	app := &core.App{ID: "/web", Secrets: make(map[string]core.Secret)}
	for n := 1; n <= MaxSecrets+1; n++ {
		app.Secrets[fmt.Sprint(n)] = core.Secret{Source: "db"}
		if got := testSecretPolicy().CheckLaunch(app.ID, app, true); (got != nil) != (n > MaxSecrets) {
			t.Fatalf("CheckLaunch() with %d secrets = %v, want a violation only above %d", n, got, MaxSecrets)
		}
	}
}

// A stored definition may never have passed CheckSecrets, for example because it was imported.
func TestLaunchRequiresSecretsInScope(t *testing.T) {
	for source, isAllowed := range map[string]bool{
		"vault:shop/db":          true,
		"vault:bank/db":          false,
		"file:bank/db":           false,
		"kubernetes:bank.db/key": true, // This reference also works without a provider.
	} {
		app := &core.App{ID: "/shop/web", Secrets: map[string]core.Secret{"s": {Source: source}}}
		got := testSecretPolicy().CheckLaunch(app.ID, app, false)
		if (got == nil) != isAllowed {
			t.Errorf("CheckLaunch() with the source %s = %v, want it to be allowed: %t", source, got, isAllowed)
		}
	}
}

func TestOnlyJobsGetTheSecretsOfTheirGroup(t *testing.T) {
	key := core.Metronome.Key("shop.report")
	for id, isAllowed := range map[core.PathID]bool{key.RunPath("run"): true, key.Path(): false} {
		app := &core.App{ID: id, Secrets: map[string]core.Secret{"s": {Source: "shop/db"}}}
		if got := testSecretPolicy().CheckLaunch(key.Path(), app, true); (got == nil) != isAllowed {
			t.Errorf("CheckLaunch() of %s = %v, want it to be allowed: %t", id, got, isAllowed)
		}
	}
}
