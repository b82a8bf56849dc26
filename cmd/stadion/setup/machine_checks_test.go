package setup

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// fakeResolver knows the names in addresses, and gives each the same canonical and reverse names.
type fakeResolver struct {
	addresses map[string]string
	canonical string
	reverse   []string
}

func (r fakeResolver) LookupIP(_ context.Context, _, host string) ([]net.IP, error) {
	if address, isKnown := r.addresses[host]; isKnown {
		return []net.IP{net.ParseIP(address)}, nil
	}
	return nil, &net.DNSError{IsNotFound: true}
}

func (r fakeResolver) LookupCNAME(context.Context, string) (string, error) { return r.canonical, nil }

func (r fakeResolver) LookupAddr(context.Context, string) ([]string, error) { return r.reverse, nil }

func TestDefaultHostIsFullyQualified(t *testing.T) {
	known := map[string]string{"m1": "10.0.0.1", "m1.corp.test": "10.0.0.1", "m1.localdomain": "10.0.0.1", "lb.corp.test": "10.0.0.1",
		"m1.other.test": "10.0.0.9"}
	for name, c := range map[string]struct {
		dns  fakeResolver
		want string
	}{
		"canonical name":   {fakeResolver{known, "M1.corp.test.", nil}, "m1.corp.test"},
		"short name first": {fakeResolver{known, "m1", []string{"m1", "m1.corp.test."}}, "m1.corp.test"},
		"placeholder":      {fakeResolver{known, "m1.localdomain", nil}, "m1"},
		"shared name":      {fakeResolver{known, "lb.corp.test.", nil}, "m1"},
		"another machine":  {fakeResolver{known, "m1.other.test.", nil}, "m1"},
		"loopback":         {fakeResolver{map[string]string{"m1": "127.0.1.1"}, "m1.corp.test.", nil}, ""},
		"unknown":          {fakeResolver{}, ""},
	} {
		if got := reachableName(t.Context(), c.dns, "M1"); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestPathsThatTheServerCannotOpenAreRejected(t *testing.T) {
	for _, flag := range []string{"vault_token_file", "secrets_key_file", "audit_log_file", "secrets_dir"} {
		for path, isValid := range map[string]bool{"token": false, "/root/token": false, "/etc/../tmp/token": false, "/home": false,
			"/etc/vault/token": true, "/tmpfs/token": true} {
			r := &run{Options: Options{ServerFlags: map[string]string{flag: path}}}
			if err := r.checkFlags(); (err == nil) != isValid {
				t.Errorf("--%s %s: got the error %v, want valid: %v", flag, path, err, isValid)
			}
		}
	}
}

func TestTokenOfRootIsNamed(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can check the access of another user")
	}
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	check := func(path string) error {
		return checkReadableByServer(t.Context(), environmentOf(map[string]string{"vault_token_file": path}))
	}
	if err := check(token); err == nil || !strings.Contains(err.Error(), token) {
		t.Errorf("got the error %v, want one that names the file", err)
	}
	if err := check("/etc/passwd"); err != nil {
		t.Errorf("a public file: %v", err)
	}
}
