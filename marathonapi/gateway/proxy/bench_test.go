package proxy

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"stadion/marathonapi/routing"
)

// BenchmarkUpdate measures one change in a table of 10,000 targets, of which one app has 1,000 (T-01).
func BenchmarkUpdate(b *testing.B) {
	var backends []*routing.Backend
	addr := netip.MustParseAddr("10.0.0.0")
	for i, size := range append([]int{1000}, slices.Repeat([]int{3}, 3000)...) {
		backend := backendOf(fmt.Sprint("app", i))
		for range size {
			addr = addr.Next()
			backend.Targets = append(backend.Targets, targetAt(addr.String(), addr.String()+":80"))
		}
		backends = append(backends, backend)
	}
	before := tableOf(backends...)
	backends[0] = backendOf("app0", backends[0].Targets[1:]...)
	tables := []*routing.Table{before, tableOf(backends...)}
	p := must(New(Config{}))
	defer func() { _ = p.Shutdown(canceledContext()) }()
	p.Update(tables[1])
	for i := 0; b.Loop(); i++ {
		p.Update(tables[i%2])
	}
}
