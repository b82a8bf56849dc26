package main

import (
	"fmt"
	"math"
	"net/http"
	"time"
)

const (
	offerCycle        = 1.0 // seconds between the master's offer rounds
	minHealthCapacity = 0.9
)

// timeRestarts repeatedly restarts an app, with at most a tenth of its instances down and no extra instances. It returns
// the elapsed seconds and the server's CPU seconds for each round.
func timeRestarts(agents, instances, backoffSeconds, rounds int) (took, cpu []float64, err error) {
	w, err := newCluster(agents)
	if err != nil {
		return nil, nil, err
	}
	defer w.close()
	big := app("/big", instances)
	big["backoffSeconds"] = backoffSeconds
	big["upgradeStrategy"] = map[string]any{"minimumHealthCapacity": minHealthCapacity, "maximumOverCapacity": 0}
	if _, err := w.do(http.MethodPost, "/v2/apps", big); err != nil {
		return nil, nil, err
	}
	if err := w.await("the first version runs", w.isIdle); err != nil {
		return nil, nil, err
	}
	for range rounds {
		spent, began := w.server.cpu(), time.Now()
		if _, err := w.do(http.MethodPost, "/v2/apps/big/restart", nil); err != nil {
			return nil, nil, err
		}
		if err := w.await("the restart has ended", w.isIdle); err != nil {
			return nil, nil, err
		}
		took = append(took, time.Since(began).Seconds())
		cpu = append(cpu, (w.server.cpu() - spent).Seconds())
	}
	return took, cpu, nil
}

// measureWaves measures a rolling restart in which each wave immediately uses the resources that the previous wave freed. It sets
// backoffSeconds to 0, because the first wave of an app without checks is otherwise observed for that long.
func (b *bench) measureWaves() error {
	const agents, instances = 100, 1000
	took, _, err := timeRestarts(agents, instances, 0, b.rounds)
	if err != nil {
		return err
	}
	b.record("rolling-restart-small", fmt.Sprintf("%d instances on %d agents", instances, agents), took...)
	return nil
}

// measureRollingRestart measures the duration of a rolling restart. A wave is a tenth of the instances. It needs one offer round,
// and the next wave can start once it is running.
func (b *bench) measureRollingRestart() error {
	took, cpu, err := timeRestarts(b.agents, b.replaced, 1, max(b.rounds/2, 1))
	if err != nil {
		return err
	}
	waves := math.Ceil(float64(b.replaced) / (float64(b.replaced) - math.Ceil(float64(b.replaced)*minHealthCapacity)))
	ideal := waves * offerCycle
	details := fmt.Sprintf("%d instances took %s s and %s s of CPU time; %.0f offer cycles take %.0f s",
		b.replaced, formatNumber(median(took)), formatNumber(median(cpu)), waves, ideal)
	b.record("rolling-restart-large", details, scaled(took, 1/ideal)...)
	return nil
}
