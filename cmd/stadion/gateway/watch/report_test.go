package watch

import (
	"net/http"
	"testing"

	"stadion/core"
	"stadion/marathonapi/types"
)

func asMember(w *Watcher) {
	w.config.Member = &Member{ID: "edge:80",
		Describe: func(bool) (map[core.PathID][]string, map[core.PathID][]types.VersionTraffic) { return nil, nil }}
}

// The stream of a frozen leader stays open, so only a receipt from another term reveals the failover.
func TestStreamOfReplacedLeaderIsAbandoned(t *testing.T) {
	api := newFakeAPI(t, newApp("/a", 1))
	api.responses[types.GatewaysPath] = object{"expected": "1-0"}
	w := startWatcher(t, api, asMember)
	w.waitUntil("the list is acknowledged", func() bool { return w.Status().Applied == "1-1" && w.Status().IsConnected })
	streams := api.count("/v2/events")
	api.change(func() { api.responses[types.GatewaysPath] = object{"expected": "2-0"} })
	w.waitUntil("the gateway reconnects", func() bool { return api.count("/v2/events") > streams })
}

func TestRejectedCredentialsAreReported(t *testing.T) {
	api := newFakeAPI(t, newApp("/a", 1))
	api.responses[types.GatewaysPath] = http.StatusUnauthorized
	w := startWatcher(t, api, asMember)
	w.waitUntil("the gateway is stale", func() bool { return w.Status().IsRejected && w.Status().IsStale })
	api.change(func() { api.responses[types.GatewaysPath] = object{"expected": "1-0"} })
	w.waitUntil("the gateway recovers", func() bool { return w.Status().Error == "" && !w.Status().IsStale })
}
