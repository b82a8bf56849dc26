package migration

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	osuser "os/user"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-zookeeper/zk"

	"stadion/compat-tests/harness"
)

// marathon simulates one Marathon server and the supervisor that restarts it.
type marathon struct {
	*harness.API
	cluster       *cluster
	address       string // host:port in the election
	schedulerPort int
	conn          *zk.Conn
	abdicate      chan struct{}
	scheduler     atomic.Pointer[url.URL] // nil unless this server leads
	leader        atomic.Value            // string: host:port, updated only when the latch's children change
	terms         atomic.Int32            // number of times that this server has become the leader

	// Each hook runs once: afterRead when a client reads the pod statuses, beforeExit before the leader exits.
	afterRead, beforeExit atomic.Pointer[func()]
	rejectsAbdication     atomic.Bool
	busyWrites            atomic.Int32 // number of further PUT requests that fail with 500, as on an overloaded Marathon
	hasHealthResults      atomic.Bool
	rejectsApp            atomic.Value // string: the ID of an app whose definition fails validation
}

// startMarathon starts a stand-in and waits until it serves requests, as the leader or as a standby.
func (c *cluster) startMarathon() *marathon {
	address := c.nextAddress()
	m := c.joinElection(address)
	m.listen(c.tls, address, c.password != "")
	return m
}

// joinElection is like startMarathon, but the caller has to serve the stand-in's address.
func (c *cluster) joinElection(address string) *marathon {
	m := &marathon{cluster: c, address: address, schedulerPort: c.ports.Next(c),
		conn: c.connectZooKeeper(), abdicate: make(chan struct{}, 1)}
	m.leader.Store("")
	m.rejectsApp.Store("")
	m.API = harness.NewAPI(c, "http://"+m.listen(nil, "127.0.0.1:0", false))
	ctx, stop := context.WithCancel(context.Background())
	var supervisor sync.WaitGroup
	supervisor.Go(func() {
		for ctx.Err() == nil {
			if err := m.run(ctx); err != nil {
				c.Errorf("Marathon %s: %v", m.address, err)
				return
			}
		}
	})
	c.stopMarathons = append(c.stopMarathons, func() { stop(); supervisor.Wait() })
	harness.Await(c, limit, "Marathon has joined the election", func() (bool, string) {
		leader := m.leader.Load().(string)
		return m.scheduler.Load() != nil || leader != "" && leader != m.address, leader
	})
	return m
}

// listen serves the stand-in at an address and returns the actual address. The test itself uses a second listener that
// needs neither TLS nor a password.
func (m *marathon) listen(config *tls.Config, address string, checksPassword bool) string {
	listener, err := net.Listen("tcp", address)
	harness.NoError(m.cluster, err)
	if config != nil {
		listener = tls.NewListener(listener, config)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); checksPassword && password != m.cluster.password {
			http.Error(w, "Unauthorized", http.StatusUnauthorized)
			return
		}
		if !checksPassword && m.cluster.password != "" {
			r.SetBasicAuth(user, m.cluster.password)
		}
		m.serve(w, r)
	})}
	go func() { _ = server.Serve(listener) }()
	m.cluster.Cleanup(func() { _ = server.Close() })
	return listener.Addr().String()
}

// run simulates one Marathon process. It joins the latch, leads when its node sorts first, and then exits.
func (m *marathon) run(ctx context.Context) error {
	dir := m.cluster.latchDir()
	own, err := m.conn.Create(dir+"/_c_"+m.address+"-latch-", []byte(m.address), zk.FlagEphemeral|zk.FlagSequence,
		m.cluster.acl())
	if err != nil {
		return err
	}
	var scheduler *harness.Process
	defer func() {
		if scheduler != nil {
			runOnce(&m.beforeExit)
			m.scheduler.Store(nil)
			scheduler.Kill()
		}
		_ = m.conn.Delete(own, -1)
	}()
	var fenceChanged <-chan zk.Event
	hasLostWatch := false
	for {
		leader, changed, err := m.watchLeader()
		if err != nil {
			return err
		}
		m.leader.Store(leader)
		// A standby of Marathon 1.4 renews its watch only after a deletion, so a change of the data uses the watch up.
		if m.cluster.ignoresFence() && scheduler == nil {
			select {
			case event := <-fenceChanged:
				hasLostWatch = hasLostWatch || event.Type == zk.EventNodeDataChanged
			default:
			}
			_, _, fenceChanged, _ = m.conn.GetW(m.cluster.fencePath()) // nil if there is no fence
		}
		if leader == m.address && scheduler == nil && !hasLostWatch {
			if scheduler, err = m.startScheduler(); err != nil {
				return err
			}
		}
		if leader != m.address && scheduler != nil && !m.cluster.ignoresFence() {
			return nil
		}
		select {
		case <-changed:
		case <-m.abdicate:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}

// watchLeader returns the address in the node that sorts first after "latch-", and a watch on the list of nodes.
func (m *marathon) watchLeader() (string, <-chan zk.Event, error) {
	for {
		names, _, changed, err := m.conn.ChildrenW(m.cluster.latchDir())
		if err != nil {
			return "", nil, err
		}
		first := slices.MinFunc(names, func(a, b string) int {
			return strings.Compare(a[strings.LastIndex(a, "latch-"):], b[strings.LastIndex(b, "latch-"):])
		})
		address, _, err := m.conn.Get(m.cluster.latchDir() + "/" + first)
		if !errors.Is(err, zk.ErrNoNode) {
			return string(address), changed, err
		}
	}
}

// resetStandInIdentity raises the stand-in's generation. Unlike Marathon, the stand-in would otherwise wait
// after another installation has controlled the framework.
func (c *cluster) resetStandInIdentity() error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	record := fmt.Sprintf(`{"generation": %d}`, time.Now().UnixMicro())
	_, err := c.etcd.Client.Put(ctx, "/marathons-state/v1/installation/generation", record)
	return err
}

func (m *marathon) startScheduler() (*harness.Process, error) {
	c := m.cluster
	m.terms.Add(1)
	c.terms.Add(1)
	err := c.resetStandInIdentity()
	if err != nil {
		return nil, err
	}
	p := harness.Start(c, append(c.serverArgs(m.schedulerPort, "--etcd_prefix", "/marathons-state",
		"--mesos_leader_ui_url", "http://"+c.master, "--reconciliation_initial_delay", "100",
		"--master", c.masterForMarathon()), c.marathonFlags...)...)
	address, err := p.AwaitReady(limit)
	if err != nil {
		return nil, err
	}
	target, err := url.Parse(address)
	m.scheduler.Store(target)
	go c.killUnknownTasks(p, address)
	return p, err
}

// killUnknownTasks makes a stand-in's scheduler kill the tasks that it does not know, as Marathon does. It returns when the
// scheduler has exited.
func (c *cluster) killUnknownTasks(scheduler *harness.Process, address string) {
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: c.tls, DisableKeepAlives: true}}
	send := func(method, path string, result any) {
		request, _ := http.NewRequest(method, address+"/v2/unknowntasks"+path, nil)
		request.SetBasicAuth(user, c.password)
		response, err := client.Do(request)
		if err == nil { // The next round repeats a failed request.
			_ = json.NewDecoder(response.Body).Decode(result)
			_ = response.Body.Close()
		}
	}
	for !scheduler.HasExited() {
		var unknown struct{ Tasks []struct{ ID string } }
		send(http.MethodGet, "", &unknown)
		for _, task := range unknown.Tasks {
			send(http.MethodDelete, "/"+task.ID, &struct{}{})
		}
		time.Sleep(200 * time.Millisecond)
	}
}

func (m *marathon) serve(w http.ResponseWriter, r *http.Request) {
	proxy := &httputil.ReverseProxy{Transport: &http.Transport{TLSClientConfig: m.cluster.tls, DisableKeepAlives: true},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, err.Error(), http.StatusBadGateway)
		}}
	target, leader := m.scheduler.Load(), m.leader.Load().(string)
	switch {
	case target == nil && leader == m.address:
		http.Error(w, "<html>\n<body>Could not determine the current leader</body></html>", http.StatusBadGateway)
		return
	case target == nil:
		target = &url.URL{Scheme: m.cluster.scheme(), Host: leader}
		r.Header.Add("X-Marathon-Via", "1.1 "+m.address)
		w.Header().Add("X-Marathon-Via", "1.1 "+m.address)
	case m.serveAsLeader(w, r):
		return
	default:
		r.Header.Del("Accept-Encoding")
		proxy.ModifyResponse = m.completeResponse
	}
	proxy.Rewrite = func(p *httputil.ProxyRequest) { p.SetURL(target) }
	proxy.ServeHTTP(w, r)
}

// serveAsLeader handles the requests that do not reach the scheduler, and reports whether r is one of them.
func (m *marathon) serveAsLeader(w http.ResponseWriter, r *http.Request) bool {
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	isAbdication := r.Method == http.MethodDelete && r.URL.Path == "/v2/leader"
	switch rejected := m.rejectsApp.Load().(string); {
	case isAbdication && m.rejectsAbdication.Load():
		http.Error(w, "Forbidden", http.StatusForbidden)
	case isAbdication:
		select {
		case m.abdicate <- struct{}{}:
		default:
		}
	case r.Method == http.MethodPut && m.busyWrites.Add(-1) >= 0:
		http.Error(w, `{"message":"Ask timed out"}`, http.StatusInternalServerError)
	case rejected != "" && bytes.Contains(body, []byte(`"id":"`+rejected+`"`)),
		r.Method == http.MethodPut && strings.TrimSuffix(r.URL.Path, "/") == "/v2/groups" && m.terms.Load() > 1:
		http.Error(w, `{"message":"Object is not valid"}`, http.StatusUnprocessableEntity)
	default:
		return false
	}
	return true
}

// completeResponse adds the behavior of a real Marathon that the stand-in's scheduler lacks.
func (m *marathon) completeResponse(res *http.Response) error {
	c := m.cluster
	switch path := res.Request.URL.Path; {
	case res.Request.Method != http.MethodGet && res.StatusCode/100 == 2:
		_, err := m.conn.Set(c.zkPath+"/state/group/2/root", nil, -1)
		return err
	case path == "/v2/pods/::status":
		runOnce(&m.afterRead)
	case path == "/v2/apps" && c.terms.Load() > 1 && !m.hasHealthResults.Swap(true):
		// A new leader lists its tasks without results at first, even those of checks that Mesos runs.
		body, err := io.ReadAll(res.Body)
		res.Body = io.NopCloser(bytes.NewReader(bytes.ReplaceAll(body, []byte(`"healthCheckResults"`), []byte(`"hidden"`))))
		res.Header.Del("Content-Length")
		return err
	case path == "/v2/info":
		var info object
		if err := json.NewDecoder(res.Body).Decode(&info); err != nil {
			return err
		}
		_, portText, _ := net.SplitHostPort(m.address)
		port, _ := strconv.Atoi(portText)
		ports, credentials := object{"http_port": 8080, "https_port": 8443}, ""
		ports[c.scheme()+"_port"] = port
		if c.password != "" {
			credentials = "xxxxxxxx:xxxxxxxx@"
		}
		info["version"], info["leader"], info["http_config"] = c.version, m.leader.Load(), ports
		config := info["marathon_config"].(object)
		config["master"] = c.master
		config["reconciliation_initial_delay"] = 15000
		account, err := osuser.Current()
		if err != nil {
			return err
		}
		config["mesos_user"] = account.Username // Marathon reports the effective user even if the flag is not set.
		info["zookeeper_config"] = object{"zk": "zk://" + credentials + c.zkLink.Addr() + c.zkPath}
		body, err := json.Marshal(info)
		res.Body = io.NopCloser(bytes.NewReader(body))
		res.Header.Del("Content-Length")
		return err
	}
	return nil
}

func runOnce(hook *atomic.Pointer[func()]) {
	if f := hook.Swap(nil); f != nil {
		(*f)()
	}
}
