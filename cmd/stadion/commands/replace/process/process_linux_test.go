package process

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/prometheus/procfs"
)

const (
	marathonUser  = 4001
	marathonGroup = 4002
	keyGroup      = 4003
)

// TestMain makes the test binary act as a Marathon if it has Marathon's arguments.
func TestMain(m *testing.M) {
	if _, isMarathon := marathonArguments(os.Args); !isMarathon {
		os.Exit(m.Run())
	}

	if root := os.Getenv("ROOT"); root != "" {
		check(syscall.Mount("/proc", root+"/proc", "", syscall.MS_BIND|syscall.MS_REC, ""))
		check(syscall.Chroot(root))
		check(os.Chdir("/etc"))
	}
	if os.Geteuid() == 0 {
		check(syscall.Setgroups([]int{keyGroup}))
		check(syscall.Setgid(marathonGroup))
		check(syscall.Setuid(marathonUser))
	}

	// Like Java, it accepts IPv4 connections on an IPv6 socket.
	listener := must(net.Listen("tcp", "[::ffff:127.0.0.1]:0"))
	if client := os.Getenv("FORGED_CLIENT"); client != "" {
		dialer := net.Dialer{LocalAddr: must(net.ResolveTCPAddr("tcp", client))}
		defer must(dialer.Dial("tcp", listener.Addr().String())).Close()
		defer must(listener.Accept()).Close()
	}
	fmt.Println(listener.Addr())
	go func() {
		for {
			conn := must(listener.Accept())
			go func() { _, _ = io.Copy(io.Discard, conn) }()
		}
	}()
	_, _ = io.Copy(io.Discard, os.Stdin)
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// startMarathon starts a stand-in, in its own root directory unless root is empty. It returns the process ID and the address.
func startMarathon(t *testing.T, root, args string) (int, string) {
	command := exec.Command(os.Args[0], strings.Fields(args)...)
	command.Env = []string{"ROOT=" + root, "MARATHON_MESOS_ROLE=web"}
	command.Stderr = os.Stderr
	if root != "" {
		command.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	}
	return start(t, command)
}

// startContainer starts a stand-in with its own network, in which it has accepted a connection from an address of its choice.
func startContainer(t *testing.T, client netip.AddrPort) int {
	script := `ip link set lo up && ip address add ` + client.Addr().String() + ` dev lo && exec "$@"`
	command := exec.Command("sh", "-c", script, "sh", os.Args[0], mainClass, "--master", "m")
	command.Env = []string{"PATH=" + os.Getenv("PATH"), "FORGED_CLIENT=" + client.String()}
	command.Stderr = os.Stderr
	command.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}

	pid, _ := start(t, command)
	return pid
}

// start runs a stand-in until the end of the test. It returns the process ID and the address.
func start(t *testing.T, command *exec.Cmd) (int, string) {
	input, output := must(command.StdinPipe()), must(command.StdoutPipe())
	check(command.Start())
	t.Cleanup(func() {
		_ = input.Close()
		_ = command.Wait()
	})
	return command.Process.Pid, strings.TrimSpace(must(bufio.NewReader(output).ReadString('\n')))
}

func TestFindAcceptsOnlyTheProcessAtTheAddress(t *testing.T) {
	other := must(net.Listen("tcp", "127.0.0.1:0"))
	defer other.Close()
	go func() {
		if conn, err := other.Accept(); err == nil {
			_, _ = io.Copy(io.Discard, conn)
		}
	}()
	_, port, _ := net.SplitHostPort(other.Addr().String())

	startMarathon(t, "", mainClass+" --master impostor --hostname 127.0.0.1 --http_port "+port)
	_, proxy := startMarathon(t, "", "-jar marathon-proxy.jar")
	pid, address := startMarathon(t, "", "-Xmx1g -jar /opt/marathon-assembly-1.4.13.jar --master real")

	for _, wrong := range []string{other.Addr().String(), proxy} {
		// Other tests may run Marathons that this user cannot inspect, which changes the error.
		if m, err := FindAt(t.Context(), wrong); err == nil {
			t.Errorf("found the %s at %s, where no Marathon listens", m, wrong)
		}
	}

	m, err := FindAt(t.Context(), proxy, address)
	if err != nil {
		t.Fatal(err)
	}
	if m.PID != pid || m.Flags["master"] != "real" || m.Flags["mesos_role"] != "web" || m.HTTPAddress() != ":8080" {
		t.Errorf("found the %s with %v, want process %d with its arguments and variables", m, m.Flags, pid)
	}
}

// A Docker task can forge packets inside its own network, and so hold a connection that seems to come from this machine.
func TestContainerCannotClaimAConnection(t *testing.T) {
	if _, err := exec.LookPath("ip"); err != nil || os.Geteuid() != 0 {
		t.Skip("requires root and iproute2")
	}
	find := func(client, server netip.AddrPort) (*Marathon, error) {
		return findHolder(client, server, must(listCandidates()))
	}

	// The loopback address stands for an address of this machine at which Docker publishes a port.
	client, published := netip.MustParseAddrPort("192.0.2.1:40000"), netip.MustParseAddrPort("127.0.0.1:8080")
	pid := startContainer(t, client)
	if m, err := find(client, published); err != nil || m.PID != pid || !m.HasOwnNetwork {
		t.Fatalf("found %v at the published port, with the error %v", m, err)
	}

	if m, err := find(client, netip.MustParseAddrPort("198.51.100.1:8080")); err == nil {
		t.Errorf("found the %s at the address of another machine", m)
	}

	// A load balancer on this machine has received the connection.
	balancer := must(net.Listen("tcp", "127.0.0.1:0"))
	defer balancer.Close()
	conn := must(net.Dial("tcp", balancer.Addr().String()))
	defer conn.Close()
	if canReachContainer(endpoint(conn.LocalAddr()), endpoint(conn.RemoteAddr())) {
		t.Error("a container can claim a connection that a program of this machine has received")
	}

	startContainer(t, client)
	if m, err := find(client, published); err == nil {
		t.Errorf("found the %s, although another process claims the connection too", m)
	}
}

func TestListServersOmitsProcessesWithoutAPort(t *testing.T) {
	server, _ := startMarathon(t, "", mainClass)
	logger, _ := start(t, exec.Command("sh", "-c", "echo; read line"))

	got := listServers(procfs.Procs{must(procfs.NewProc(logger)), must(procfs.NewProc(server))})
	if len(got) != 1 || !strings.HasSuffix(got[0], fmt.Sprintf("(process %d)", server)) {
		t.Errorf("got %q, want only the process %d", got, server)
	}
}

func TestReadFileHasOnlyMarathonsPermissions(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("requires root")
	}

	root, outside := t.TempDir(), filepath.Join(t.TempDir(), "outside")
	check(os.Chmod(root, 0o755))
	check(os.Chmod(filepath.Dir(root), 0o755))
	check(os.WriteFile(outside, []byte("outside"), 0o644))
	for _, dir := range []string{"etc", "proc", "closed", "unlisted"} {
		check(os.Mkdir(root+"/"+dir, 0o755))
	}
	for name, f := range map[string]struct {
		uid, gid int
		mode     os.FileMode
	}{
		"/etc/own": {marathonUser, 0, 0o400}, "/etc/group": {0, keyGroup, 0o440}, "/etc/root": {0, 0, 0o440},
		"/closed/public": {0, 0, 0o444}, "/unlisted/public": {0, 0, 0o444},
	} {
		check(os.WriteFile(root+name, []byte(name), f.mode))
		check(os.Chown(root+name, f.uid, f.gid))
	}
	check(os.Chmod(root+"/closed", 0o700))
	check(os.Chmod(root+"/unlisted", 0o711))
	check(os.WriteFile(root+"/etc/large", make([]byte, maxFileBytes+1), 0o444))
	check(syscall.Mkfifo(root+"/etc/pipe", 0o444))
	for name, target := range map[string]string{"to-own": "/etc/own", "to-root": "root", "to-outside": outside} {
		check(os.Symlink(target, root+"/etc/"+name))
	}

	_, address := startMarathon(t, root, mainClass+" --master m")
	m := must(FindAt(t.Context(), address))

	for name, want := range map[string]string{"/etc/own": "/etc/own", "own": "/etc/own", "../../etc/to-own": "/etc/own",
		"/etc/group": "/etc/group", "/unlisted/public": "/unlisted/public"} {
		if got, err := m.ReadFile(name); string(got) != want {
			t.Errorf("ReadFile(%s) = %q, %v; want %q", name, got, err, want)
		}
	}
	for _, name := range []string{"/etc/root", "/etc/to-root", "/closed/public", outside, "/etc/to-outside", "../.." + outside,
		"/proc/self/root" + outside, "/proc/self/cmdline", "/etc/pipe", "/etc/large", "/etc", "/"} {
		if got, err := m.ReadFile(name); err == nil {
			t.Errorf("ReadFile(%s) = %.20q, want an error", name, got)
		}
	}

	if _, err := os.ReadFile(root + "/etc/root"); err != nil {
		t.Errorf("the caller has lost its own permissions: %v", err)
	}
}

func TestSupervisorOf(t *testing.T) {
	id := strings.Repeat("0a", 32)
	for path, want := range map[string][2]string{
		"/system.slice/dcos-marathon.service":                                     {"dcos-marathon.service", ""},
		"/system.slice/system-marathon.slice/marathon@a.service":                  {"marathon@a.service", ""},
		"/system.slice/docker-" + id + ".scope":                                   {"", id},
		"/docker/" + id:                                                           {"", id},
		"/user.slice/user-1000.slice/session-3.scope":                             {},
		"/user.slice/user-1000.slice/user@1000.service/system.slice/sshd.service": {},
	} {
		unit, container := supervisorOf([]procfs.Cgroup{{Path: path}})
		if got := [2]string{unit, container}; got != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}

// The files in testdata come from Java's keytool. Each has a key whose certificate a CA has signed, and an unrelated certificate.
func TestDecodeKeystore(t *testing.T) {
	for _, name := range []string{"marathon.jks", "marathon.p12", "java8.p12"} {
		contents := must(os.ReadFile("testdata/" + name))
		store, err := decodeKeystore(contents, "changeit")
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}

		pair := must(tls.X509KeyPair(store.Certificate, store.Key))
		if pair.Leaf.Subject.CommonName != "marathon" || len(pair.Certificate) != 2 {
			t.Errorf("%s: the chain has %d certificates and begins with %s", name, len(pair.Certificate), pair.Leaf.Subject)
		}
		if n := bytes.Count(store.Trusted, []byte("BEGIN")); n != 3 {
			t.Errorf("%s: got %d trusted certificates, want 3", name, n)
		}

		_, wrongPassword := decodeKeystore(contents, "incorrect")
		_, truncated := decodeKeystore(contents[:len(contents)/2], "changeit")
		if wrongPassword == nil || truncated == nil || strings.Contains(errors.Join(wrongPassword, truncated).Error(), "changeit") {
			t.Errorf("%s: got %v for a wrong password and %v for half of the file", name, wrongPassword, truncated)
		}
	}
}
