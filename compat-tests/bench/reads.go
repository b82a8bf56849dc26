package main

import (
	"encoding/json"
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

	lists := []*listTimer{{goal: "list-deployments", path: "/v2/deployments"}, {goal: "list-queue", path: "/v2/queue"}}
	for i := range b.samples {
		if _, err := w.do(http.MethodPut, fmt.Sprintf("/v2/apps/never/app-%d?force=true", i), object{"instances": 2}); err != nil {
			return err
		}
		for _, list := range lists {
			if err := list.read(w); err != nil {
				return err
			}
		}
	}

	for _, list := range lists {
		details := fmt.Sprintf("%d running deployments, which change between the reads; %d KiB take %s ms versus %s ms",
			b.deployments, list.bytes>>10, formatNumber(median(list.readMs)), formatNumber(median(list.decodeMs)))
		b.record(list.goal, details, median(ratios(list.readMs, list.decodeMs)))
	}
	return nil
}

// listTimer collects how long it takes to read a list, and how long a client then needs to decode it.
type listTimer struct {
	goal     string
	path     string
	bytes    int // size of the latest response
	readMs   []float64
	decodeMs []float64
}

func (l *listTimer) read(w *cluster) error {
	began := time.Now()
	body, err := w.do(http.MethodGet, l.path, nil)
	if err != nil {
		return err
	}
	l.readMs = append(l.readMs, time.Since(began).Seconds()*1000)
	l.bytes = len(body)

	began = time.Now()
	if err := json.Unmarshal(body, new(any)); err != nil {
		return err
	}
	l.decodeMs = append(l.decodeMs, time.Since(began).Seconds()*1000)
	return nil
}
