package retire

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"stadion/cmd/stadion/commands/replace/process"
	"stadion/cmd/stadion/installation"
)

// examine plans the retirement of the running Marathon, and checks that it can succeed. It changes nothing.
func (r *run) examine(ctx context.Context) error {
	marathon, err := process.Find(ctx, r.Source)
	if errors.Is(err, process.ErrNotFound) {
		return fmt.Errorf("%w; if Marathon is installed here, start it, and check that ZooKeeper is reachable", err)
	}
	if err != nil {
		return err
	}

	r.Addresses.HTTP, err = parseAddress(marathon.HTTPAddress())
	if err != nil {
		return err
	}
	r.Addresses.HTTPS, err = parseAddress(marathon.HTTPSAddress())
	if err != nil {
		return err
	}
	if err := r.examineSupervisor(ctx, marathon); err != nil {
		return err
	}

	keystore, err := marathon.Keystore()
	if err != nil {
		return fmt.Errorf("take Marathon's certificate: %w", err)
	}
	if keystore != nil {
		r.certificate = slices.Concat(keystore.Certificate, keystore.Key)
	}
	if err := r.checkCertificate(ctx); err != nil {
		return err
	}

	if err := r.probeServer(ctx); err != nil {
		return fmt.Errorf("the server on this machine cannot replace Marathon now: %w", err)
	}
	return nil
}

// parseAddress parses host:port. It returns the zero value for an empty string.
func parseAddress(address string) (a installation.ListenAddress, err error) {
	if address == "" {
		return a, nil
	}

	host, port, _ := net.SplitHostPort(address) // An invalid address has an invalid port.
	number, err := strconv.Atoi(port)
	if err != nil || number <= 0 {
		return a, fmt.Errorf("the address %q of Marathon has no fixed port", address)
	}
	return installation.ListenAddress{Host: host, Port: number}, nil
}

// examineSupervisor adds Marathon's unit or container to the plan.
func (r *run) examineSupervisor(ctx context.Context, m *process.Marathon) error {
	// Some images run Marathon together with ZooKeeper and the Mesos master, which the cluster still needs.
	if len(m.OtherServers) > 0 {
		return fmt.Errorf("stopping the %s would also stop %s; start Marathon from a systemd unit or a container of its own",
			m, strings.Join(m.OtherServers, ", "))
	}

	if m.Container != "" {
		inspected, err := output(ctx, "docker", "inspect", m.Container)
		if err != nil {
			return err
		}
		return r.setContainer(m, inspected)
	}

	if m.Unit == "" || m.HasOwnNetwork {
		return fmt.Errorf("the %s is neither a service of this machine nor a Docker container, so this command "+
			"cannot disable it; start Marathon from a systemd unit of its own", m)
	}
	shown, err := output(ctx, "systemctl", "show", m.Unit)
	if err != nil {
		return err
	}
	return r.setUnit(m, string(shown))
}

// setUnit takes the output of "systemctl show". It returns an error if stopping the unit could stop more than Marathon.
func (p *plan) setUnit(m *process.Marathon, shown string) error {
	properties := map[string]string{}
	for line := range strings.Lines(shown) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		properties[key] = value
	}

	// Marathon's start script may be the main process. Any other parent, such as cron or supervisord, also runs other programs.
	isMainProcess := properties["MainPID"] == strconv.Itoa(m.PID)
	isNamedMarathon := strings.Contains(strings.ToLower(m.Unit), "marathon")
	if !isMainProcess && !isNamedMarathon {
		return fmt.Errorf("the %s was started by another program, so this command cannot disable it alone; "+
			"start Marathon from a systemd unit of its own", m)
	}

	dependents := strings.Fields(properties["RequiredBy"] + " " + properties["BoundBy"] + " " + properties["ConsistsOf"])
	if len(dependents) > 0 {
		return fmt.Errorf("systemd would stop %s together with %s; replace the Requires=, BindsTo= or PartOf= there with Wants=",
			strings.Join(dependents, ", "), m.Unit)
	}

	p.Unit = unit(m.Unit)
	return nil
}

// portBinding is an address at which Docker publishes a port of a container.
type portBinding struct{ HostIP, HostPort string }

// setContainer takes the output of "docker inspect". It returns an error unless Docker itself keeps the container running. If the
// container has its own network, setContainer replaces the addresses with the published ones.
func (p *plan) setContainer(m *process.Marathon, inspected []byte) error {
	var list [1]struct {
		Name       string
		HostConfig struct {
			RestartPolicy struct {
				Name              string
				MaximumRetryCount int
			}
		}
		NetworkSettings struct{ Ports map[string][]portBinding }
	}
	if err := json.Unmarshal(inspected, &list); err != nil {
		return fmt.Errorf("decode the output of docker inspect: %w", err)
	}

	policy := list[0].HostConfig.RestartPolicy
	p.Container = container{ID: m.Container, Name: strings.TrimPrefix(list[0].Name, "/"), RestartPolicy: policy.Name}
	if policy.Name == "" || policy.Name == "no" {
		return fmt.Errorf("%s has no restart policy, so another program may start Marathon again; "+
			"disable that program, and run the container with --restart always", p.Container)
	}
	if policy.MaximumRetryCount > 0 {
		p.Container.RestartPolicy += ":" + strconv.Itoa(policy.MaximumRetryCount)
	}

	if !m.HasOwnNetwork {
		return nil
	}
	return p.usePublishedAddresses(list[0].NetworkSettings.Ports)
}

// usePublishedAddresses replaces the addresses inside a container with those on the machine. The keys have the form 8080/tcp.
func (p *plan) usePublishedAddresses(ports map[string][]portBinding) error {
	for _, address := range []*installation.ListenAddress{&p.Addresses.HTTP, &p.Addresses.HTTPS} {
		var published installation.ListenAddress
		for _, binding := range ports[strconv.Itoa(address.Port)+"/tcp"] {
			// Docker lists all interfaces twice, for IPv4 and for IPv6.
			if net.ParseIP(binding.HostIP).IsUnspecified() {
				binding.HostIP = ""
			}
			next, err := parseAddress(net.JoinHostPort(binding.HostIP, binding.HostPort))
			if err != nil {
				return err
			}

			if published.Port != 0 && published != next {
				return fmt.Errorf("%s publishes the port %d at several addresses, and the server can take only one",
					p.Container, address.Port)
			}
			published = next
		}
		*address = published
	}

	if p.Addresses == (installation.MarathonAddresses{}) {
		return fmt.Errorf("%s publishes none of Marathon's ports, so the server cannot take its address", p.Container)
	}
	return nil
}
