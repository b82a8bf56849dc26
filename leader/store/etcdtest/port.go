package etcdtest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// The test ports are below the kernel's ephemeral port range and below the ports that compat-tests uses.
const firstPort, portCount = 11000, 1000

// FreePort returns a loopback port that stays reserved until the test ends, even while nothing listens on the port. The
// reservation is a file lock, so the test processes of other packages respect it too.
func FreePort(t testing.TB) int {
	t.Helper()
	for range portCount {
		// Pick a random port, because clients of an earlier test may still be connecting to a recently released one.
		port := firstPort + rand.IntN(portCount)

		// Each user has separate files, because those that root has left behind cannot be opened.
		lockFile := filepath.Join(os.TempDir(), fmt.Sprintf("stadion-port-%d-%d.lock", os.Geteuid(), port))
		f, err := os.OpenFile(lockFile, os.O_CREATE|os.O_RDWR, 0o600)
		if err != nil {
			t.Fatalf("open port lock file: %v", err)
		}

		isLocked := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil
		if isLocked && isPortUnused(port) {
			t.Cleanup(func() { _ = f.Close() })
			return port
		}
		_ = f.Close()
	}
	t.Fatal("no port is free")
	return 0
}

// isPortUnused reports whether nothing listens on the port. It dials the port, because opening a listener is unsafe. A
// child process that is forked at that moment would inherit the listening socket, and would keep the port in use until
// it calls exec.
func isPortUnused(port int) bool {
	c, err := net.DialTimeout("tcp", fmt.Sprintf("127.0.0.1:%d", port), time.Second)
	if err == nil {
		_ = c.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}
