package member

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/setup"
	"stadion/leader/election"
	"stadion/leader/store"
)

const (
	prefix  = "/marathon"
	dataKey = prefix + "/v1/test"
)

// memorySecret is a Secret with the semantics of the API server.
type memorySecret struct {
	mu   sync.Mutex
	data map[string][]byte
	err  error // returned by Read
}

func (s *memorySecret) Read(context.Context) (map[string][]byte, bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.data), s.data != nil, s.err
}

func (s *memorySecret) Create(_ context.Context, data map[string][]byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.data == nil {
		s.data = data
	}
	return nil
}

func (s *memorySecret) set(data map[string][]byte, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.data, s.err = data, err
}

// pod runs the sidecar with a real etcd member on its own loopback address.
type pod struct {
	*member
	t    *testing.T
	logs *observer.ObservedLogs
	stop func()
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func await(t *testing.T, description string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out before %s", description)
		}
	}
}

// newPods returns stopped pods with empty volumes.
func newPods(t *testing.T, count int) ([]*pod, *memorySecret) {
	t.Parallel()
	network := fmt.Sprintf("127.%d.%d.", 1+rand.N(250), rand.N(250))
	var hosts []string
	for n := range count {
		hosts = append(hosts, fmt.Sprint(network, n+1))
	}

	secret := &memorySecret{}
	var pods []*pod
	for _, host := range hosts {
		c := Config{Host: host, Peers: hosts, ServiceNames: []string{"stadion.test"}, ProbeAddress: host + ":18081", Secret: secret,
			UsersDir: t.TempDir(), Layout: installation.Layout{Root: t.TempDir()}}
		pods = append(pods, &pod{member: &member{Config: c}, t: t, stop: func() {}})
	}
	return pods, secret
}

// startCluster returns three pods that are ready and hold a value in dataKey.
func startCluster(t *testing.T) ([]*pod, *memorySecret) {
	pods, secret := newPods(t, 3)
	for _, p := range pods {
		p.start()
	}
	awaitCluster(t, pods)

	pods[0].withEtcd(func(c *installation.Cluster) {
		_, err := c.Etcd.Put(t.Context(), dataKey, "kept")
		check(t, err)
	})
	for _, p := range pods {
		p.checkData()
	}
	return pods, secret
}

func (p *pod) start() {
	c := p.Config
	core, logs := observer.New(zap.InfoLevel)
	c.Log, p.logs = zap.New(core), logs

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- Run(ctx, c) }()

	p.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil || p.t.Failed() {
			p.t.Errorf("Run() on %s = %v, with the log %v", c.Host, err, logs.All())
		}
		await(p.t, "the port is released", func() bool { return len(runningMembers(context.Background(), []string{c.Host})) == 0 })
	})
	p.t.Cleanup(p.stop)
}

// loseVolume stops the pod and gives it an empty volume. It returns the previous volume.
func (p *pod) loseVolume() installation.Layout {
	p.stop()
	previous := p.Layout
	p.Layout = installation.Layout{Root: p.t.TempDir()}
	return previous
}

func (p *pod) isReady() bool {
	response, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get("http://" + p.ProbeAddress)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}

func (p *pod) awaitLog(text string) {
	p.t.Helper()
	await(p.t, p.Host+" logs "+text, func() bool {
		for _, entry := range p.logs.All() {
			if strings.Contains(fmt.Sprint(entry.Message, entry.ContextMap()), text) {
				return true
			}
		}
		return false
	})
}

func (p *pod) withEtcd(use func(*installation.Cluster)) {
	p.t.Helper()
	c, err := p.connect(p.Host)
	check(p.t, err)
	defer c.Close()
	use(c)
}

func (p *pod) checkData() {
	p.t.Helper()
	p.withEtcd(func(c *installation.Cluster) {
		response, err := c.Etcd.Get(p.t.Context(), dataKey)
		check(p.t, err)
		if len(response.Kvs) != 1 {
			p.t.Errorf("%s has lost the key %s", p.Host, dataKey)
		}
	})
}

// takeControl records that the pod's cluster controls an engine, as its leader would.
func (p *pod) takeControl() {
	p.t.Helper()
	p.withEtcd(func(c *installation.Cluster) {
		ctx := p.t.Context()
		lease, err := election.New(c.Etcd, election.Options{Prefix: prefix}).Campaign(ctx, "server")
		check(p.t, err)

		s := store.New(c.Etcd, store.Fence{Key: lease.Key, Rev: lease.Rev}, store.Options{Prefix: prefix})
		record, err := s.Generation(ctx)
		check(p.t, err)
		record.Generation++
		record.IsRecovering = false
		check(p.t, errors.Join(s.PutGeneration(ctx, record), lease.Resign(ctx)))
	})
}

func (p *pod) recover(backup string) error {
	archive, err := SelectData(p.t.Context(), p.Layout, p.Host, backup, io.Discard)
	if err != nil {
		return err
	}
	return Recover(p.t.Context(), p.Host, archive)
}

// awaitCluster waits until the pods are ready, and their servers know exactly these pods as the voters of one cluster.
func awaitCluster(t *testing.T, pods []*pod) {
	t.Helper()
	await(t, "the pods form one cluster", func() bool {
		first, _ := pods[0].Layout.Read(installation.EndpointsFile)
		for _, p := range pods {
			contents, _ := p.Layout.Read(installation.EndpointsFile)
			endpoints, id := election.ParseEndpoints(contents)
			if len(endpoints) != len(pods) || id == "" || string(contents) != string(first) || !p.isReady() {
				return false
			}
		}
		return true
	})
}

func founderOf(pods []*pod, secret *memorySecret) *pod {
	data, _, _ := secret.Read(context.Background())
	for _, p := range pods {
		if id, _ := p.Layout.Read(volumeIDFile); string(id) == string(data[founderKey]) {
			return p
		}
	}
	return nil
}

// checkKeyRotation gives one pod more keys than etcd knows of, as after a recovery from an older backup. All pods must derive them.
func checkKeyRotation(t *testing.T, pods []*pod) {
	backupKey, err := pods[0].Layout.Read(installation.BackupKeyFile)
	check(t, err)
	want, err := installation.DeriveSecretsKey(backupKey, 2)
	check(t, err)
	check(t, pods[0].Layout.Write(installation.SecretsKeyFile, want, installation.ForServer))
	check(t, pods[0].Layout.WriteSecretsKey()) // Each start of a pod does this.

	for _, p := range pods {
		await(t, p.Host+" has all keys", func() bool {
			got, _ := p.Layout.Read(installation.SecretsKeyFile)
			return string(got) == string(want)
		})
	}
}

func TestPodsShareTheirCredentials(t *testing.T) {
	pods, _ := startCluster(t)
	for _, name := range []string{installation.CAFile, installation.UsersFile, installation.SecretsKeyFile} {
		first, err := pods[0].Layout.Read(name)
		check(t, err)
		for _, p := range pods[1:] {
			if other, _ := p.Layout.Read(name); string(other) != string(first) {
				t.Errorf("%s differs between %s and %s", name, pods[0].Host, p.Host)
			}
		}
	}

	checkKeyRotation(t, pods)

	file := pods[1].Layout.Path(installation.CertificateFile)
	pair, err := tls.LoadX509KeyPair(file, file)
	check(t, err)
	check(t, pair.Leaf.VerifyHostname("stadion.test"))

	if err := pods[0].recover(""); !errors.Is(err, installation.ErrHasQuorum) {
		t.Errorf("a recovery of a working cluster returned %v, want %v", err, installation.ErrHasQuorum)
	}
}

func TestFounderRejoinsAfterLosingItsVolume_Slow(t *testing.T) {
	pods, secret := startCluster(t)
	founder := founderOf(pods, secret)
	oldVolume := founder.loseVolume()
	founder.start()
	awaitCluster(t, pods)
	founder.checkData()

	// The old volume holds a member that the cluster has removed.
	founder.stop()
	founder.Layout = oldVolume
	founder.start()
	founder.awaitLog("setting its data aside")
	awaitCluster(t, pods)
	founder.checkData()
}

func TestRecoveryAfterTwoLostVolumes_Slow(t *testing.T) {
	pods, _ := startCluster(t)
	pods[0].takeControl()
	oldVolumes := []installation.Layout{pods[1].loseVolume(), pods[2].loseVolume()}
	for _, p := range pods[1:] {
		p.start()
		p.awaitLog("waits for a quorum")
	}
	if err := pods[1].recover("backup.tar.gz"); err == nil || !strings.Contains(err.Error(), "run the command there") {
		t.Errorf("a recovery in an empty pod returned %v, want the advice to use the pod with data", err)
	}
	if pods[0].isReady() {
		t.Error("a pod without a quorum is ready")
	}

	check(t, pods[0].recover(""))
	awaitCluster(t, pods)
	pods[0].takeControl()
	pods[2].checkData()

	// The recovered cluster has a member of the same name, but the old data belongs to another cluster.
	pods[1].stop()
	pods[1].Layout = oldVolumes[0]
	pods[1].start()
	pods[1].awaitLog("setting its data aside")
	awaitCluster(t, pods)
	pods[1].checkData()
	if !pods[1].Layout.Has(discardedDir + "/member") {
		t.Error("the old data was deleted instead of set aside")
	}
}

// The second volume is lost while the replacement of the first is a learner, which has data but does not know the members yet.
func TestLearnerJoinsTheRecoveredCluster_Slow(t *testing.T) {
	pods, _ := startCluster(t)
	pods[1].stop()
	check(t, pods[1].forgetCluster())
	pods[2].loseVolume()

	check(t, pods[0].recover(""))
	awaitCluster(t, pods[:1])
	pods[0].takeControl()

	pods[1].start()
	awaitCluster(t, pods[:2])
	pods[1].checkData()
}

// A learner never starts an election, so it reports its last leader long after the quorum is lost.
func TestRunningLearnerDoesNotPreventRecovery_Slow(t *testing.T) {
	pods, _ := startCluster(t)
	pods[1].stop()
	check(t, pods[1].forgetCluster())
	learnerExit := pods[1].startLearner(pods[0])

	pods[2].loseVolume()
	await(t, "the remaining voter has no leader", func() bool { return !pods[0].hasLeader() })
	if !pods[1].hasLeader() {
		t.Fatal("the learner has forgotten its leader, so this test proves nothing")
	}
	if err := pods[1].recover(""); err == nil || !strings.Contains(err.Error(), "run the command there") {
		t.Fatalf("a recovery in the learner's pod returned %v, want the advice to use the voter's pod", err)
	}

	check(t, pods[0].recover(""))
	awaitCluster(t, pods[:1])
	pods[0].takeControl()

	await(t, "the learner exits", func() bool { return len(learnerExit) > 0 })
	if err := <-learnerExit; !errors.Is(err, installation.ErrNotMember) {
		t.Errorf("the learner exited with %v, want %v", err, installation.ErrNotMember)
	}
	pods[1].start()
	awaitCluster(t, pods[:2])
	pods[1].checkData()
}

// startLearner replaces the member of a stopped pod with a learner that is never promoted. The channel receives the learner's error.
func (p *pod) startLearner(voter *pod) <-chan error {
	p.Log = zap.NewNop()
	var members []installation.Member
	voter.withEtcd(func(c *installation.Cluster) {
		// etcd rejects changes of a cluster whose members have only just connected.
		await(p.t, "the learner is added", func() bool {
			var err error
			members, err = p.addLearner(p.t.Context(), c)
			return err == nil
		})
	})

	exit := make(chan error, 1)
	var running sync.WaitGroup
	running.Go(func() { exit <- installation.ServeEtcd(p.t.Context(), p.Layout, p.machine(), members) })
	p.t.Cleanup(running.Wait)

	await(p.t, "the learner has a leader", p.hasLeader)
	return exit
}

// hasLeader reports whether the pod's member responds and names a Raft leader.
func (p *pod) hasLeader() (isNamed bool) {
	ctx, cancel := context.WithTimeout(election.WithoutQuorum(p.t.Context()), requestTimeout)
	defer cancel()

	p.withEtcd(func(c *installation.Cluster) {
		status, err := c.Etcd.Status(ctx, p.machine().Endpoint().ClientURL())
		isNamed = err == nil && status.Leader != 0
	})
	return isNamed
}

func TestLostVolumesWaitForABackup_Slow(t *testing.T) {
	pods, secret := startCluster(t)
	backup := filepath.Join(t.TempDir(), "backup.tar.gz")
	pods[0].withEtcd(func(c *installation.Cluster) {
		_, _, err := store.New(c.Etcd, store.Fence{}, store.Options{Prefix: prefix}).BackupFile(t.Context(), backup)
		check(t, err)
	})

	// The founder keeps its ID and loses only its data.
	founder := founderOf(pods, secret)
	founder.stop()
	check(t, os.RemoveAll(founder.Layout.Path(installation.EtcdDir)))
	for _, p := range pods {
		if p != founder {
			p.loseVolume()
		}
	}
	for _, p := range pods {
		p.start()
		p.awaitLog("waits for a quorum")
	}

	// Without its list of peers, an empty pod cannot know whether another pod has data.
	peers := pods[1].Layout.Path(installation.PeersFile)
	check(t, os.Rename(peers, peers+".hidden"))
	if err := pods[1].recover(backup); !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("a recovery without the list of peers returned %v, want %v", err, os.ErrNotExist)
	}
	check(t, os.Rename(peers+".hidden", peers))

	check(t, pods[1].recover(backup))
	awaitCluster(t, pods)
	pods[2].checkData()
}

func TestDeletedSecretReturnsUnchanged_Slow(t *testing.T) {
	pods, secret := newPods(t, 2)
	pods[0].start()
	awaitCluster(t, pods[:1])
	original, _, _ := secret.Read(t.Context())

	pods[0].stop()
	secret.set(nil, errors.New("the API server is down"))
	pods[0].start()
	await(t, "a member starts without the API server", pods[0].isReady)

	secret.set(nil, nil)
	pods[1].start()
	awaitCluster(t, pods)
	if data, _, _ := secret.Read(t.Context()); fmt.Sprint(data) != fmt.Sprint(original) {
		t.Error("the new Secret differs from the deleted one")
	}
}

func TestOperatorUsers(t *testing.T) {
	pods, _ := newPods(t, 1)
	p := pods[0]
	const admin = "admin:$2a$04$SVuELVVdOJ3Vdb6Mv0nRcOqoXGUWOdUVYEXs3H1pLjQGCtc0vJ4Ay"
	write := func(name, contents string) {
		check(t, os.WriteFile(filepath.Join(p.UsersDir, name), []byte(contents), 0o600))
	}
	read := func(name string) string {
		contents, _ := p.Layout.Read(name)
		return string(contents)
	}

	write("users", admin+"\n"+strings.Replace(admin, "admin", "alice", 1))
	write("permission", "alice view /shop") // The key is misspelled.
	p.start()
	await(t, "the pod is ready", p.isReady)
	users := read(installation.UsersFile)
	if got := strings.Join(setup.UserNames(users), " "); got != "admin alice stadion-gateway stadion-metrics stadion-pod" ||
		!strings.HasPrefix(users, admin) {
		t.Errorf("the users are\n%s\nwant the operator's admin and the generated service users", users)
	}

	if got := read(installation.PermissionsFile); strings.Contains(got, "alice") || !strings.Contains(got, "admin * /\n") {
		t.Errorf("without the key permissions, the permissions are\n%s\nwant only those of the generated users", got)
	}

	write("permissions", "admin view /shop")
	await(t, "the operator's permissions replace the default", func() bool {
		permissions := read(installation.PermissionsFile)
		return strings.Contains(permissions, "admin view /shop\n") && !strings.Contains(permissions, "admin *")
	})

	p.stop()
	write("users", "admin:plain")
	p.start()
	p.awaitLog("correct the key users")
	await(t, "the pod is ready despite the invalid file", p.isReady)
	if got := read(installation.UsersFile); got != users {
		t.Errorf("after an invalid change, the users are\n%s\nwant\n%s", got, users)
	}
}
