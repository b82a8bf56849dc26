// Package hostnames lists the hosts under which a Mesos agent on this machine may have registered. It does not query DNS.
package hostnames

import (
	"net"
	"os"
)

const maxOwn = 32

// Own returns this machine's names and addresses. The configured name may be empty.
func Own(configured string) []string {
	// Each source is optional, because the others may suffice.
	name, _ := os.Hostname()
	addresses, _ := net.InterfaceAddrs()

	hosts := []string{configured, name}
	for _, address := range addresses {
		if network, isIP := address.(*net.IPNet); isIP && network.IP.IsGlobalUnicast() && len(hosts) < maxOwn {
			hosts = append(hosts, network.IP.String())
		}
	}
	return hosts
}
