package state

import (
	"fmt"
	"testing"

	"stadion/core"
)

// BenchmarkPutSpecPorts shows that the cost of replacing an app is independent of the number of apps with service ports.
func BenchmarkPutSpecPorts(b *testing.B) {
	for _, apps := range []int{10, 10_000} {
		b.Run(fmt.Sprint(apps), func(b *testing.B) {
			s := New()
			s.WatchServicePorts(10000)
			put := func(n int, v core.Timestamp) {
				s.PutSpec(&core.App{ID: core.PathID(fmt.Sprintf("/app-%d", n)), Version: v,
					PortDefinitions: []core.PortDefinition{{Port: 10000 + n}}})
			}
			for n := range apps {
				put(n, 1)
			}
			b.ResetTimer()
			for n := range b.N {
				put(0, core.Timestamp(2+n))
			}
		})
	}
}
