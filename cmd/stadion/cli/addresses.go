package cli

import (
	"cmp"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

const (
	maxAddresses = 10
	// reachTimeout limits the attempt to connect to an instance on Kubernetes.
	reachTimeout = 2 * time.Second
)

// printAddresses prints the URL of an app or pod. For a new one, it also prints the VIP and the addresses of the instances. If they
// are inside a Kubernetes cluster and out of reach, it prints a way through the API server instead.
func (w *changeWatcher) printAddresses(s *watchedSpec) {
	if vips := s.Wiring.Addresses; len(vips) > 0 && s.isCreated {
		w.log.PrintLine("Its address for other apps is %s", vips[0])
	}

	// The URLs in the gateways' reports may still be those of the previous version.
	for _, url := range slices.Compact([]string{s.HostURL, s.URL}) {
		if url != "" {
			w.out.PrintLine("%s", url)
		}
	}

	if !s.isCreated {
		return
	}

	addresses := w.listAddresses(s.ID)
	if s.Tunnel != nil && len(addresses) > 0 && !isReachable(addresses[0]) {
		w.log.PrintLine("This machine cannot connect to the instances. To open a local port for %s, run:", s.ID)
		w.out.PrintLine("%s", s.Tunnel.Forward)
		w.log.PrintLine("That fails if the app listens only on $HOST. To send an HTTP request to such an app, run:")
		w.out.PrintLine("%s", s.Tunnel.Request)
		return
	}

	for _, address := range addresses {
		w.out.PrintLine("%s%s", schemeFromHealthChecks(s.Definition), address)
	}
}

// printHostURLs prints the URL of each app and pod that has a host.
func (w *changeWatcher) printHostURLs() {
	for _, id := range w.ids() {
		if s := w.specs[id]; s.Serving > 0 && s.HostURL != "" {
			w.log.PrintLine("%s: %s", id, s.HostURL)
		}
	}
}

// wiringFacts describes the addresses, hosts, files and secrets of an app or pod.
func wiringFacts(d *types.StatusDetail) []types.Fact {
	facts := []types.Fact{
		{Name: "Address", Text: format.List(d.Wiring.Addresses, maxAddresses)},
		{Name: "Hosts", Text: format.List(d.Wiring.Hosts, maxAddresses)},
		{Name: "URL", Text: d.WebURL()},
		{Name: "Files", Text: strings.Join(d.Wiring.Files, ", ")},
	}

	for _, secret := range d.Wiring.Secrets {
		text := secret.Source
		if len(secret.Targets) > 0 {
			text += " as " + strings.Join(secret.Targets, ", ")
		}
		if state := secret.DescribeState(); state != "" {
			text += ". " + state
		} else if secret.IsUntracked {
			text += ". Stadion does not see its changes."
		}
		facts = append(facts, types.Fact{Name: "Secret", Text: text})
	}
	return slices.DeleteFunc(facts, func(f types.Fact) bool { return f.Text == "" })
}

// listAddresses returns the first address of each up-to-date instance, as host:port.
func (w *changeWatcher) listAddresses(id core.PathID) (addresses []string) {
	list, err := w.backend.listInstances(id, "", maxAddresses)
	if err != nil {
		return nil // Ignore the error, because the deployment has already succeeded.
	}

	for _, i := range list.Rows {
		if len(i.Ports) > 0 && !i.Outdated && i.Status != core.StatusStopping {
			addresses = append(addresses, net.JoinHostPort(cmp.Or(i.Address, i.Host), strconv.Itoa(i.Ports[0])))
		}
	}
	return addresses
}

// isReachable reports whether packets reach an address. A refused connection counts, because the port may be for UDP, or the
// app may not listen yet.
func isReachable(address string) bool {
	conn, err := net.DialTimeout("tcp", address, reachTimeout)
	if err != nil {
		return errors.Is(err, errConnectionRefused)
	}

	_ = conn.Close()
	return true
}
