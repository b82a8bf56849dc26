package availability

import (
	"context"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

var seed = flag.Uint64("availability.seed", 1, "Seed of the random actions")

// waitTimeout limits every wait. It is reached only if the test fails.
const waitTimeout = 3 * time.Minute

// The behaviors of a release.
const (
	good      = "good"
	unhealthy = "unhealthy" // responds with 500 to everything
	unready   = "unready"   // passes only its health check
	crashing  = "crashing"  // works for three seconds
)

type object = map[string]any

func TestMain(m *testing.M) {
	behavior := os.Getenv("RELEASE_BEHAVIOR")
	if behavior != "" {
		serveRelease(os.Getenv("RELEASE"), behavior)
		os.Exit(1)
	}
	harness.Main(m)
}

// serveRelease runs the app under test, which responds with the name of its release. It does not handle SIGTERM,
// so a kill aborts its running requests.
func serveRelease(name, behavior string) {
	server := http.Server{Addr: net.JoinHostPort(os.Getenv("HOST"), os.Getenv("PORT0"))}
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if behavior == unhealthy || behavior == unready && r.URL.Path != "/health" {
			w.WriteHeader(http.StatusInternalServerError)
		}
		fmt.Fprint(w, name)
	})
	if behavior != crashing {
		fmt.Println(server.ListenAndServe())
		return
	}
	go func() { fmt.Println(server.ListenAndServe()) }()
	time.Sleep(3 * time.Second)
	// No scheduler can save a request that is running during a crash, so those may finish.
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	fmt.Println(server.Shutdown(ctx))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// await is like harness.Await at a slower pace, because most conditions read all processes of the machine.
func await(t *testing.T, description string, isDone func() (bool, string)) {
	t.Helper()
	pace := time.Tick(250 * time.Millisecond)
	harness.Await(t, waitTimeout, description, func() (bool, string) {
		ok, seen := isDone()
		if !ok {
			<-pace
		}
		return ok, seen
	})
}
