package replace

import (
	"cmp"
	"context"
	"encoding/json"
	"net"
	"net/netip"
	"net/url"
	"slices"

	"stadion/cmd/stadion/commands/replace/process"
	"stadion/cmd/stadion/takeover"
	"stadion/core/privatenet"
)

// takeAccess takes the addresses and the certificate for the first server of a cluster. It returns a problem if that server could
// offer an API without a password to clients that cannot reach Marathon, and otherwise "".
func (l *localMarathon) takeAccess(ctx context.Context, r *takeover.Rehearsal) (problem string) {
	if l.Marathon != nil && !l.takeAddresses(ctx) {
		problem = "Marathon listens on only one address, but the server would listen on all"
	}
	if l.Marathon != nil && r.ForwardsHTTPS {
		l.trustKeystore()
		l.takeCertificate()
	}

	own := ownAddresses()
	public := slices.IndexFunc(own, func(ip net.IP) bool { return !ip.IsPrivate() })
	if isHidden := l.Marathon == nil || l.HasOwnNetwork; isHidden && public >= 0 {
		problem = "the addresses on which Marathon listens are unknown, and the server would listen on " + own[public].String()
	}

	isGiven := func(name string) bool { return l.operator[name] != "" }
	hasPassword := r.RequiresPassword || isGiven("http_credentials") || isGiven("http_credentials_file")
	hasAddresses := isGiven("https_address") && (isGiven("http_address") || r.ForwardsHTTPS)
	if problem == "" || hasPassword || hasAddresses {
		return ""
	}
	return problem + " without a password; pass --http_address and --https_address, or --http_credentials_file"
}

// takeAddresses gives this machine's server Marathon's host name, and restricts it to the address on which Marathon listens. It
// reports whether the server is reachable at no more addresses than Marathon.
func (l *localMarathon) takeAddresses(ctx context.Context) bool {
	if isOwnHost(ctx, l.Flags["hostname"]) {
		l.take("hostname")
	}
	if l.HasOwnNetwork {
		return true // Only the container's runtime knows the published addresses.
	}

	name := "http_address"
	if l.HTTPAddress() == "" {
		name = "https_address"
	}
	address := l.Flags[name]
	if address == "" || net.ParseIP(address).IsUnspecified() {
		return true
	}

	// The other servers connect to this machine's host name.
	host := cmp.Or(l.operator["hostname"], l.flags["hostname"], address)
	if !isOwnHost(ctx, address) || !slices.ContainsFunc(lookUp(ctx, host), lookUp(ctx, address)[0].Equal) {
		l.leftOut["--"+name] = "the other servers could not reach this one at that address"
		return false
	}

	l.take(name)
	l.flags["hostname"], l.flags["http_address"], l.flags["https_address"] = host, address, address
	return true
}

// hasPublicClients reports whether a Marathon without a password may have clients outside private networks. Servers without users
// would reject those clients unless they are given an address.
func (l *localMarathon) hasPublicClients(ctx context.Context, r *takeover.Rehearsal, marathonURL string) bool {
	if r.RequiresPassword || l.operator["http_credentials"] != "" || l.operator["http_credentials_file"] != "" {
		return false
	}

	var info struct{ Leader string }
	_ = json.Unmarshal(r.Info.Raw, &info) // The rehearsal has rejected an invalid response.
	leader, _, _ := net.SplitHostPort(info.Leader)
	addresses := lookUp(ctx, leader)
	if parsed, err := url.Parse(marathonURL); err == nil {
		addresses = append(addresses, lookUp(ctx, parsed.Hostname())...)
	}

	// Marathon's process shows where it listens, whatever its name is.
	if l.Marathon != nil && !l.HasOwnNetwork {
		address := l.Flags["http_address"]
		if address == "" || net.ParseIP(address).IsUnspecified() {
			addresses = append(addresses, ownAddresses()...)
		} else {
			addresses = lookUp(ctx, address)
		}
	}
	return slices.ContainsFunc(addresses, func(ip net.IP) bool {
		addr, _ := netip.AddrFromSlice(ip)
		return !privatenet.Contains(addr)
	})
}

func lookUp(ctx context.Context, host string) []net.IP {
	addresses, _ := net.DefaultResolver.LookupIP(ctx, "ip", host) // An unknown host has no addresses.
	return addresses
}

// ownAddresses returns the addresses at which other machines may reach this one.
func ownAddresses() (own []net.IP) {
	addresses, _ := net.InterfaceAddrs()
	for _, address := range addresses {
		if network, isIP := address.(*net.IPNet); isIP && network.IP.IsGlobalUnicast() {
			own = append(own, network.IP)
		}
	}
	return own
}

// isOwnHost reports whether a name leads only to this machine, unlike localhost or the name of a load balancer.
func isOwnHost(ctx context.Context, host string) bool {
	addresses, own := lookUp(ctx, host), ownAddresses()
	isForeign := func(ip net.IP) bool { return !slices.ContainsFunc(own, ip.Equal) }
	return len(addresses) > 0 && !slices.ContainsFunc(addresses, isForeign)
}

// readKeystore returns Marathon's keystore, or nil if it has none or the keystore has been left out.
func (l *localMarathon) readKeystore() *process.Keystore {
	store, err := l.Keystore()
	if err != nil {
		l.leftOut["--ssl_keystore_path"] = err.Error()
	}
	return store
}

// takeFromKeystore sets a flag to a PEM file with a part of the keystore.
func (l *localMarathon) takeFromKeystore(flag string, contents []byte, part string) {
	name := l.Flags["ssl_keystore_path"]
	path, err := l.keep(contents, name)
	if err != nil {
		l.leftOut["--ssl_keystore_path"] = err.Error()
		return
	}
	l.flags[flag] = path
	l.taken["--ssl_keystore_path"] = name + " (" + part + ")"
}

func (l *localMarathon) trustKeystore() {
	if store := l.readKeystore(); store != nil && l.operator["ssl_ca_file"] == "" {
		l.takeFromKeystore("ssl_ca_file", store.Trusted, "trusted; the key is not copied")
	}
}

// takeCertificate gives this machine's server Marathon's certificate, which Marathon's standbys trust.
func (l *localMarathon) takeCertificate() {
	if store := l.readKeystore(); store != nil && l.operator["ssl_cert_file"] == "" {
		l.takeFromKeystore("ssl_cert_file", slices.Concat(store.Certificate, store.Key), "the certificate and the key")
	}
}
