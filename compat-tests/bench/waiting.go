package main

import (
	"fmt"
	"net/http"
	"time"
)

// unplaceableApp returns an app that is too large for every agent. Each value of shape gives different resource
// requirements.
func unplaceableApp(id string, instances, shape int) map[string]any {
	a := app(id, instances)
	a["cpus"] = 1000 + shape
	return a
}

// reofferFlags holds the server flags that make the master offer all resources again in each round.
var reofferFlags = []string{"--decline_offer_duration", "0", "--max_running_deployments", "1000000"}

// measureUnplaceable measures the CPU use while instances cannot be placed.
func (b *bench) measureUnplaceable() error {
	w, err := newCluster(b.agents, reofferFlags...)
	if err != nil {
		return err
	}
	defer w.close()
	if _, err := w.do(http.MethodPost, "/v2/apps", unplaceableApp("/never", b.unplaced, 0)); err != nil {
		return err
	}
	share, offers, err := w.cpuPerOffer("/never", time.Duration(b.seconds)*time.Second)
	if err != nil {
		return err
	}

	// A server that receives few offers would meet any target.
	if expected := float64(b.agents * b.seconds); offers < expected*0.7 {
		return fmt.Errorf("the server evaluated only %.0f of about %.0f offers", offers, expected)
	}
	b.record("unplaceable-cpu", fmt.Sprintf("%d instances and %.0f offers per second", b.unplaced, offers/float64(b.seconds)), share*100)
	return nil
}

// cpuPerOffer returns the fraction of a core that the server uses for unsuccessful offer matching during d, and the
// number of offers.
func (w *cluster) cpuPerOffer(id string, d time.Duration) (share, offers float64, err error) {
	before, err := w.processedOffers(id)
	for end := time.Now().Add(d); err == nil && before == 0 && time.Now().Before(end); before, err = w.processedOffers(id) {
		time.Sleep(pollInterval)
	}
	if err != nil {
		return 0, 0, err
	}
	time.Sleep(settleTime)
	if before, err = w.processedOffers(id); err != nil {
		return 0, 0, err
	}
	cpu, began := w.server.cpu(), time.Now()
	time.Sleep(d)
	share = (w.server.cpu() - cpu).Seconds() / time.Since(began).Seconds()
	after, err := w.processedOffers(id)
	return share, float64(after - before), err
}

// processedOffers returns the number of offers that were evaluated for a waiting app.
func (w *cluster) processedOffers(id string) (int, error) {
	var q struct {
		Queue []struct {
			App struct {
				ID string `json:"id"`
			} `json:"app"`
			Summary struct {
				Processed int `json:"processedOffersCount"`
			} `json:"processedOffersSummary"`
		} `json:"queue"`
	}
	if err := w.get("/v2/queue", &q); err != nil {
		return 0, err
	}
	for _, e := range q.Queue {
		if e.App.ID == id {
			return e.Summary.Processed, nil
		}
	}
	return 0, fmt.Errorf("%s is not in the launch queue", id)
}

const (
	shapes         = 20
	agentsForQueue = 1000
)

// growthOfPending measures the CPU time per offer for a growing number of waiting apps with few distinct
// resource requirements.
func (b *bench) growthOfPending() error {
	w, err := newCluster(agentsForQueue, reofferFlags...)
	if err != nil {
		return err
	}
	defer w.close()
	var x, y []float64
	have := 0
	for _, n := range b.pending {
		for ; have < n; have++ {
			if _, err := w.do(http.MethodPost, "/v2/apps",
				unplaceableApp(fmt.Sprintf("/never-%d", have), 1, have%shapes)); err != nil {
				return err
			}
		}
		share, offers, err := w.cpuPerOffer("/never-0", time.Duration(b.seconds)*time.Second)
		if err != nil {
			return err
		}
		if offers > 0 {
			x, y = append(x, float64(n)), append(y, share*float64(b.seconds)/offers*1e6)
		}
	}
	details := fmt.Sprintf("%s with %d different requirements", formatPoints(x, "apps", y, "µs"), shapes)
	b.record("offer-cpu-growth-waiting", details, slope(x, y))
	return nil
}
