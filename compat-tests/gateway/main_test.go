package gateway

import (
	"flag"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/compat-tests/testapp"
)

var isFull = flag.Bool("gateway.full", false, "Use the sizes, delays and time limits in gateway.md")

const (
	// waitTimeout limits every wait. It is reached only if a test fails.
	waitTimeout = 3 * time.Minute
	appHost     = "web.example"
)

type object = map[string]any

func TestMain(m *testing.M) {
	testapp.RunIfTask()
	harness.Main(m)
}

// newRequest returns a request for appHost.
func newRequest(g *harness.Gateway) testapp.Request {
	return testapp.Request{URL: g.URL, Host: appHost}
}

// startLoad waits until a gateway serves appHost, and then sends requests to it.
func startLoad(t *testing.T, g *harness.Gateway) *testapp.Load {
	testapp.AwaitSuccess(t, newRequest(g).Send)
	return testapp.StartLoad(t, chooseSize(300, 1600), newRequest(g).Send)
}

// chooseSize returns full if -gateway.full is set, and small otherwise.
func chooseSize[T any](small, full T) T {
	if *isFull {
		return full
	}
	return small
}
