package handlers

import (
	"fmt"
	"testing"

	"stadion/core"
)

// BenchmarkPages renders UI pages for 10,000 apps of 10 instances, first all healthy and then all unreachable (U-04).
func BenchmarkPages(b *testing.B) {
	for _, connected := range []bool{true, false} {
		st := populatedState(10000, 10)
		for spec := range st.SpecsBelow(core.Root) { // Most apps of an old cluster have failed at some time.
			st.AddEndedInstance(&core.EndedInstance{Spec: spec.SpecID(), Tasks: []core.TaskID{"old"}, EndedAt: 1, Failures: 1})
		}
		st.SetConnection(core.Mesos, connected, "", "")
		s, _ := staticServer(st)
		for _, path := range []string{"apps", "apps/group-1", "apps?q=app&sort=mem", "apps?q=host:x", "apps/ap-1",
			"apps?q=https://shop.example/", "apps/group-1/app-1", "cluster", "diff?a=/&b=/"} {
			b.Run(fmt.Sprintf("connected=%v/%s", connected, path), func(b *testing.B) {
				size := 0
				for b.Loop() {
					size = get(s, "GET", "/ui/"+path).Body.Len()
				}
				b.ReportMetric(float64(size)/1000, "kB")
			})
		}
	}
}
