package harness

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
)

const (
	zooKeeperJars           = "/usr/share/java/*.jar"
	zooKeeperSessionTimeout = time.Minute      // long enough that a busy machine does not lose ephemeral nodes
	zooKeeperAttemptTimeout = 10 * time.Second // for one connection to a server that may still be starting
	zooKeeperStartTimeout   = 3 * time.Minute
)

// StartZooKeeper runs Debian's ZooKeeper on loopback until the test ends, and returns its host:port. It skips the test
// if the package is not installed.
func StartZooKeeper(t *testing.T) string {
	t.Helper()
	isInstalled := func() bool { _, err := os.Stat("/usr/share/java/zookeeper.jar"); return err == nil }
	if why := CheckInstalled(t, "ZooKeeper", isInstalled); why != "" {
		t.Skip(why)
	}
	dir, port := t.TempDir(), NewPorts(t).Next(t)
	config := filepath.Join(dir, "zoo.cfg")
	NoError(t, os.WriteFile(config, fmt.Appendf(nil, "tickTime=3000\ndataDir=%s\nclientPort=%d\n"+
		"clientPortAddress=127.0.0.1\nadmin.enableServer=false\nforceSync=no\n", dir, port), 0o644))
	jars, err := filepath.Glob(zooKeeperJars)
	if err != nil || len(jars) == 0 {
		t.Fatalf("no jars in %s: %v", zooKeeperJars, err)
	}
	cmd := exec.Command("java", "-Xmx128m", "-cp", strings.Join(jars, ":"),
		"org.apache.zookeeper.server.quorum.QuorumPeerMain", config)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	log, err := os.Create(filepath.Join(dir, "log"))
	NoError(t, err)
	cmd.Stdout, cmd.Stderr = log, log
	NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			b, _ := os.ReadFile(log.Name())
			t.Logf("zookeeper:\n%s", b[max(0, len(b)-2000):])
		}
	})
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
}

// ConnectZooKeeper opens a session that lasts until the test ends. A server that is still starting may accept a
// connection and never respond, so each attempt uses a new connection.
func ConnectZooKeeper(t testing.TB, address string) *zk.Conn {
	t.Helper()
	for deadline := time.Now().Add(zooKeeperStartTimeout); time.Now().Before(deadline); {
		c, events, err := zk.Connect([]string{address}, zooKeeperSessionTimeout, zk.WithLogger(discardLogger{}))
		NoError(t, err)
		if awaitSession(events) {
			t.Cleanup(c.Close)
			return c
		}
		c.Close()
	}
	t.Fatal("ZooKeeper does not respond")
	return nil
}

// awaitSession reports whether the session begins within one attempt.
func awaitSession(events <-chan zk.Event) bool {
	for timeout := time.After(zooKeeperAttemptTimeout); ; {
		select {
		case e := <-events:
			if e.State == zk.StateHasSession {
				return true
			}
		case <-timeout:
			return false
		}
	}
}

type discardLogger struct{}

func (discardLogger) Printf(string, ...any) {}
