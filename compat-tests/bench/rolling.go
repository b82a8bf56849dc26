package main

import (
	"fmt"
	"math"
	"net/http"
	"time"
)

const (
	offerCycle  = 1.0 // seconds between two rounds of offers of the master
	leastHealth = 0.9 // minimumHealthCapacity of P8
)

// restarts replaces all instances of an app, with a tenth of them missing at most and none on top, and tells the
// seconds and the server's CPU seconds of each round.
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

// waves is P8w: each wave takes the room that the last one has freed at once. The first one is not watched for
// backoffSeconds, as it is otherwise where an app has no checks.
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

// rolling is P8. A wave is a tenth of the instances: one round of offers launches it, and the next one may go when it
// runs.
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
