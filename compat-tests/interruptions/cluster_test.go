package interruptions

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	administrator = "admin:s3cret"
	// commandTimeout limits one command. It is reached only if the command hangs.
	commandTimeout = 3 * time.Minute
)

// cluster has one server, which can be restarted with a failpoint or with another binary. Many trials share it.
type cluster struct {
	*harness.Cluster
	t        *testing.T
	node     *harness.Node
	api      *harness.API // acts as the administrator
	master   *harness.API
	auditLog string
	groups   atomic.Int32 // the number of groups that were handed out
}

// startCluster starts a cluster whose server runs the given binary.
func startCluster(t *testing.T, binary string, mesosFlags ...string) *cluster {
	t.Helper()
	c := &cluster{t: t, auditLog: filepath.Join(t.TempDir(), "audit.log")}
	c.Cluster = harness.StartCluster(t, harness.ClusterOptions{
		Binary:     binary,
		MesosFlags: slices.Concat([]string{"--allocation_interval", "100ms", "--resources", "cpus:64;mem:65536;disk:10000"}, mesosFlags),
		ServerFlags: []string{
			"--http_credentials", administrator, "--audit_log_file", c.auditLog, "--usage_interval", "0",
			"--mesos_role", "shop", "--mesos_authentication_principal", "stadion",
			// The lease must not expire on a busy machine. A restarted server takes its own lease over at once.
			"--etcd_lease_ttl", "60s",
			// With this limit, even a small release needs several transactions.
			"--test_settings", "etcd_max_txn_ops=24",
		},
	})

	c.node = c.Nodes[0]
	c.node.Process().Ready()
	c.api = harness.NewAPI(t, c.administratorURL())
	c.master = harness.NewAPI(t, "http://"+c.Master)
	return c
}

func (c *cluster) administratorURL() string {
	return strings.Replace(c.node.URL, "//", "//"+administrator+"@", 1)
}

// newGroup returns an unused name. No name is a prefix of another.
func (c *cluster) newGroup() string { return fmt.Sprintf("shop%03d", c.groups.Add(1)) }

// replaceServer stops the server if it still runs, and starts the given binary.
func (c *cluster) replaceServer(t *testing.T, binary string) {
	t.Helper()
	c.node.Process().Stop()
	_, err := c.node.StartBinary(binary).AwaitReady(harness.ReadyTimeout)
	harness.NoError(t, err)
}

// armServer restarts the server with a failpoint. If the server reaches the failpoint before it is ready, it is restarted without.
func (c *cluster) armServer(t *testing.T, failpoint string, count int) {
	t.Helper()
	c.node.Process().Kill()
	server := c.node.Start(fmt.Sprintf("STADION_FAILPOINT=%s:%d", failpoint, count))
	if _, err := server.AwaitReady(harness.ReadyTimeout); err != nil {
		c.replaceServer(t, harness.Binary(t))
	}
}

// progress counts the writes to etcd. A batch takes one transaction, or several if it is large.
type progress struct{ batches, transactions int }

func (c *cluster) readProgress(t *testing.T) progress {
	t.Helper()
	response, err := c.Etcd.Client.Get(t.Context(), "/marathon/v1/seq")
	harness.NoError(t, err)
	if len(response.Kvs) == 0 {
		t.Fatal("etcd does not have the number of the last batch")
	}

	// Each batch writes that key once.
	return progress{batches: int(response.Kvs[0].Version), transactions: int(response.Header.Revision)}
}

// command is a run of the command line. Its fields code and output are valid once exited is closed.
type command struct {
	*exec.Cmd
	exited chan struct{}
	code   int // 128 plus the signal if it was killed
	output bytes.Buffer
}

// startCommand starts the command line with only the given environment variables.
func startCommand(t *testing.T, binary string, env []string, args ...string) *command {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), commandTimeout)
	c := &command{Cmd: exec.CommandContext(ctx, binary, args...), exited: make(chan struct{})}
	c.Env = append(env, "HOME="+t.TempDir())
	c.Stdout, c.Stderr = &c.output, &c.output
	t.Cleanup(cancel)
	harness.NoError(t, c.Start())

	go func() {
		defer close(c.exited)
		exit, hasFailed := errors.AsType[*exec.ExitError](c.Wait())
		if !hasFailed {
			return
		}

		c.code = exit.ExitCode()
		if status := exit.Sys().(syscall.WaitStatus); status.Signaled() {
			c.code = 128 + int(status.Signal())
		}
	}()
	return c
}

func (c *command) String() string {
	return fmt.Sprintf("$ stadion %s\n%sexit code %d", strings.Join(c.Args[1:], " "), &c.output, c.code)
}

// run runs a command as the administrator, and returns when it has exited.
func (c *cluster) run(t *testing.T, binary string, args ...string) *command {
	t.Helper()
	cmd := startCommand(t, binary, []string{"STADION_URL=" + c.administratorURL()}, args...)
	<-cmd.exited
	return cmd
}

// mustRun is like run, but fails the test unless the command succeeds.
func (c *cluster) mustRun(t *testing.T, binary string, args ...string) *command {
	t.Helper()
	cmd := c.run(t, binary, args...)
	if cmd.code != 0 {
		t.Fatal(cmd)
	}
	return cmd
}

// deployCommit deploys a directory, prunes the group and waits for the release.
func (c *cluster) deployCommit(t *testing.T, binary, group string, files revisions) {
	t.Helper()
	c.mustRun(t, binary, "deploy", writeFiles(t, group, files), "--prune", "/"+group, "--yes", "--steady", healthyTime.String())
}
