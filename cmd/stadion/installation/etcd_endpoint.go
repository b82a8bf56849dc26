package installation

import (
	"cmp"
	"net"
	"net/url"
	"strconv"
)

// DefaultEtcdPort is the client port of a member whose machine runs no other etcd.
const DefaultEtcdPort = 2379

// Endpoint is the address of an etcd member. The members of a cluster can have different ports.
type Endpoint struct {
	Host string // empty for all addresses of this machine
	// Port is the port for clients, or 0 for DefaultEtcdPort. The port for the other members is always the next one.
	Port int
}

// ClientPort returns the port on which the member serves clients.
func (e Endpoint) ClientPort() int { return cmp.Or(e.Port, DefaultEtcdPort) }

// PeerPort returns the port on which the member serves the other members.
func (e Endpoint) PeerPort() int { return e.ClientPort() + 1 }

// ClientAddress returns the host:port for clients.
func (e Endpoint) ClientAddress() string {
	return net.JoinHostPort(e.Host, strconv.Itoa(e.ClientPort()))
}

// PeerAddress returns the host:port for the other members.
func (e Endpoint) PeerAddress() string { return net.JoinHostPort(e.Host, strconv.Itoa(e.PeerPort())) }

// ClientURL returns the URL of ClientAddress.
func (e Endpoint) ClientURL() string { return "https://" + e.ClientAddress() }

// PeerURL returns the URL of PeerAddress.
func (e Endpoint) PeerURL() string { return "https://" + e.PeerAddress() }

// parseClientURL is the inverse of Endpoint.ClientURL.
func parseClientURL(clientURL string) (Endpoint, error) {
	u, err := url.Parse(clientURL)
	if err != nil {
		return Endpoint{}, err
	}

	port, err := strconv.Atoi(u.Port())
	return Endpoint{Host: u.Hostname(), Port: port}, err
}

// parsePeerURL is the inverse of Endpoint.PeerURL.
func parsePeerURL(peerURL string) (Endpoint, error) {
	e, err := parseClientURL(peerURL)
	e.Port--
	return e, err
}

// httpsURLs returns an address in the form of etcd's configuration.
func httpsURLs(address string) []url.URL { return []url.URL{{Scheme: "https", Host: address}} }
