package contexts

import (
	"os"
	"path/filepath"
	"testing"
)

func TestTokenPrecedence(t *testing.T) {
	file := filepath.Join(t.TempDir(), "config.yaml")
	contexts := `{current: a, contexts: {a: {server: "http://a", user: ann, password: p}, b: {server: "http://b", token: saved}}}`
	if err := os.WriteFile(file, []byte(contexts), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"STADION_URL", "MARATHON_URL", "STADION_USER", "STADION_PASSWORD", "STADION_TOKEN_FILE"} {
		t.Setenv(name, "")
	}
	t.Setenv("STADION_CONFIG", file)
	for _, c := range []struct {
		flags Selection
		token string
		want  Endpoint
	}{
		{Selection{}, "env", Endpoint{Server: "http://a", Token: "env"}},
		{Selection{URLs: "http://b"}, "env", Endpoint{Server: "http://b", Token: "env"}},
		{Selection{URLs: "http://b"}, "", Endpoint{Server: "http://b", Token: "saved"}},
		{Selection{URLs: "http://c"}, "", Endpoint{Server: "http://c"}},
		{Selection{Context: "b"}, "env", Endpoint{Server: "http://b", Token: "saved"}},
		{Selection{URLs: "http://u:p@b"}, "env", Endpoint{Server: "http://b", User: "u", Password: "p"}},
	} {
		t.Setenv("STADION_TOKEN", c.token)
		if got, err := c.flags.Resolve(); err != nil || got != c.want {
			t.Errorf("Resolve() with %+v and STADION_TOKEN=%s = %+v, %v; want %+v", c.flags, c.token, got, err, c.want)
		}
	}
	t.Setenv("STADION_TOKEN", "")
	t.Setenv("STADION_TOKEN_FILE", file+".missing")
	if got, err := (Selection{}).Resolve(); err == nil {
		t.Errorf("Resolve() with a missing token file = %+v, want an error instead of the saved password", got)
	}
}
