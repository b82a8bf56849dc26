package harness

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
)

// MesosVariable is the environment variable that names the directory with the programs of an installed Apache Mesos:
// mesos-master, mesos-agent, the executors and their helpers. If it is set, the tests use that Mesos instead of the
// emulator.
const MesosVariable = "STADION_MESOS"

const (
	// An agent is marked unreachable after this many unanswered pings.
	agentPings = 5
	// faultPingTimeout replaces the default of 75 s in tests that inject faults. Unlike the emulator, a real master cannot
	// be told to skip the wait.
	faultPingTimeout = 15 * time.Second
	// agentPortFile is the file in the work directory that stores the agents' port. An agent rejects its checkpoint
	// if its port has changed.
	agentPortFile = "agent_port"
)

func isMesosInstalled() bool { return os.Getenv(MesosVariable) != "" }

// IsAgentCheckpoint reports whether a file is one in which a real agent stores the definition of a task or an executor,
// including its secrets. It always returns false if the tests use the emulator.
func IsAgentCheckpoint(file os.DirEntry) bool {
	return isMesosInstalled() && (file.Name() == "task.info" || file.Name() == "executor.info")
}

// StartMesos starts a Mesos cluster with the flags of stadion minimesos, of which --port and --work_dir are required.
// The cluster is the emulator, or a real master with real agents if STADION_MESOS is set. In both cases Ready returns
// the master's URL, and Kill stops the master and the agents but leaves the tasks running, so that another call with
// the same flags recovers them.
//
// With a real Mesos, StartMesos skips the test if a flag has no equivalent, and the test fails if the master or an
// agent aborts.
func StartMesos(t testing.TB, flags ...string) *Process {
	t.Helper()
	if !isMesosInstalled() {
		return Start(t, append([]string{"minimesos"}, flags...)...)
	}
	return startInstalledMesos(t, flags, false)
}

func startInstalledMesos(t testing.TB, flags []string, hasSecretVolumes bool) *Process {
	t.Helper()
	options, err := parseMesosOptions(flags)
	if err != nil {
		t.Skipf("needs the Mesos emulator: %v", err)
	}
	_, err = os.Stat(options.agentDir(options.agents))
	if err == nil {
		t.Skip("needs the Mesos emulator: a restarted master waits at least 10 minutes for a missing agent")
	}
	m := &installedMesos{t: t, mesosOptions: options, running: map[string]*Process{}}
	if hasSecretVolumes {
		m.cgroup = reserveCgroup(t, options)
	}
	m.start()
	return m.master
}

// mesosOptions holds the flags of stadion minimesos that have an equivalent in a real Mesos.
type mesosOptions struct {
	port               int
	agents             int
	faultsPort         int
	dir                string
	resources          string
	attributes         string
	credentials        string // file with one "principal secret" pair per line; empty for no authentication
	authenticatesReads bool
	allocationInterval time.Duration
	pingTimeout        time.Duration // total time after which an agent is marked unreachable; 0 for the default
}

func (o mesosOptions) agentDir(n int) string { return filepath.Join(o.dir, "agent"+strconv.Itoa(n)) }

// parseMesosOptions returns an error for any flag that only the emulator supports.
func parseMesosOptions(args []string) (mesosOptions, error) {
	var o mesosOptions
	set := flag.NewFlagSet("", flag.ContinueOnError)
	set.SetOutput(io.Discard)
	set.IntVar(&o.port, "port", 0, "")
	set.IntVar(&o.agents, "agents", 1, "")
	set.IntVar(&o.faultsPort, "faults_port", 0, "")
	set.StringVar(&o.dir, "work_dir", "", "")
	set.StringVar(&o.resources, "resources", "", "")
	set.StringVar(&o.attributes, "attributes", "", "")
	set.StringVar(&o.credentials, "credentials", "", "")
	set.BoolVar(&o.authenticatesReads, "authenticate_http_readonly", false, "")
	set.DurationVar(&o.allocationInterval, "allocation_interval", time.Second, "")
	set.DurationVar(&o.pingTimeout, "agent_ping_timeout", 0, "")
	err := set.Parse(args)
	if o.pingTimeout == 0 && o.faultsPort != 0 {
		o.pingTimeout = faultPingTimeout
	}
	return o, err
}

// installedMesos is a real master with its agents. As in the emulator, agent n (from 0) has the address 127.0.0.n+1.
type installedMesos struct {
	mesosOptions
	t         testing.TB
	master    *Process
	agentPort string
	user      *url.Userinfo // credentials for reading the master; nil if it needs none
	cgroup    string        // name of the cgroup for the Linux launcher; empty for the POSIX launcher

	mu      sync.Mutex
	running map[string]*Process // agents by host
}

// start starts the master and the agents, and waits until all agents have registered.
func (m *installedMesos) start() {
	t := m.t
	t.Helper()
	NoError(t, os.MkdirAll(m.dir, 0o755))
	m.agentPort = m.reserveAgentPort()
	args := []string{"--ip=127.0.0.1", "--hostname=127.0.0.1", "--port=" + strconv.Itoa(m.port),
		"--work_dir=" + filepath.Join(m.dir, "master"),
		fmt.Sprintf("--allocation_interval=%dms", m.allocationInterval.Milliseconds())}
	if m.pingTimeout != 0 {
		args = append(args, fmt.Sprintf("--max_agent_ping_timeouts=%d", agentPings),
			fmt.Sprintf("--agent_ping_timeout=%dms", m.pingTimeout.Milliseconds()/agentPings))
	}
	if m.credentials != "" {
		args = append(args, "--credentials="+m.convertCredentials(), "--authenticate_http_frameworks",
			"--http_framework_authenticators=basic", "--authenticate_http_readwrite",
			"--authenticate_http_readonly="+strconv.FormatBool(m.authenticatesReads))
	}
	m.master = m.startProgram("mesos-master", args)
	m.master.afterKill = append(m.master.afterKill, m.killAgents)
	m.awaitAgents(0)
	for n := range m.agents {
		m.startAgent(n)
	}
	m.awaitAgents(m.agents)
	if m.faultsPort != 0 {
		m.serveFaults()
	}
	m.master.ready <- m.url()
}

// convertCredentials writes the emulator's credentials in the JSON format of Mesos, and returns the new file. It also
// sets m.user.
func (m *installedMesos) convertCredentials() string {
	text, err := os.ReadFile(m.credentials)
	NoError(m.t, err)
	var credentials []map[string]string
	for pair := range slices.Chunk(strings.Fields(string(text)), 2) {
		credentials = append(credentials, map[string]string{"principal": pair[0], "secret": pair[1]})
		m.user = url.UserPassword(pair[0], pair[1])
	}
	encoded, err := json.Marshal(map[string]any{"credentials": credentials})
	NoError(m.t, err)
	file := filepath.Join(m.dir, "credentials.json")
	NoError(m.t, os.WriteFile(file, encoded, 0o600))
	return file
}

func (m *installedMesos) url() string { return "http://127.0.0.1:" + strconv.Itoa(m.port) }

// reserveAgentPort returns the port that the agents used before in this work directory, or else a new port.
func (m *installedMesos) reserveAgentPort() string {
	file := filepath.Join(m.dir, agentPortFile)
	stored, err := os.ReadFile(file)
	if err == nil {
		return string(stored)
	}
	port := strconv.Itoa(NewPorts(m.t).Next(m.t))
	NoError(m.t, os.WriteFile(file, []byte(port), 0o600))
	// This is the first start, so the cleanup runs after all masters and agents of the directory have been killed.
	KillLeftovers(m.t, m.dir)
	return port
}

// reserveCgroup returns the name of a cgroup that is removed when the test finishes. It skips the test if the Linux
// launcher cannot run on this machine.
func reserveCgroup(t testing.TB, o mesosOptions) string {
	t.Helper()
	_, err := os.Stat("/sys/fs/cgroup/freezer")
	if err != nil || os.Geteuid() != 0 {
		t.Skip("needs the Mesos emulator: a real agent mounts secret volumes only as root and with cgroups v1")
	}
	name := fmt.Sprintf("stadion-test-%d-%d", os.Getpid(), o.port)
	t.Cleanup(func() {
		Await(t, StopTimeout, "the cgroups of the agents are removed", func() (bool, string) {
			// The agent creates the cgroup in several hierarchies.
			roots, err := filepath.Glob("/sys/fs/cgroup/*/" + name)
			for _, root := range roots {
				err = errors.Join(err, removeCgroup(root))
			}
			return err == nil, fmt.Sprint(err)
		})
	})
	return name
}

// removeCgroup removes a cgroup with its descendants. It fails while one of them contains a process.
func removeCgroup(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if entry.IsDir() {
			err = errors.Join(err, removeCgroup(filepath.Join(dir, entry.Name())))
		}
	}
	return errors.Join(err, os.Remove(dir))
}

// startAgent starts agent n. By default it uses the POSIX launcher and isolators, which do not need root.
func (m *installedMesos) startAgent(n int) {
	host := fmt.Sprintf("127.0.0.%d", n+1)
	dir := m.agentDir(n)
	args := []string{"--master=127.0.0.1:" + strconv.Itoa(m.port), "--ip=" + host, "--hostname=" + host,
		"--port=" + m.agentPort, "--work_dir=" + dir, "--runtime_dir=" + filepath.Join(dir, "run"),
		"--fetcher_cache_dir=" + filepath.Join(dir, "fetch"), "--launcher_dir=" + os.Getenv(MesosVariable),
		"--no-systemd_enable_support", "--registration_backoff_factor=100ms", "--executor_reregistration_timeout=5secs",
		"--resources=" + m.resources}
	if m.attributes != "" {
		args = append(args, "--attributes="+strings.ReplaceAll(m.attributes, "%d", strconv.Itoa(n)))
	}
	if m.cgroup == "" {
		args = append(args, "--launcher=posix", "--isolation=filesystem/posix,posix/cpu,posix/mem,volume/sandbox_path")
	} else {
		args = append(args, "--launcher=linux", "--cgroups_root="+m.cgroup+"/"+host,
			"--isolation=filesystem/linux,posix/cpu,posix/mem,volume/sandbox_path,volume/secret")
	}
	agent := m.startProgram("mesos-agent", args)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.running[host] = agent
}

// startProgram starts a program of Mesos. The test fails if the program has aborted when the test finishes.
func (m *installedMesos) startProgram(name string, args []string) *Process {
	cmd := exec.Command(filepath.Join(os.Getenv(MesosVariable), name), args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if m.cgroup != "" {
		cmd.SysProcAttr.Unshareflags = syscall.CLONE_NEWNS // keeps the agent's mounts out of the machine's mount table
	}
	p := start(m.t, cmd, nil, append([]string{name}, args...))
	m.t.Cleanup(func() {
		p.Kill()
		if hasAborted(p.code, p.Stderr()) {
			m.t.Errorf("%s (pid %d) aborted with exit code %d", name, p.Pid(), p.code)
		}
	})
	return p
}

// hasAborted reports whether a master or an agent failed, as opposed to being stopped by the test or shut down by the
// master. The log reveals a process that was killed while it was printing its stack trace.
func hasAborted(code int, log string) bool {
	stopped := []int{0, 128 + int(syscall.SIGKILL), 128 + int(syscall.SIGTERM)}
	return !slices.Contains(stopped, code) || strings.Contains(log, "*** Check failure stack trace") ||
		strings.Contains(log, "*** Aborted at")
}

func (m *installedMesos) killAgents() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, agent := range m.running {
		agent.Kill()
	}
}

// registeredHosts returns the hosts of the agents that the master lists.
func (m *installedMesos) registeredHosts() ([]string, error) {
	client := http.Client{Timeout: requestTimeout}
	address := url.URL{Scheme: "http", Host: "127.0.0.1:" + strconv.Itoa(m.port), Path: "/slaves"}
	address.User = m.user
	res, err := client.Get(address.String())
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	var state struct{ Slaves []struct{ Hostname string } }
	err = json.NewDecoder(res.Body).Decode(&state)
	if err != nil {
		return nil, fmt.Errorf("GET /slaves: status %d: %w", res.StatusCode, err)
	}
	var hosts []string
	for _, agent := range state.Slaves {
		hosts = append(hosts, agent.Hostname)
	}
	return hosts, nil
}

func (m *installedMesos) awaitAgents(n int) {
	m.t.Helper()
	Await(m.t, ReadyTimeout, fmt.Sprintf("the Mesos master lists %d agents", n), func() (bool, string) {
		if m.master.HasExited() {
			m.t.Fatal("mesos-master exited")
		}
		hosts, err := m.registeredHosts()
		return err == nil && len(hosts) >= n, fmt.Sprint(hosts, err)
	})
}

// emulatorOnlyHeader marks the response to a fault that a real Mesos cannot reproduce. API.Do skips the test.
const emulatorOnlyHeader = "Needs-Emulator"

// serveFaults serves the part of the emulator's fault injection API that signals can reproduce, until the master is
// killed.
func (m *installedMesos) serveFaults() {
	faults := map[string]func(host string) error{
		"/lose_agent":   func(host string) error { return m.signalAgent(host, syscall.SIGSTOP) },
		"/stop_agent":   func(host string) error { return m.signalAgent(host, syscall.SIGKILL) },
		"/expire_agent": func(host string) error { return m.awaitRegistration(host, false) },
		"/return_agent": func(host string) error {
			return errors.Join(m.signalAgent(host, syscall.SIGCONT), m.awaitRegistration(host, true))
		},
	}
	listener, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(m.faultsPort))
	NoError(m.t, err)
	handler := func(w http.ResponseWriter, r *http.Request) {
		fault := faults[r.URL.Path]
		if fault == nil {
			w.Header().Set(emulatorOnlyHeader, "true")
			w.WriteHeader(http.StatusNotImplemented)
			return
		}
		err := fault(r.URL.Query().Get("host"))
		if err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
		}
	}
	server := &http.Server{Handler: http.HandlerFunc(handler), ReadHeaderTimeout: requestTimeout}
	go func() { _ = server.Serve(listener) }()
	m.master.afterKill = append(m.master.afterKill, func() {
		_ = server.Close()
		_ = listener.Close() // Serve may not have started yet
	})
}

func (m *installedMesos) signalAgent(host string, signal syscall.Signal) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	agent := m.running[host]
	if agent == nil {
		return fmt.Errorf("no agent has the host %q", host)
	}
	return agent.cmd.Process.Signal(signal)
}

// awaitRegistration waits until the master lists the agent on host, or until it no longer does if want is false.
func (m *installedMesos) awaitRegistration(host string, want bool) error {
	deadline := time.Now().Add(requestTimeout)
	for time.Now().Before(deadline) {
		hosts, err := m.registeredHosts()
		if err != nil {
			return err
		}
		if slices.Contains(hosts, host) == want {
			return nil
		}
		time.Sleep(pollInterval)
	}
	return fmt.Errorf("the registration of agent %s did not change within %s", host, requestTimeout)
}

// devOnInstalledMesos starts the parts of stadion dev separately: etcd, a real Mesos, and a server with the defaults
// of stadion dev. It returns the server.
func devOnInstalledMesos(t testing.TB, dir string, ports *Ports, flags []string) *Process {
	t.Helper()
	var mesosFlags, serverFlags []string
	target := &serverFlags
	for _, arg := range flags {
		name, _, _ := strings.Cut(arg, "=")
		switch {
		case strings.HasPrefix(name, "--gateway_") || name == "--kubeconfig":
			t.Skipf("needs the Mesos emulator: %s configures stadion dev itself", name)
		case slices.Contains([]string{"--agents", "--resources", "--attributes", "--agent_hostname", "--simulated"}, name):
			target = &mesosFlags
		case strings.HasPrefix(name, "--"):
			target = &serverFlags
		}
		*target = append(*target, arg)
	}
	data := filepath.Join(dir, "data")
	port := strconv.Itoa(ports.Next(t))
	defaults := []string{"--port", port, "--work_dir", filepath.Join(data, "mesos"), "--resources", ports.Resources()}
	startInstalledMesos(t, append(defaults, mesosFlags...), slices.Contains(flags, "--secrets_dir"))
	etcd := StartEtcd(t, ports, func(c *embed.Config) { c.Dir = filepath.Join(data, "etcd") })
	args := []string{"server", "--master", "127.0.0.1:" + port, "--etcd_endpoints", etcd.Endpoint,
		"--http_address", "127.0.0.1", "--http_port", strconv.Itoa(ports.Next(t)), "--hostname", "127.0.0.1",
		"--etcd_lease_ttl", "60s", "--task_exec", "--mesos_authentication_principal", "stadion",
		"--secrets_in_process_arguments", "--secrets_on_open_mesos", "--secrets_refresh", "2s",
		"--audit_log_file", filepath.Join(data, "audit.log")}
	return Start(t, append(args, serverFlags...)...)
}
