package main

import (
	"fmt"
	"net/http"
	"time"
)

// deploymentsAndQueue measures the time to read the deployments and the launch queue while many deployments are
// waiting. Dashboards and release tools poll both lists. One deployment is replaced between reads, so that no response
// can come from a cache.
func (b *bench) deploymentsAndQueue() error {
	w, err := newCluster(1, "--max_running_deployments", "1000000")
	if err != nil {
		return err
	}
	defer w.close()
	for i := range b.deployments {
		if _, err := w.do(http.MethodPost, "/v2/apps", unplaceableApp(fmt.Sprintf("/never/app-%d", i), 1, i)); err != nil {
			return err
		}
	}
	paths := []string{"/v2/deployments", "/v2/queue"}
	took, size := make([][]float64, len(paths)), make([]int, len(paths))
	for i := range 2 * b.samples {
		if _, err := w.do(http.MethodPut, fmt.Sprintf("/v2/apps/never/app-%d?force=true", i),
			map[string]any{"instances": 2}); err != nil {
			return err
		}
		for k, path := range paths {
			began := time.Now()
			text, err := w.do(http.MethodGet, path, nil)
			if err != nil {
				return err
			}
			took[k], size[k] = append(took[k], time.Since(began).Seconds()*1000), len(text)
		}
	}

	slowest := 0.0
	details := fmt.Sprintf("%d running deployments, which change between the reads", b.deployments)
	for k, path := range paths {
		p99 := quantile(took[k], 0.99)
		slowest = max(slowest, p99)
		details += fmt.Sprintf("; %s has %d KiB and takes %s ms", path, size[k]>>10, formatNumber(p99))
	}
	b.record("list-deployments", details, slowest)
	return nil
}

const minCPUTime = 300 * time.Millisecond // enough server CPU time to hide the 10 ms resolution

// growthOfList measures the CPU time per byte of the app list as the list grows.
func (b *bench) growthOfList() error {
	w, err := newCluster(1)
	if err != nil {
		return err
	}
	defer w.close()
	var x, y []float64
	have := 0
	for _, n := range b.apps {
		if err := w.postMany(fmt.Sprintf("/g%d", n), n-have, 0, clients); err != nil {
			return err
		}
		have = n
		spent, bytes := w.server.cpu(), 0
		for reads := 0; reads < b.samples || w.server.cpu()-spent < minCPUTime; reads++ {
			text, err := w.do(http.MethodGet, "/v2/apps", nil)
			if err != nil {
				return err
			}
			bytes += len(text)
		}
		x, y = append(x, float64(n)), append(y, float64((w.server.cpu()-spent).Nanoseconds())/float64(bytes))
	}
	b.record("list-apps-growth", formatPoints(x, "apps", y, "ns"), slope(x, y))
	return nil
}
