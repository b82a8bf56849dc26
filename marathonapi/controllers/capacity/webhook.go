package capacity

import (
	"context"
	"fmt"
	"net/url"
	"sync"

	"stadion/marathonapi/controllers/notify"
	"stadion/marathonapi/types"
)

func isHTTPURL(address string) bool {
	u, err := url.Parse(address)
	if err != nil {
		return false
	}
	return (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != ""
}

// callWebhook sends a pool's signal if it has changed since the last delivery, or if the pool's cooldown has passed
// since that delivery. After a failed delivery, the next round tries again with its own, newer signal.
func (c *Controller) callWebhook(ctx context.Context, cluster *cluster, signals []types.CapacitySignal) error {
	address := c.cfg.WebhookURL()
	if address == "" {
		return nil
	}

	var requests sync.WaitGroup
	errs := make([]error, len(signals))
	for n, p := range cluster.pools {
		state, signal := c.poolState(cluster, p), &signals[n]
		isDelivered := state.delivered != nil && isSameRecommendation(state.delivered, signal)
		if isDelivered && cluster.now.Sub(state.deliveredAt) < p.CoolDown {
			continue
		}

		requests.Go(func() {
			// If the request times out, it is unknown whether the receiver has the old or the new signal.
			state.delivered = nil
			errs[n] = notify.PostJSON(ctx, address, "", signal)
			if errs[n] == nil {
				state.delivered = signal
				state.deliveredAt = cluster.now
			}
		})
	}
	requests.Wait()

	for n, err := range errs {
		if err != nil {
			return fmt.Errorf("cannot deliver the signal for %s to the webhook: %w", signals[n].Value, err)
		}
	}
	return nil
}
