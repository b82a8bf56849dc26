// Package testapp provides a web app whose versions can have faults, and a load generator that records what its clients receive.
//
// The test binary itself is the app, so TestMain must call RunIfTask. The app serves HTTP/1.1 and gRPC on its first port:
//
//	/                responds with the version, the agent's host and the request body
//	/broken          responds with 500 in every version
//	/?wait=3s        responds after that time
//	/?stream=3s      sends parts of its body for that time
//	/health          the health check, which is also served on the second port if there is one
//	/ready           fails until /be-ready is requested
//	/be-broken       makes this instance respond with 500 from now on, except to its health check
//	/hello and /bye  register and deregister a harness.Load
//
// On a UDP port with the name "echo", the app replies to each datagram with its version and that datagram.
//
// SIGTERM aborts the running requests, unless a harness.Load is registered. Like gunicorn, the app closes idle connections after 2 s.
package testapp

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

const (
	// VersionFile is a file in the sandbox that overrides the version of the definition. It contains Version.JSON.
	VersionFile = "version"

	versionVariable = "TESTAPP_VERSION"
	versionHeader   = "App-Version"
	// latency keeps some requests in flight, so that a premature kill is noticed.
	latency = 5 * time.Millisecond
)

// Fault is a way in which a version fails. Unless noted otherwise, the version passes its health check.
type Fault string

// The faults of a version.
const (
	Exits      Fault = "exits"       // exits with the code 7 before it listens
	Crashes    Fault = "crashes"     // exits after it has worked for three seconds
	Unhealthy  Fault = "unhealthy"   // responds with 500, even to its health check
	Unready    Fault = "unready"     // responds with 500 until /be-ready is requested
	WarmsUp    Fault = "warms-up"    // like Unready, but becomes ready by itself after eight seconds
	BindsLate  Fault = "binds-late"  // listens only after four seconds
	ColdStart  Fault = "cold-start"  // responds with 500 for one second after its first request
	Refuses    Fault = "refuses"     // listens only on its second port
	Hangs      Fault = "hangs"       // never responds
	HangsLater Fault = "hangs-later" // stops responding after ten pages
	Aborts     Fault = "aborts"      // closes the connection without a response
	CutsBody   Fault = "cuts-body"   // closes the connection in the middle of the body
	FailsGRPC  Fault = "fails-grpc"  // ends gRPC calls with the status INTERNAL
)

// Version describes how the instances of one version behave.
type Version struct {
	Name         string // one word
	Fault        Fault  // empty for none
	ErrorPercent int    // the share of the requests that get the status 500
}

// JSON returns the version in the format that the app reads.
func (v Version) JSON() string {
	return fmt.Sprintf(`{"Name": %q, "Fault": %q, "ErrorPercent": %d}`, v.Name, v.Fault, v.ErrorPercent)
}

type object = map[string]any

// Define returns the definition of an app that the gateway serves at a host. The arguments of its processes are the app's ID and
// the version's name.
func Define(t testing.TB, id, host string, v Version, instances int) map[string]any {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}

	return object{
		"id": id, "cmd": `exec "$PROGRAM" $MARATHON_APP_ID ` + v.Name, "instances": instances, "cpus": 0.01, "mem": 80,
		"env":             object{"PROGRAM": self, versionVariable: v.JSON()},
		"labels":          object{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": host},
		"portDefinitions": []object{{"port": 0, "name": "web"}},
		"readinessChecks": []object{},
		"healthChecks": []object{{"protocol": "HTTP", "path": "/health", "intervalSeconds": 1, "delaySeconds": 0,
			"maxConsecutiveFailures": 0}},
	}
}

// RunIfTask runs the app if this process is a task of a definition from Define. In that case, it does not return.
func RunIfTask() {
	config := []byte(os.Getenv(versionVariable))
	if len(config) == 0 {
		return
	}
	if content, err := os.ReadFile(VersionFile); err == nil {
		config = content
	}

	var v Version
	if err := json.Unmarshal(config, &v); err != nil {
		log.Fatal(err)
	}
	if v.Fault == Exits {
		os.Exit(7)
	}

	NewInstance(v, os.Getenv("HOST")).run()
	os.Exit(1)
}

// Instance is the HTTP handler of one task.
type Instance struct {
	grpc_health_v1.UnimplementedHealthServer
	version        Version
	host           string
	grpc           *grpc.Server
	firstRequestAt func() time.Time
	pages          atomic.Int64
	isReady        atomic.Bool
	isBroken       atomic.Bool
	isDraining     atomic.Bool
	proxies        sync.RWMutex // read-locked by each registered harness.Load
}

// NewInstance returns the handler of a task on an agent's host.
func NewInstance(v Version, host string) *Instance {
	i := &Instance{version: v, host: host, grpc: grpc.NewServer(), firstRequestAt: sync.OnceValue(time.Now)}
	grpc_health_v1.RegisterHealthServer(i.grpc, i)
	return i
}

// run serves requests until the process should exit.
func (i *Instance) run() {
	switch i.version.Fault {
	case BindsLate:
		time.Sleep(4 * time.Second)
	case WarmsUp:
		time.AfterFunc(8*time.Second, func() { i.isReady.Store(true) })
	}

	terminated := make(chan os.Signal, 1)
	signal.Notify(terminated, syscall.SIGTERM)

	if port := os.Getenv("PORT_ECHO"); port != "" {
		socket, err := net.ListenPacket("udp", net.JoinHostPort(i.host, port))
		if err != nil {
			log.Fatal(err)
		}
		go i.echo(socket)
	}

	server := &http.Server{Handler: i, IdleTimeout: 2 * time.Second, Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	if i.version.Fault != Refuses {
		i.listen(server, os.Getenv("PORT0"))
	}
	if port := os.Getenv("PORT1"); port != "" {
		i.listen(server, port)
	}

	var crashed <-chan time.Time
	if i.version.Fault == Crashes {
		crashed = time.After(3 * time.Second)
	}

	select {
	case <-terminated:
		i.isDraining.Store(true)
		i.proxies.Lock()
	case <-crashed:
		// No scheduler can save a request that is running during a crash, so those may finish.
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		log.Print(server.Shutdown(ctx))
	}
}

func (i *Instance) listen(server *http.Server, port string) {
	// The emulated agents share one network, whereas a pod may have its own.
	host := i.host
	if !strings.HasPrefix(host, "127.") {
		host = ""
	}

	listener, err := net.Listen("tcp", net.JoinHostPort(host, port))
	if err != nil {
		log.Fatal(err)
	}
	go func() { log.Print(server.Serve(listener)) }()
}

func (i *Instance) echo(socket net.PacketConn) {
	for buffer := make([]byte, 512); ; {
		n, client, err := socket.ReadFrom(buffer)
		if err != nil {
			log.Fatal(err)
		}

		reply := fmt.Appendf(nil, "%s %s", i.version.Name, buffer[:n])
		time.AfterFunc(latency, func() { _, _ = socket.WriteTo(reply, client) }) // The client notices a lost reply.
	}
}

// ServeHTTP serves the paths that the package comment lists.
func (i *Instance) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set(versionHeader, i.version.Name)

	switch r.URL.Path {
	case "/health":
		if i.version.Fault == Unhealthy || i.isDraining.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
	case "/ready":
		if !i.isReady.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	case "/be-ready":
		i.isReady.Store(true)
	case "/be-broken":
		i.isBroken.Store(true)
	case "/hello":
		if !i.proxies.TryRLock() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	case "/bye":
		i.proxies.RUnlock()
	case grpc_health_v1.Health_Check_FullMethodName:
		i.grpc.ServeHTTP(w, r)
	default:
		i.servePage(w, r)
	}
}

// Check is the app's gRPC method. It borrows the health service, which needs no generated code.
func (i *Instance) Check(context.Context, *grpc_health_v1.HealthCheckRequest) (*grpc_health_v1.HealthCheckResponse, error) {
	if i.version.Fault == FailsGRPC {
		return nil, status.Error(codes.Internal, "this version is broken")
	}
	return &grpc_health_v1.HealthCheckResponse{}, nil
}

func (i *Instance) servePage(w http.ResponseWriter, r *http.Request) {
	payload, _ := io.ReadAll(r.Body) // The client notices an incomplete echo.
	body := fmt.Sprintf("%s %s %s", i.version.Name, i.host, payload)
	wait, _ := time.ParseDuration(r.URL.Query().Get("wait"))
	time.Sleep(max(wait, latency))

	switch i.version.Fault {
	case Hangs:
		<-r.Context().Done()
		return
	case HangsLater:
		if i.pages.Add(1) > 10 {
			<-r.Context().Done()
			return
		}
	case Aborts:
		panic(http.ErrAbortHandler)
	case CutsBody:
		w.Header().Set("Content-Length", fmt.Sprint(2*len(body)))
	}

	if i.isFailing() || r.URL.Path == "/broken" {
		w.WriteHeader(http.StatusInternalServerError)
	}
	fmt.Fprint(w, body)

	stream, _ := time.ParseDuration(r.URL.Query().Get("stream"))
	for range stream / time.Second {
		w.(http.Flusher).Flush()
		time.Sleep(time.Second)
		fmt.Fprintln(w)
	}
}

// isFailing reports whether the current request gets the status 500.
func (i *Instance) isFailing() bool {
	switch i.version.Fault {
	case Unhealthy:
		return true
	case Unready, WarmsUp:
		return !i.isReady.Load()
	case ColdStart:
		if time.Since(i.firstRequestAt()) < time.Second {
			return true
		}
	}
	return i.isBroken.Load() || rand.IntN(100) < i.version.ErrorPercent
}
