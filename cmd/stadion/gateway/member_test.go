package gateway

import "testing"

func TestIdentify(t *testing.T) {
	for address, want := range map[string][2]string{
		"":                  {"edge", "edge"},
		":80":               {"edge:80", "edge"},
		"0.0.0.0:80":        {"edge:80", "edge"},
		"127.0.0.1:80":      {"edge:80", "127.0.0.1"},
		"192.0.2.1:80":      {"edge:192.0.2.1:80", "192.0.2.1"},
		"[fe80::1%eth0]:80": {"edge:fe80::1:80", "fe80::1"},
	} {
		id, host := identify("edge", address)
		if id != want[0] || host != want[1] {
			t.Errorf("identify(%q) = %q, %q; want %q", address, id, host, want)
		}
	}
}
