package process

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/procfs"

	"stadion/cmd/stadion/flags"
)

const mainClass = "mesosphere.marathon.Main"

// Marathon is a running process of Marathon. Its flags and variables contain secrets.
type Marathon struct {
	PID int
	// Unit is the system service that contains the process, such as marathon.service, or "". It may be that of a supervisor
	// which also runs other programs.
	Unit string
	// Container is the full ID of the Docker container that contains the process, or "".
	Container string
	// OtherServers describes the other processes of the unit or the container that listen on a TCP port.
	OtherServers []string
	// HasOwnNetwork is true in a container with published ports. The addresses in the flags are then those inside the container.
	HasOwnNetwork bool

	// Flags holds the flags that the arguments and the variables set, by name. A Boolean flag has the value true or false, so
	// --disable_http is "http": "false".
	Flags map[string]string
	// Unrecognized lists the flags and variables that Stadion does not know or whose values it rejects, without the values.
	Unrecognized []string
	// Environment holds all variables, as KEY=value.
	Environment []string

	process     candidate
	credentials credentials
}

// String describes the process without its settings, as in "process 812 of marathon.service".
func (m *Marathon) String() string {
	switch {
	case m.Container != "":
		return fmt.Sprintf("process %d in the container %.12s", m.PID, m.Container)
	case m.Unit != "":
		return fmt.Sprintf("process %d of %s", m.PID, m.Unit)
	}
	return fmt.Sprintf("process %d", m.PID)
}

// HTTPAddress returns the host:port at which Marathon serves plain HTTP, or "" if it does not. An empty host means all addresses.
func (m *Marathon) HTTPAddress() string {
	if m.Flags["http"] == "false" {
		return ""
	}
	return net.JoinHostPort(m.Flags["http_address"], cmp.Or(m.Flags["http_port"], "8080"))
}

// HTTPSAddress is like HTTPAddress for HTTPS, which Marathon serves if it has a keystore.
func (m *Marathon) HTTPSAddress() string {
	if m.Flags["ssl_keystore_path"] == "" || m.Flags["ssl_keystore_password"] == "" {
		return ""
	}
	return net.JoinHostPort(m.Flags["https_address"], cmp.Or(m.Flags["https_port"], "8443"))
}

// marathonArguments returns the arguments that Java passes to Marathon, and whether the command starts Marathon at all.
func marathonArguments(command []string) ([]string, bool) {
	for n := 1; n < len(command); n++ {
		isJar := command[n-1] == "-jar" && strings.Contains(strings.ToLower(path.Base(command[n])), "marathon")
		if isJar || command[n] == mainClass {
			return command[n+1:], true
		}
	}
	return nil, false
}

// read reads the process, which holds a connection that the user socketOwner has accepted.
func (c candidate) read(socketOwner int) (*Marathon, error) {
	m := &Marathon{PID: c.PID, process: c}
	command, err := os.ReadFile(c.path("cmdline"))
	if err != nil {
		return nil, err
	}
	words, isComplete := strings.CutSuffix(string(command), "\x00")
	if !isComplete {
		return nil, fmt.Errorf("this kernel shows only a part of the command line of the %s", m)
	}

	m.Environment, err = c.Environ()
	if err != nil {
		return nil, err
	}
	args, _ := marathonArguments(strings.Split(words, "\x00"))
	m.Flags, m.Unrecognized = flags.ParseMarathon(args, m.Environment)

	// Marathon does not start without this flag, so the process is another program with a similar name, such as a proxy.
	if m.Flags["master"] == "" {
		return nil, ErrNotFound
	}

	m.credentials, err = c.readCredentials()
	if err != nil {
		return nil, err
	}
	// A process could accept the connection and then execute a setuid program with arguments of its choice.
	if m.credentials.uid != socketOwner {
		return nil, fmt.Errorf("the %s has changed its user", m)
	}

	sharesNetwork, err := c.sharesNamespace("net")
	if err != nil {
		return nil, err
	}
	m.HasOwnNetwork = !sharesNetwork

	groups, _ := c.Cgroups() // The kernel may have no control groups.
	m.Unit, m.Container = supervisorOf(groups)
	neighbors, err := m.listNeighbors()
	if err != nil {
		return nil, err
	}
	m.OtherServers = listServers(neighbors)

	if err := c.checkAlive(); err != nil {
		return nil, err
	}
	return m, nil
}

var (
	unitGroup      = regexp.MustCompile(`/system\.slice/(?:[^/]+\.slice/)*([^/]+\.service)$`)
	containerGroup = regexp.MustCompile(`/docker[-/]([0-9a-f]{64})(?:\.scope)?$`)
)

// supervisorOf returns the unit or the container that a process's control groups name.
func supervisorOf(groups []procfs.Cgroup) (unit, container string) {
	for _, group := range groups {
		// A user can name the groups below user@UID.service freely.
		isOfSystemd := group.HierarchyID == 0 || slices.Contains(group.Controllers, "name=systemd")
		if !isOfSystemd || strings.Contains(group.Path, "/user@") {
			continue
		}

		if match := containerGroup.FindStringSubmatch(group.Path); match != nil {
			return "", match[1]
		}
		if match := unitGroup.FindStringSubmatch(group.Path); match != nil {
			unit = match[1]
		}
	}
	return unit, ""
}

// listNeighbors returns the other processes of Marathon's unit or container.
func (m *Marathon) listNeighbors() (procfs.Procs, error) {
	if m.Unit == "" && m.Container == "" {
		return nil, nil
	}

	all, err := procfs.AllProcs()
	if err != nil {
		return nil, fmt.Errorf("list the processes: %w", err)
	}
	return slices.DeleteFunc(all, func(p procfs.Proc) bool {
		groups, _ := p.Cgroups() // The process may have exited.
		unit, container := supervisorOf(groups)
		return p.PID == m.PID || unit != m.Unit || container != m.Container
	}), nil
}

// listServers describes those processes that listen on a TCP port, unlike a start script or its logger.
func listServers(processes procfs.Procs) (servers []string) {
	for _, p := range processes {
		// A process that has exited has no sockets.
		sockets, _ := readSockets(p.PID)
		held, _ := p.FileDescriptorTargets()
		name, _ := p.Comm()

		for _, s := range sockets {
			if s.St == tcpListening && slices.Contains(held, socketLink(s.Inode)) {
				servers = append(servers, fmt.Sprintf("%q (process %d)", name, p.PID))
				break
			}
		}
	}
	return servers
}
