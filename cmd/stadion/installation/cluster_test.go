package installation

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestCloneIsDistinguishedFromRestart(t *testing.T) {
	for processes, wantClone := range map[string]bool{"aaa": false, "aabbcdefghijkl": false, "aba": true, "abcaa": true} {
		var stored Record
		for process := range strings.SplitSeq(processes, "") {
			stored = Record{Process: process, ReportedAt: time.Now()}.following(stored)
		}
		if stored.ClonedAt.IsZero() == wantClone || len(stored.Earlier) > maxEarlierProcesses {
			t.Errorf("after reports of %s, the record is %+v, want a clone: %t", processes, stored, wantClone)
		}
	}
}

func TestMachineReportsToTheServersInItsFile(t *testing.T) {
	servers := Directory{Hosts: []string{"a", "b"}, HTTPSPort: "8443"}
	reverted := servers
	reverted.Marathon = "http://marathon:8080"

	for _, contents := range []string{
		string(servers.gatewayServers()),
		string(reverted.gatewayServers()),
		string(reverted.gatewayServers()) + "# a comment\n",
		"https://a:8443\n#https://lost:8443\nhttps://b:8443 # since the recovery\n",
	} {
		if got := parseGatewayServers(contents); !slices.Equal(got, servers.URLs()) {
			t.Errorf("parseGatewayServers(%q) = %q, want %q", contents, got, servers.URLs())
		}
	}
}
