package faults

import (
	"fmt"
	"net"
	"os"
	"syscall"
	"testing"

	"stadion/compat-tests/harness"
)

// corefile takes the path of a hosts file. CoreDNS responds with SERVFAIL to a name that is not in that file.
const corefile = `.:53 {
	bind ` + harness.HubHost + `
	hosts %s {
		reload 1s
	}
}`

// nameServer is the CoreDNS from which the machines get all names. The load and the tasks use /etc/hosts, because their failures during
// an outage of DNS would not be Stadion's.
type nameServer struct {
	t         *testing.T
	process   *harness.Process
	zoneFile  string
	hostsFile string            // replaces /etc/hosts in this mount namespace
	addresses map[string]string // by host name
}

func startNameServer(t *testing.T, addresses map[string]string) *nameServer {
	dir := t.TempDir()
	s := &nameServer{t: t, zoneFile: dir + "/zone", hostsFile: dir + "/hosts", addresses: addresses}
	s.publish()
	shell(t, "mount --bind "+s.hostsFile+" /etc/hosts")

	harness.NoError(t, os.WriteFile(dir+"/Corefile", fmt.Appendf(nil, corefile, s.zoneFile), 0o644))
	s.process = harness.StartBinary(t, "coredns", nil, "-conf", dir+"/Corefile")
	harness.Await(t, awaitTimeout, "CoreDNS listens", func() (bool, string) {
		conn, err := net.Dial("tcp", harness.HubHost+":53")
		if err != nil {
			return false, s.process.Stderr()
		}
		return conn.Close() == nil, ""
	})
	return s
}

// publish serves the current addresses.
func (s *nameServer) publish() {
	hosts := []byte("127.0.0.1 localhost\n")
	for name, address := range s.addresses {
		hosts = fmt.Appendln(hosts, address, name)
	}
	harness.NoError(s.t, os.WriteFile(s.zoneFile, hosts, 0o644))
	harness.NoError(s.t, os.WriteFile(s.hostsFile, hosts, 0o644))
}

// failQueries makes every query fail until publish is called.
func (s *nameServer) failQueries() { harness.NoError(s.t, os.Truncate(s.zoneFile, 0)) }

func (s *nameServer) signal(signal syscall.Signal) {
	harness.NoError(s.t, syscall.Kill(s.process.Pid(), signal))
}
