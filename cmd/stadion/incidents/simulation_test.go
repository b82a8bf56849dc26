package incidents

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/cli"
	"stadion/core"
	"stadion/core/dial"
	"stadion/core/dial/memnet"
	"stadion/core/state"
	"stadion/leader/loop"
	"stadion/leader/machine"
	"stadion/leader/observed"
	"stadion/leader/secrets"
	"stadion/leader/store"
	"stadion/marathonapi/client"
	"stadion/marathonapi/controllers/alerts"
	"stadion/marathonapi/handlers"
	"stadion/marathonapi/routing"
	"stadion/offers"
	"stadion/offers/inspect"
)

// simulation is a World for a synctest bubble.
type simulation struct {
	t        *testing.T
	host     string
	disk     *store.Memory
	leader   atomic.Pointer[leader]
	mesos    *mesos
	gateways *gateways

	mu       sync.Mutex
	messages []Message
}

// stagger adds less than a millisecond to a delay. Timers that expire in the same instant fire in random order, so each actor gets
// instants of its own. Simulated time advances only once all goroutines wait, and a seed therefore always has the same result.
func stagger(actor string, delay time.Duration) time.Duration {
	key := binary.AppendVarint([]byte(actor), time.Now().UnixNano())
	return max(delay, 0) + 1 + time.Duration(crc32.ChecksumIEEE(key))%time.Millisecond
}

func newSimulation(t *testing.T, row *Row) *simulation {
	listener := memnet.Listen(t)
	s := &simulation{t: t, host: listener.Addr().String(), disk: store.NewMemory()}
	s.mesos = newMesos()
	s.gateways = newGateways(s, row)
	s.elect()

	mux := http.NewServeMux()
	mux.Handle("/", s)
	mux.HandleFunc("/webhook", s.receiveMessage)
	server := &http.Server{Handler: mux}

	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(listener) })
	running.Go(func() { s.mesos.run(ctx) })
	running.Go(func() { s.mesos.forwardEvents(ctx, func(e machine.Input) { s.leader.Load().loop.Post(e) }) })
	for n := range s.gateways.all {
		running.Go(func() { s.gateways.run(ctx, n) })
	}

	t.Cleanup(func() {
		stop()
		_ = server.Close()
		running.Wait()
		s.leader.Load().stop()
		time.Sleep(time.Second) // The transport finishes the dial of a canceled request.
	})

	time.Sleep(time.Minute) // The gateways register.
	return s
}

func (s *simulation) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.leader.Load().api.Handler().ServeHTTP(w, r)
}

func (s *simulation) receiveMessage(_ http.ResponseWriter, r *http.Request) {
	var m Message
	if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
		s.t.Errorf("decode a message: %v", err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.messages = append(s.messages, m)
}

func (s *simulation) Messages(string) []Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.messages)
}

// cliMu protects the global settings of cobra.
var cliMu sync.Mutex

func (s *simulation) Run(stdin string, args ...string) (string, int) {
	cliMu.Lock()
	root := cli.Root()
	cliMu.Unlock()

	var out strings.Builder
	root.SetIn(strings.NewReader(stdin))
	root.SetOut(&out)
	root.SetErr(&out)
	root.SetArgs(cli.Args(append(args, "--server", "https://"+s.host)))

	err := root.ExecuteContext(s.t.Context())
	if e, hasCode := errors.AsType[*cli.Error](err); hasCode {
		e.Print(&out)
		return out.String(), e.Code
	}
	if err != nil {
		s.t.Errorf("stadion %s has no exit code: %v", args, err)
	}
	return out.String(), 0
}

func (s *simulation) Get(path string) string {
	response := httptest.NewRecorder()
	s.ServeHTTP(response, newRequest(http.MethodGet, path, nil))
	return response.Body.String()
}

// newRequest is like httptest.NewRequest, which allocates a large buffer.
func newRequest(method, path string, body []byte) *http.Request {
	r, _ := http.NewRequest(method, "http://leader"+path, bytes.NewReader(body)) // All paths of the tests are valid.
	r.RemoteAddr, r.RequestURI = "192.0.2.1:1234", path
	return r
}

func (s *simulation) Program(string) string { return "exec shop" }

func (s *simulation) SetScript(_ string, script Script) { s.mesos.setScript(script) }

func (s *simulation) Send(app string, r Request, onError func()) {
	if s.gateways.send(core.PathID(app), r) >= http.StatusBadRequest {
		onError()
	}
}

func (s *simulation) Cause(e Event, host string) {
	switch e {
	case LeaderFails:
		s.leader.Load().stop()
		s.elect()
	case GatewaysDie:
		s.gateways.areDead.Store(true)
	case KeyIsWrong, CertificateIsOther, CertificateExpires:
		s.gateways.breakCertificate(e)
	default:
		s.mesos.breakAgent(e, host)
	}
}

// leader is one term of a server. It connects the real components as package server does.
type leader struct {
	loop *loop.Loop
	api  *handlers.Server
	stop func()

	gateways *gateways
}

// elect starts a server that knows only the stored state.
func (s *simulation) elect() {
	db := s.disk.Open(store.Options{})
	loaded, err := db.Load(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	l := &leader{gateways: s.gateways}
	l.stop = func() {
		cancel()
		l.api.Close()
		running.Wait()
	}

	cfg := machineConfig()
	cache := l.newSecretCache(cfg.Offers.Secrets)
	l.loop = loop.New(loop.Config{
		Machine: machine.New(cfg, loaded), Store: db, Seq: db.Seq(), Term: db.Term(), Seed: uint64(db.Term()), MaxRows: cfg.MaxRows,
		Callers: map[core.Engine]loop.Caller{core.Mesos: s.mesos}, Publisher: l, Secrets: cache,
		Prober: &prober{ctx: ctx, running: &running, mesos: s.mesos, leader: l, stops: map[probeKey]func(){}},
	})

	receivers, err := alerts.ParseConfig(fmt.Appendf(nil,
		"{webhooks: {team: {url: 'https://%s/webhook'}}, routes: {/: 'webhook:team'}, ops: 'webhook:team'}", s.host), alerts.Flags{})
	if err != nil {
		s.t.Fatal(err)
	}

	api := handlers.Config{HostPort: "leader:8080", Plan: cfg.Plan, Offers: cfg.Offers, Version: "1.11.24", AlertReceivers: receivers}
	api.NoCompression = true
	api.Definitions.MesosRole, api.Definitions.Features = cfg.MesosRole, cfg.Features
	l.api = handlers.New(api, handlers.Deps{Loop: l.loop, Leadership: l, Secrets: plainSecrets{},
		Engines: func() map[core.Engine]inspect.Engine { return map[core.Engine]inspect.Engine{core.Mesos: s.mesos} }})

	running.Go(func() { _ = l.loop.Run(ctx) })
	<-l.loop.Ready()
	s.leader.Store(l)
	s.mesos.subscribe()

	controller := alerts.New(alerts.Options{
		API: client.NewInProcess(l.api.Handler(), 1<<20), Store: l.loop, Config: func() *alerts.Config { return receivers },
		Count: func(string, int) {}, Log: zap.NewNop(),
	}, core.NewTimestamp(time.Now()))
	workers := map[string]func(context.Context){"alerts": controller.Run, "secrets": cache.Run, "faults": l.api.RecordGatewayFaults}
	for name, run := range workers {
		running.Go(func() {
			time.Sleep(stagger(name, 0))
			run(ctx)
		})
	}
}

func machineConfig() machine.Config {
	cfg := machine.DefaultConfig()
	cfg.Plan.RoutesOf = routing.DeclaredRoutes
	cfg.RequestedPorts = routing.RequestedPorts
	cfg.Features = map[string]bool{"secrets": true}
	cfg.Offers.Secrets = &offers.SecretPolicy{Providers: []string{offers.ProviderStadion}, Default: offers.ProviderStadion,
		AllowsProcessArguments: true, AllowsOpenMesos: true}
	return cfg
}

func (l *leader) Publish(term int64, seq uint64, events []core.Event) {
	l.api.Publish(term, seq, events)
	if len(events) > 0 {
		l.gateways.notify()
	}
}

func (*leader) Leader() (string, bool)                              { return "leader:8080", true }
func (*leader) Leading() bool                                       { return true }
func (*leader) Changed() <-chan struct{}                            { return nil }
func (*leader) Abdicate(context.Context, handlers.Abdication) error { return errors.ErrUnsupported }

func (l *leader) newSecretCache(policy *offers.SecretPolicy) *secrets.Cache {
	inUse := func(yield func(offers.SecretSource) bool) {
		for _, use := range observed.SecretUses(&l.loop.Snapshot().View, policy) {
			if !yield(use.Source) {
				return
			}
		}
	}

	return secrets.NewCache(secrets.Config{
		Providers: map[string]secrets.Provider{offers.ProviderStadion: l}, Refresh: 5 * time.Minute, Stale: time.Hour,
		InUse:  func() iter.Seq[offers.SecretSource] { return inUse },
		Report: func(r machine.SecretReport) { l.loop.Post(r) }, CountRead: func(bool) {}, Log: zap.NewNop(),
	})
}

// Read returns a secret that plainSecrets has stored.
func (l *leader) Read(_ context.Context, path, _ string) (secrets.Value, error) {
	secret, exists := l.loop.Snapshot().Secret(path)
	if !exists {
		return secrets.Value{}, io.EOF
	}
	return secrets.Value{Data: secret.Ciphertext, Version: int64(secret.UpdatedAt)}, nil
}

// plainSecrets stores secrets without encryption.
type plainSecrets struct{}

func (plainSecrets) KeyIDs() ([]string, error)                                           { return []string{"key"}, nil }
func (plainSecrets) RotateKey(context.Context) (int, error)                              { return 0, errors.ErrUnsupported }
func (plainSecrets) CheckStored(context.Context, *state.View, offers.SecretSource) error { return nil }
func (plainSecrets) HasFile(context.Context, string) bool                                { return false }

func (plainSecrets) Encrypt(_ context.Context, _ *state.View, secret state.Secret, value []byte) (*state.Secret, error) {
	secret.KeyID, secret.Ciphertext = "key", value
	return &secret, nil
}

// dialInMemory connects without TLS, whatever the URL says.
func dialInMemory(ctx context.Context, network, address string) (net.Conn, error) {
	// The delay of a distant server also keeps the waiting commands from polling ten times per second.
	time.Sleep(stagger("client", 150*time.Millisecond))
	return dial.Dialer{}.DialContext(ctx, network, address)
}
