package faults

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"stadion/compat-tests/harness"
	"stadion/core/pkitest"
	"stadion/marathonapi/types"
)

const (
	awaitTimeout    = 2 * time.Minute
	requestTimeout  = 5 * time.Second // of the API and of the gateways
	pollInterval    = time.Second
	apiPort         = ":8443"
	mesosFaultsPort = "5049"
	tokenFile       = "/run/shop.token" // on the workstation
	mesosPrincipal  = "stadion"
	mesosSecret     = "password-of-mesos"
)

// cluster is the installation that one fault runs in. Only the test's goroutine may use its methods that can fail the test.
type cluster struct {
	t          *testing.T
	dir        string // all machines can read and write it
	fault      fault
	dns        *nameServer
	testBinary string
	binary     string // the build that a new machine gets
	logDir     string // empty if the logs are not saved

	siteCAs         *x509.CertPool
	siteCertificate string // path of the gateways' certificate and key
	apiCAs          *x509.CertPool
	api             *http.Client
	password        string
	releaseToken    string // an API token that is limited to releasedGroup
	agentToken      string // the join token in the agents' boot script

	// These are the roles before the fault. The witness and the other machine are standbys, and the operator works on the witness.
	leader, witness, other *machine

	workstation   *machine
	agentMachines []*machine // includes the spare agents, and never changes
	agents        []*machine // the agents that have registered with Mesos

	history     *harness.History
	steadyTasks map[string]bool // by task ID
	releases    int             // the number of cart's releases
	lastWrite   atomic.Int64    // the number in the ID of the last app that a load has created
	load        *load           // nil during the preparation
	notes       []string        // the observations that follow the figures

	mu      sync.Mutex
	members []*machine // the servers, including those that are switched off but will return
}

// startCluster follows project.md in the manual, deploys the apps, and waits until the cluster is healthy.
func startCluster(t *testing.T, f fault) *cluster {
	c := &cluster{t: t, dir: t.TempDir(), fault: f, dns: startNetwork(t), binary: harness.Binary(t), steadyTasks: map[string]bool{}}
	var err error
	c.testBinary, err = os.Executable()
	harness.NoError(t, err)
	if f.startsFromOlderBuild {
		c.binary = *olderBinary
	}
	if *logDir != "" {
		c.logDir = filepath.Join(*logDir, f.name)
		harness.NoError(t, os.RemoveAll(c.logDir))
		harness.NoError(t, os.MkdirAll(c.logDir, 0o755))
	}

	authority := pkitest.New(t)
	c.siteCertificate = authority.Issue("*."+domain, time.Hour)
	c.siteCAs = x509.NewCertPool()
	c.siteCAs.AddCert(authority.Cert)

	c.startMesos()
	c.join(c.join(c.setUpFirstMachine()))
	c.assignRoles()
	c.updateBootScript(c.witness)
	for _, m := range c.agents {
		c.prepareAgent(m)
	}

	c.workstation = c.startMachine()
	c.logIn()
	c.workstation.Run(fmt.Sprintf("umask 077; stadion token create shop --permission 'view,create,update,delete,force %s' >%s",
		releasedGroup, tokenFile))
	c.releaseToken = c.workstation.Run("cat " + tokenFile)

	c.setSecret(cart.secret(), cart.name)
	c.deploy(shop.definition(c.testBinary, 1), blog.definition(c.testBinary, 1), ledger, c.nextCart(),
		front.callerDefinition(c.testBinary, len(c.agents)))

	for id := range c.history.LiveTasks() {
		if strings.HasPrefix(id, steadyTaskPrefix) {
			c.steadyTasks[id] = true
		}
	}
	if want := 3*instancesPerSite + 1; len(c.steadyTasks) != want {
		t.Fatalf("Mesos runs the steady tasks %v, want %d", c.steadyTasks, want)
	}

	if f.prepare != nil {
		f.prepare(c)
	}
	c.awaitHealthy()
	c.assignRoles()
	return c
}

// followMaster starts a new history of the tasks.
func (c *cluster) followMaster() {
	protected := steadyTaskPrefix
	if c.fault.losesTasks {
		protected = ""
	}
	c.history = harness.FollowMaster(c.t, mesosPrincipal+":"+mesosSecret+"@127.0.0.1:5050", protected)
}

func (c *cluster) awaitHealthy() {
	harness.Await(c.t, awaitTimeout, "the cluster is healthy", func() (bool, string) {
		time.Sleep(pollInterval)
		problem := c.findProblem()
		return problem == "", problem
	})
}

// machineScript prepares a machine for setup. It takes the host name and the certificate of the sites.
const machineScript = `hostname %s
rm -f /etc/hosts /etc/resolv.conf
umask 022
echo 127.0.0.1 localhost >/etc/hosts
echo nameserver ` + harness.HubHost + ` >/etc/resolv.conf
install -m 644 '%s' /etc/ssl/sites.pem
mkdir -p /etc/systemd/system/stadion-gateway.service.d
printf '[Service]\nEnvironment=MARATHON_SSL_CERTS=/etc/ssl/sites.pem\n' >/etc/systemd/system/stadion-gateway.service.d/sites.conf`

// startMachine boots a machine that does not belong to the cluster yet.
func (c *cluster) startMachine() *machine {
	m := c.newMachine(harness.StartMachine(c.t))
	m.Run(fmt.Sprintf(machineScript, machineName(m.Host), c.siteCertificate))
	m.install(c.binary)

	if c.logDir != "" {
		c.t.Cleanup(func() {
			// Emptying the logs keeps the harness from printing their ends. The command fails on a workstation, which has none.
			logs, _ := m.Try("tail -n +1 /run/units/*.log; truncate --size 0 /run/units/*.log")
			harness.NoError(c.t, os.WriteFile(filepath.Join(c.logDir, m.shortName()+".log"), []byte(logs), 0o644))
		})
	}
	return m
}

// newMachine gives a booted machine the name and the client that fit its current address.
func (c *cluster) newMachine(booted *harness.Machine) *machine {
	m := &machine{Machine: booted, t: c.t, name: machineName(booted.Host)}
	if c.fault.usesAddresses {
		m.name = m.Host
	}

	m.sites = &http.Client{Timeout: requestTimeout, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: c.siteCAs},
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			_, port, _ := net.SplitHostPort(address) // The transport passes a valid address.
			return (&net.Dialer{Timeout: requestTimeout}).DialContext(ctx, network, net.JoinHostPort(m.name, port))
		},
	}}
	return m
}

// setUpFirstMachine creates the cluster and the client of its API, and returns the output of setup.
func (c *cluster) setUpFirstMachine() string {
	m := c.startMachine()
	m.Run("echo " + mesosSecret + " >/run/mesos-secret")

	// The emulated agents check no credentials, and the sites run without Docker, so their secrets need the last two flags.
	output := c.operate(m, "setup", "--hostname", m.name, "--master", masterHost+":5050", "--mesos_user", "root", "--gateway",
		"--mesos_authentication --mesos_authentication_principal", mesosPrincipal, "--mesos_authentication_secret_file /run/mesos-secret",
		"--secrets_on_open_mesos", "--secrets_in_process_arguments")
	c.password = m.Run("cat /etc/stadion/admin-password")

	c.apiCAs = x509.NewCertPool()
	c.apiCAs.AppendCertsFromPEM([]byte(m.Run("tee " + c.dir + "/ca.crt </var/lib/stadion/ca.crt")))
	c.api = &http.Client{Timeout: requestTimeout, Transport: &http.Transport{
		TLSClientConfig:     &tls.Config{RootCAs: c.apiCAs},
		DialContext:         (&net.Dialer{Timeout: requestTimeout}).DialContext,
		TLSHandshakeTimeout: requestTimeout,
		MaxIdleConnsPerHost: 8,
	}}

	c.add(m)
	return output
}

var joinToken = regexp.MustCompile(`stadion setup --join (\S+)`)

// join adds a new server with a gateway. It takes the output of a command that has printed a join command, and returns the next one.
func (c *cluster) join(output string) string {
	m := c.startMachine()
	output = c.operate(m, "setup --join", c.joinArguments(m, output))
	c.add(m)
	return output
}

// joinArguments returns the token in the output of a command, followed by the flags with which a machine joins.
func (c *cluster) joinArguments(m *machine, output string) string {
	match := joinToken.FindStringSubmatch(output)
	if match == nil {
		c.t.Fatalf("the output has no join command:\n%s", output)
	}
	return match[1] + " --hostname " + m.name + " --gateway"
}

// logIn points the workstation's command line to the current servers.
func (c *cluster) logIn() {
	var urls []string
	for _, m := range c.machines() {
		urls = append(urls, "https://"+m.name+apiPort)
	}

	c.workstation.Run(fmt.Sprintf("echo %s | stadion login %s --context default --user admin --ca-file %s/ca.crt",
		c.password, strings.Join(urls, ","), c.dir))
}

// releaseCommand saves a definition, and returns the command with which a pipeline on the workstation releases it.
func (c *cluster) releaseCommand(app object) string {
	definition, _ := json.Marshal(app) // It consists of plain values.
	harness.NoError(c.t, os.WriteFile(c.dir+"/app.json", definition, 0o644))
	return "STADION_TOKEN_FILE=" + tokenFile + " timeout 150 stadion deploy " + c.dir + "/app.json"
}

// operate runs a command of stadion that must succeed, notes how long it took, and returns its output.
func (c *cluster) operate(m *machine, command string, args ...string) string {
	began := time.Now()
	output := m.Run("timeout 240 stadion " + command + " " + strings.Join(args, " "))
	c.note("stadion %s took %s", command, seconds(time.Since(began)))
	return output
}

// machines returns the servers.
func (c *cluster) machines() []*machine {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.members)
}

func (c *cluster) add(m *machine) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.members = append(c.members, m)
}

// lose switches a machine off for good.
func (c *cluster) lose(m *machine) {
	m.powerOff()

	c.mu.Lock()
	defer c.mu.Unlock()
	c.members = slices.DeleteFunc(c.members, func(member *machine) bool { return member == m })
}

func (c *cluster) assignRoles() {
	c.await("the cluster has a leader", func() bool {
		c.leader = c.findLeader()
		return c.leader != nil
	})
	standbys := slices.DeleteFunc(c.machines(), func(m *machine) bool { return m == c.leader })
	c.witness, c.other = standbys[0], standbys[1]
}

// leaderLast returns the machines that the fault began with.
func (c *cluster) leaderLast() []*machine { return []*machine{c.witness, c.other, c.leader} }

// findLeader returns the server that the first server names as the leader, or nil.
func (c *cluster) findLeader() *machine {
	machines := c.machines()
	name := c.queryLeader(machines[0])
	if i := slices.IndexFunc(machines, func(m *machine) bool { return m.name == name }); i >= 0 {
		return machines[i]
	}
	return nil
}

// queryLeader returns the host name of the leader according to a server, or "".
func (c *cluster) queryLeader(m *machine) string {
	var response struct{ Leader string }
	c.call(m, http.MethodGet, "/v2/leader", nil, &response)
	return strings.TrimSuffix(response.Leader, apiPort)
}

func (c *cluster) findEtcdLeader() *machine {
	members := c.witness.checkHealth().Members
	for _, m := range c.machines() {
		if slices.ContainsFunc(members, func(s types.MemberStatus) bool { return s.Name == m.name && s.Role == types.RoleLeader }) {
			return m
		}
	}
	c.t.Fatalf("no etcd member is the leader: %+v", members)
	return nil
}

// watchLeaderLease watches the leader's key on the witness's etcd member. The returned function waits until etcd deletes the key, and
// returns that time. It can be later than the lease's TTL, because etcd extends all leases when it elects a leader of its own.
func (c *cluster) watchLeaderLease() (awaitEnd func() time.Time) {
	const candidates = "/marathon/v1/leader/"
	const maxWait = 20 * time.Second // twice the default of --etcd_lease_ttl

	pem := []byte(c.witness.Run("cat /etc/stadion/machine.pem"))
	certificate, err := tls.X509KeyPair(pem, pem)
	harness.NoError(c.t, err)
	etcd, err := clientv3.New(clientv3.Config{
		Endpoints: []string{"https://" + c.witness.name + ":2379"},
		TLS:       &tls.Config{RootCAs: c.apiCAs, Certificates: []tls.Certificate{certificate}},
		Logger:    zap.NewNop(),
	})
	harness.NoError(c.t, err)

	oldest, err := etcd.Get(c.t.Context(), candidates, clientv3.WithFirstCreate()...)
	harness.NoError(c.t, err)
	if len(oldest.Kvs) == 0 || !strings.Contains(string(oldest.Kvs[0].Value), c.leader.name) {
		c.t.Fatalf("the oldest key below %s is %v, want that of %s", candidates, oldest.Kvs, c.leader.name)
	}
	deletions := etcd.Watch(c.t.Context(), string(oldest.Kvs[0].Key), clientv3.WithRev(oldest.Header.Revision), clientv3.WithFilterPut())

	return func() time.Time {
		defer etcd.Close()
		select {
		case response := <-deletions:
			harness.NoError(c.t, response.Err())
		case <-time.After(maxWait):
			c.t.Fatalf("the leader's lease has not ended after %s", maxWait)
		}
		return time.Now()
	}
}

// call sends a request to a server's API, and decodes a successful response into out unless that is nil. It returns the status, or 0
// if there is no valid response. Requests for the apps in releasedGroup use the limited token.
func (c *cluster) call(m *machine, method, path string, in, out any) int {
	body, isRaw := in.([]byte)
	if in != nil && !isRaw {
		body, _ = json.Marshal(in) // The definitions consist of plain values.
	}
	req, err := http.NewRequest(method, "https://"+m.name+apiPort+path, bytes.NewReader(body))
	if err != nil {
		return 0
	}
	if strings.HasPrefix(path, "/v2/apps"+releasedGroup) {
		req.Header.Set("Authorization", "Bearer "+c.releaseToken)
	} else {
		req.SetBasicAuth("admin", c.password)
	}
	req.Header.Set("Content-Type", "application/json")

	res, err := c.api.Do(req)
	if err != nil {
		return 0
	}
	defer res.Body.Close()
	body, err = io.ReadAll(res.Body)
	if err == nil && out != nil && res.StatusCode == http.StatusOK {
		err = json.Unmarshal(body, out)
	}
	if err != nil {
		return 0
	}
	return res.StatusCode
}

// put reports whether a server has accepted an app's definition.
func (c *cluster) put(m *machine, app object) bool {
	status := c.call(m, http.MethodPut, fmt.Sprint("/v2/apps", app["id"], "?force=true"), app, nil)
	return status == http.StatusOK || status == http.StatusCreated
}

// nextCart returns a new release of cart. Each launch needs its secret.
func (c *cluster) nextCart() object {
	c.releases++
	return cart.definitionWithSecret(c.testBinary, c.releases)
}

// deploy deploys apps through the witness, and waits until they run.
func (c *cluster) deploy(apps ...object) {
	for _, app := range apps {
		c.await(fmt.Sprint("the cluster accepts ", app["id"]), func() bool { return c.put(c.witness, app) })
	}
	c.await("the deployments finish", func() bool { return c.isIdle(c.witness) })
}

// isIdle reports whether a server responds and lists no deployments other than those of the load's writes.
func (c *cluster) isIdle(m *machine) bool {
	var deployments []struct{ AffectedApps []string }
	if c.call(m, http.MethodGet, "/v2/deployments", nil, &deployments) != http.StatusOK {
		return false
	}

	for _, d := range deployments {
		if slices.ContainsFunc(d.AffectedApps, func(id string) bool { return !strings.HasPrefix(id, writesGroup+"/") }) {
			return false
		}
	}
	return true
}

// findProblem returns the first reason why the cluster is not healthy, or "".
func (c *cluster) findProblem() string {
	machines := c.machines()
	for _, m := range machines {
		if !c.isIdle(m) {
			return m.name + " does not respond, or lists a deployment"
		}
		if err := m.checkGateway(); err != nil {
			return fmt.Sprintf("the gateway of %s fails its health check: %v", m.name, err)
		}
	}

	for _, m := range machines {
		if h := m.checkHealth(); !h.isHealthy {
			return fmt.Sprintf("stadion cluster on %s says %s", m.name, h)
		}
	}
	return ""
}

// hold lets a fault last. It releases cart through the witness, and notes the state of the cluster near the end.
func (c *cluster) hold(duration time.Duration) {
	const releaseDelay, checkDuration = 5 * time.Second, 5 * time.Second
	checkAt := time.Now().Add(duration - checkDuration)

	time.Sleep(releaseDelay)
	release := c.nextCart()
	isAccepted := poll(time.Until(checkAt)-requestTimeout, func() bool { return c.put(c.witness, release) })
	time.Sleep(time.Until(checkAt))

	switch {
	case !isAccepted:
		c.note("the release was not accepted")
	case c.isIdle(c.witness):
		c.note("the release finished")
	default:
		c.note("the release did not finish")
	}
	c.noteHealth(c.witness)
}

// note adds an observation to the line of figures. It does nothing during the preparation.
func (c *cluster) note(format string, args ...any) {
	if c.load != nil {
		c.notes = append(c.notes, fmt.Sprintf(format, args...))
	}
}

// noteHealth notes what "stadion cluster" says on a machine.
func (c *cluster) noteHealth(m *machine) {
	if c.load != nil {
		c.note("at %.0f s, stadion cluster on %s said %s", time.Since(c.load.start).Seconds(), m.shortName(), m.checkHealth())
	}
}

// expectProblem waits until "stadion cluster" on a machine reports a problem with a phrase.
func (c *cluster) expectProblem(m *machine, phrase string) {
	c.t.Helper()
	var h health
	if !poll(time.Minute, func() bool { h = m.checkHealth(); return strings.Contains(h.String(), phrase) }) {
		c.t.Errorf("stadion cluster on %s says %s, want a problem with %q", m.name, h, phrase)
	}
}

// expectWritesSoon checks that all servers accept writes soon after the end of a mishap.
func (c *cluster) expectWritesSoon() {
	const maxDelay = 15 * time.Second

	ended := time.Now()
	delay := c.load.awaitWrites(ended, c.machines()...).Sub(ended)
	c.note("all servers accepted writes after %s", seconds(delay))
	if delay > maxDelay {
		c.t.Errorf("writes resumed after %s, want at most %s", seconds(delay), maxDelay)
	}
}

func (c *cluster) setSecret(path, value string) {
	c.await("the cluster stores the secret "+path, func() bool {
		return c.call(c.witness, http.MethodPut, "/v2/secrets/"+path, []byte(value), nil) == http.StatusOK
	})
}

// remove deletes a site through the witness.
func (c *cluster) remove(s site) {
	c.await("the cluster deletes "+s.id, func() bool {
		return c.call(c.witness, http.MethodDelete, "/v2/apps"+s.id+"?force=true", nil, nil) == http.StatusNotFound
	})
}

// disturbMesos injects one of the emulator's faults.
func (c *cluster) disturbMesos(path string) {
	harness.NewAPI(c.t, "http://127.0.0.1:"+mesosFaultsPort).Must(http.MethodPost, path, nil)
}

// await stops the test unless a condition becomes true.
func (c *cluster) await(description string, isDone func() bool) {
	c.t.Helper()
	if !poll(awaitTimeout, isDone) {
		c.t.Fatalf("%s: timed out after %s", description, awaitTimeout)
	}
}

// poll reports whether a condition becomes true within a timeout. It polls less often than harness.Await, to save CPU time.
func poll(timeout time.Duration, isDone func() bool) bool {
	deadline := time.Now().Add(timeout)
	for !isDone() {
		if time.Now().After(deadline) {
			return false
		}
		time.Sleep(pollInterval)
	}
	return true
}
