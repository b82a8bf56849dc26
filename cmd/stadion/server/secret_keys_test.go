package server

import (
	"strings"
	"testing"
)

func TestLeaderSelectsAKeyThatItsSuccessorsHave(t *testing.T) {
	// Each letter is a key. The first server leads. "?" is a candidate without a report, and "-" reports no key.
	for name, c := range map[string]struct {
		servers, used, want string
		wantsYield          bool
	}{
		"first secret":                   {servers: "a a a", want: "a"},
		"single server":                  {servers: "ab", used: "a", want: "b"},
		"wrong leader":                   {servers: "x a a", used: "a", wantsYield: true},
		"wrong leader without secrets":   {servers: "x a a", wantsYield: true},
		"wrong majority":                 {servers: "x x a", used: "a", wantsYield: true},
		"only the leader is right":       {servers: "a x x", used: "a", want: "a"},
		"two servers disagree":           {servers: "a x"},
		"lost key":                       {servers: "x x x", used: "a", want: "x"},
		"new key on some servers":        {servers: "ab ab a", used: "a", want: "a"},
		"new key on the standbys":        {servers: "a ab ab", used: "a", want: "a"},
		"new key on all servers":         {servers: "ab ab ab", used: "a", want: "b"},
		"new key and a wrong standby":    {servers: "ab ab x", used: "a", want: "b"},
		"standby has missed a rotation":  {servers: "ab ab a", used: "ab", want: "b"},
		"leader has missed a rotation":   {servers: "a ab ab", used: "b", wantsYield: true},
		"old key is removed from others": {servers: "ab b b", used: "b", want: "b"},
		"new key and a missing report":   {servers: "ab ab ?", used: "a", want: "a"},
		"new key and no reports":         {servers: "ab ? ?", used: "a", want: "a"},
		"rotation has begun":             {servers: "ab ? ?", used: "ab", want: "b"},
		"first secret and no reports":    {servers: "x ? ?"},
		"first secret and most reports":  {servers: "a a ?", want: "a"},
		"standbys without a key":         {servers: "ab - -", used: "a", want: "b"},
	} {
		reports, used := map[string]*serverReport{}, keySet{}
		for n, ids := range strings.Fields(c.servers) {
			var report *serverReport
			if ids != "?" {
				report = &serverReport{Secrets: secretsReport{KeyIDs: strings.Join(strings.Split(strings.Trim(ids, "-"), ""), " ")}}
			}
			reports[string(rune('1'+n))] = report
		}
		keys := (&healthCheck{identity: "1"}).keysOf(strings.Fields(reports["1"].Secrets.KeyIDs), reports)
		for _, id := range c.used {
			used[string(id)] = true
		}

		got := ""
		n, err := keys.selectKey("1", used)
		if err == nil {
			got = keys["1"][n]
		}
		if got != c.want {
			t.Errorf("%s: selectKey() = %q, %v, want %q", name, got, err, c.want)
		}

		all := map[string]reachability{}
		for address := range keys {
			all[address] = reachability{Keys: keys.holdings(address, used)}
		}
		if reason := findHandicap(all, "1"); (reason != "") != c.wantsYield {
			t.Errorf("%s: findHandicap() = %q, want a reason: %t", name, reason, c.wantsYield)
		}
	}
}
