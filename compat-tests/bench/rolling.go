package main

import (
	"fmt"
	"math"
	"net/http"
	"time"
)

const (
	offerCycle  = 1.0 // seconds between the master's offer rounds
	leastHealth = 0.9 // minimumHealthCapacity in P8
)

// restarts repeatedly restarts an app, with at most a tenth of its instances down and no extra instances. It returns
// the elapsed seconds and the server's CPU seconds for each round.
func (b *bench) restarts(agents, instances, backoffSeconds int) (took, cpu []float64, err error) {
	w, err := newWorld(agents)
	if err != nil {
		return nil, nil, err
	}
	defer w.close()
	big := app("/big", instances)
	big["backoffSeconds"] = backoffSeconds
	big["upgradeStrategy"] = map[string]any{"minimumHealthCapacity": leastHealth, "maximumOverCapacity": 0}
	if _, err := w.do(http.MethodPost, "/v2/apps", big); err != nil {
		return nil, nil, err
	}
	if err := w.until("the first version runs", w.settled); err != nil {
		return nil, nil, err
	}
	for range max(b.rounds/2, 1) {
		spent, began := w.server.cpu(), time.Now()
		if _, err := w.do(http.MethodPost, "/v2/apps/big/restart", nil); err != nil {
			return nil, nil, err
		}
		if err := w.until("the restart has ended", w.settled); err != nil {
			return nil, nil, err
		}
		took = append(took, time.Since(began).Seconds())
		cpu = append(cpu, (w.server.cpu() - spent).Seconds())
	}
	return took, cpu, nil
}

// waves measures P8w, in which each wave immediately uses the resources that the previous wave freed. It sets
// backoffSeconds to 0, because the first wave of an app without checks is otherwise observed for that long.
func (b *bench) waves() error {
	took, _, err := b.restarts(100, 1000, 0)
	if err != nil {
		return err
	}
	m := measure{ID: "P8w", What: "rolling restart in ten waves", Unit: "s", Must: 1, Moonshot: 0.5, Judged: true,
		Size: "1000 instances, 100 agents"}
	m.spread(took)
	b.add(m)
	return nil
}

// rolling measures P8, the duration of a rolling restart. A wave is a tenth of the instances. It needs one offer round,
// and the next wave can start once it is running.
func (b *bench) rolling() error {
	took, cpu, err := b.restarts(b.agents, b.replaced, 1)
	if err != nil {
		return err
	}
	waves := math.Ceil(float64(b.replaced) / (float64(b.replaced) - math.Ceil(float64(b.replaced)*leastHealth)))
	ideal := waves * offerCycle
	m := measure{ID: "P8", What: "rolling restart ÷ (waves × offer cycle)", Must: 1.5, Moonshot: 1.1, Judged: true,
		Size: fmt.Sprintf("%d instances, minimumHealthCapacity %s: %s s, ideal %.0f waves × %.0f s; %s s of CPU",
			b.replaced, number(leastHealth), number(median(took)), waves, offerCycle, number(median(cpu)))}
	var ratio []float64
	for _, s := range took {
		ratio = append(ratio, s/ideal)
	}
	m.spread(ratio)
	b.add(m)
	return nil
}
