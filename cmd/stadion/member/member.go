package member

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/backups/backupkey"
	"stadion/cmd/stadion/installation"
	"stadion/core/ctxtime"
	"stadion/leader/election"
)

const (
	// Command is the hidden subcommand that runs the sidecar.
	Command = "member"
	// Root is the directory at which the chart mounts the pod's volume.
	Root = backupkey.PodRoot
)

// The files that a pod has in addition to those of a machine.
const (
	volumeIDFile = installation.PrivateDir + "/volume-id"
	// discardedDir holds the last data that was set aside. Like the data from before a recovery, it is kept for diagnosis.
	discardedDir = installation.EtcdDir + ".discarded"
)

const (
	retryInterval  = time.Second
	requestTimeout = 5 * time.Second
)

// Config holds the settings of a pod.
type Config struct {
	Layout installation.Layout
	Host   string   // the DNS name of this pod
	Peers  []string // the DNS names of all pods; may include Host
	// ServiceNames lists the DNS names of the API's Service.
	ServiceNames []string
	// Settings holds the variables of the server that affect the certificate and the keys in etcd.
	Settings installation.Environment
	// UsersDir holds the operator's files "users" and "permissions". Both are optional.
	UsersDir string
	// ProbeAddress is where the kubelet's probes are served. The port opens once the server's files exist, and responds with 200
	// while the member is a voter in a cluster with a quorum.
	ProbeAddress string
	// APICAFile is the CA of the operator's own certificate for the API, or "".
	APICAFile string
	Secret    Secret
	Log       *zap.Logger
}

// member is the state of the sidecar.
type member struct {
	Config
	volumeID   string
	recoveries chan recovery
	local      atomic.Pointer[installation.Cluster] // connected only to this pod's etcd; nil while that is stopped
	failures   sync.Map                             // the last logged error by its message
	problems   problemFile
}

// Run runs the sidecar until ctx is canceled. It retries after all errors of etcd and of the API server, and returns an error only
// if it cannot use its volume or its ports.
func Run(ctx context.Context, c Config) error {
	c.Peers = slices.DeleteFunc(slices.Clone(c.Peers), func(host string) bool { return host == c.Host })
	m := &member{Config: c, recoveries: make(chan recovery)}
	if err := m.prepareVolume(); err != nil {
		return fmt.Errorf("prepare the volume: %w", err)
	}

	for m.report("cannot prepare the credentials; retrying", m.prepareCredentials(ctx)) != nil {
		if !ctxtime.Sleep(ctx, retryInterval) {
			return nil
		}
	}

	stopRecoveries, err := serveHTTP("unix", recoverySocket(m.Host), m.handleRecovery)
	if err != nil {
		return err
	}
	defer stopRecoveries()

	stopProbes, err := serveHTTP("tcp", m.ProbeAddress, m.handleProbe)
	if err != nil {
		return err
	}
	defer stopProbes()

	for ctx.Err() == nil {
		m.runUntilRecovery(ctx)
	}
	return nil
}

// prepareVolume writes the files that do not depend on the credentials.
func (m *member) prepareVolume() error {
	l := m.Layout
	for _, dir := range []string{installation.SharedDir, installation.BackupDir, installation.PrivateDir} {
		if err := os.MkdirAll(l.Path(dir), 0o700); err != nil {
			return err
		}
	}

	files := map[string]string{
		installation.PeersFile:        strings.Join(m.Peers, "\n"),
		installation.ServiceNamesFile: strings.Join(m.ServiceNames, "\n"),
		installation.MachineEnvFile:   m.Settings.Encode(),
	}
	if !l.Has(volumeIDFile) {
		files[volumeIDFile] = rand.Text()
	}
	for name, contents := range files {
		if err := l.Write(name, []byte(contents), installation.ForServer); err != nil {
			return err
		}
	}

	id, err := l.Read(volumeIDFile)
	if err != nil {
		return err
	}
	m.volumeID = string(id)

	if l.HasEtcdData() {
		return nil
	}
	return m.forgetCluster()
}

// forgetCluster makes the server wait until this pod's own member is a voter.
func (m *member) forgetCluster() error {
	return m.Layout.SaveDirectory(m.machine(), m.machine().Directory())
}

func (m *member) machine() installation.Machine {
	return installation.Machine{Host: m.Host, IsServer: true}
}

// runUntilRecovery keeps the etcd member running until ctx is canceled or a recovery is requested. It performs that recovery.
func (m *member) runUntilRecovery(ctx context.Context) {
	etcdCtx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for etcdCtx.Err() == nil {
			if err := m.runEtcd(etcdCtx); etcdCtx.Err() == nil {
				_ = m.report("the etcd member is not running; retrying", err)
			}
			ctxtime.Sleep(etcdCtx, retryInterval)
		}
	})

	var r recovery
	select {
	case r = <-m.recoveries:
	case <-ctx.Done():
	}
	stop()
	running.Wait()

	if r.archive != nil {
		r.result <- m.rebuild(ctx, r.archive)
	}
}

// runEtcd applies the rules of membership once, and runs the etcd member until it stops.
func (m *member) runEtcd(ctx context.Context) error {
	var existing []installation.Member
	if m.Layout.HasEtcdData() {
		if errors.Is(m.Layout.CheckMembership(ctx, m.Host), installation.ErrNotMember) {
			return m.discardData()
		}
	} else {
		var err error
		existing, err = m.foundOrJoin(ctx)
		if err != nil {
			return err
		}
	}

	local, err := m.connect(m.Host)
	if err != nil {
		return err
	}
	defer local.Close()
	m.local.Store(local)
	defer m.local.Store(nil)

	ctx, stop := context.WithCancel(ctx)
	waitForTasks := m.startTasks(ctx, local)
	err = installation.ServeEtcd(ctx, m.Layout, m.machine(), existing)
	stop()
	waitForTasks()

	if errors.Is(err, installation.ErrNotMember) {
		return m.discardData()
	}
	return err
}

// foundOrJoin returns the members of the cluster to which it has added an empty volume, or none if the volume is to create the
// cluster.
func (m *member) foundOrJoin(ctx context.Context) ([]installation.Member, error) {
	// The operator may have replaced the Secret while this pod was waiting.
	founder, err := m.adoptSecret(ctx)
	if err != nil {
		return nil, err
	}

	hasBeenMember := m.Layout.Has(installation.MachineFile)
	if founder == m.volumeID && !hasBeenMember {
		m.Log.Info("creating the etcd cluster")
		return nil, nil
	}

	cluster, err := m.findQuorum(ctx)
	if err != nil {
		return nil, err
	}
	defer cluster.Close()
	return m.addLearner(ctx, cluster)
}

var errNoQuorum = errors.New(`this volume is empty and waits for a quorum of the other pods; if their volumes are lost, run ` +
	`"stadion recover" in a pod as described in the manual's page "Install Stadion in Kubernetes"`)

// findQuorum returns a connection to another pod whose member has a quorum.
func (m *member) findQuorum(ctx context.Context) (*installation.Cluster, error) {
	for _, host := range runningMembers(ctx, m.Peers) {
		cluster, err := m.connect(host)
		if err != nil {
			return nil, err
		}
		if checkVoter(ctx, cluster) == nil {
			return cluster, nil
		}
		cluster.Close()
	}
	return nil, errNoQuorum
}

// addLearner replaces the member of this pod with a learner, and returns all members.
func (m *member) addLearner(ctx context.Context, cluster *installation.Cluster) ([]installation.Member, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*requestTimeout)
	defer cancel()

	// A member that has forgotten its votes must not return under its old ID.
	previous, err := cluster.Member(ctx, m.Host)
	if err != nil {
		return nil, err
	}
	if previous != nil {
		if _, err := cluster.Etcd.MemberRemove(ctx, previous.ID); err != nil {
			return nil, fmt.Errorf("remove the previous member of this pod: %w", err)
		}
	}

	// A start that has failed leaves a database without a log.
	if err := os.RemoveAll(m.Layout.Path(installation.EtcdDir)); err != nil {
		return nil, err
	}
	if _, err := cluster.Etcd.MemberAddAsLearner(ctx, []string{m.machine().Endpoint().PeerURL()}); err != nil {
		return nil, fmt.Errorf("add this pod as a learner: %w", err)
	}

	m.Log.Info("joining the etcd cluster")
	return cluster.Members(ctx)
}

// discardData moves the data of a member that no longer belongs to the cluster to discardedDir.
func (m *member) discardData() error {
	m.Log.Warn("the cluster has replaced this member or has been recovered without it; setting its data aside",
		zap.String("directory", m.Layout.Path(discardedDir)))

	if err := errors.Join(m.recordMembership(), m.removeOldData()); err != nil {
		return err
	}
	if err := os.Rename(m.Layout.Path(installation.EtcdDir), m.Layout.Path(discardedDir)); err != nil {
		return err
	}
	return m.forgetCluster()
}

// recordMembership keeps this volume from ever creating an empty cluster.
func (m *member) recordMembership() error { return m.Layout.SaveMachine(m.machine()) }

// removeOldData deletes the copies from earlier recoveries, so that the volume holds at most one. The image has no shell with which
// an operator could delete them.
func (m *member) removeOldData() error {
	copies, err := filepath.Glob(m.Layout.Path(installation.EtcdDir + ".*"))
	for _, dir := range copies {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	return err
}

// connect returns a client of the member on one host. It does not wait for that member.
func (m *member) connect(host string) (*installation.Cluster, error) {
	config, err := m.Layout.ClientTLS()
	if err != nil {
		return nil, err
	}
	client, err := election.NewClient([]string{installation.Endpoint{Host: host}.ClientURL()}, config)
	if err != nil {
		return nil, err
	}
	return &installation.Cluster{Etcd: client, Layout: m.Layout}, nil
}

// checkVoter performs a linearizable read, which fails on a learner and without a quorum.
func checkVoter(ctx context.Context, c *installation.Cluster) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout/2)
	defer cancel()

	if _, err := c.Etcd.Get(ctx, "/"); err != nil {
		return fmt.Errorf("this member has no quorum or has not finished joining: %w", err)
	}
	return nil
}

// runningMembers returns the hosts that accept connections from other members. A member with data does that even without a quorum.
func runningMembers(ctx context.Context, hosts []string) (running []string) {
	dialer := net.Dialer{Timeout: requestTimeout / 2}
	for _, host := range hosts {
		conn, err := dialer.DialContext(ctx, "tcp", installation.Endpoint{Host: host}.PeerAddress())
		if err == nil {
			_ = conn.Close()
			running = append(running, host)
		}
	}
	return running
}

// handleProbe responds to the readiness probe. Drains and upgrades therefore wait until this pod counts toward the quorum.
func (m *member) handleProbe(w http.ResponseWriter, r *http.Request) {
	local := m.local.Load()
	if local == nil || checkVoter(r.Context(), local) != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}

// serveHTTP serves requests until the returned function is called.
func serveHTTP(network, address string, handler http.HandlerFunc) (stop func(), err error) {
	listener, err := net.Listen(network, address)
	if err != nil {
		return nil, err
	}

	server := &http.Server{Handler: handler, ReadHeaderTimeout: requestTimeout, IdleTimeout: requestTimeout}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) }) // It returns an error after Close.
	return func() {
		_ = server.Close()
		serving.Wait()
	}, nil
}

// report logs an error unless it has just been logged with the same message. It returns the error.
func (m *member) report(message string, err error) error {
	if err == nil {
		m.failures.Delete(message)
		return nil
	}

	if previous, _ := m.failures.Swap(message, err.Error()); previous != err.Error() {
		m.Log.Warn(message, zap.Error(err))
	}
	return err
}
