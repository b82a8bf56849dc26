package main

import (
	"fmt"
	"net/http"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

const (
	// minScaleDownRounds is higher than the usual number of rounds, because one round takes only about a second of CPU time.
	minScaleDownRounds = 11
	// scalePollInterval is long, so that the polling does not inflate the CPU time.
	scalePollInterval = 200 * time.Millisecond
)

// measureGatewayScaleDown compares the CPU time of scaling a large app to zero with and without a gateway.
func (b *bench) measureGatewayScaleDown() error {
	size := fmt.Sprintf("%d instances", followedInstances)
	return b.compareWithGateway("gateway-cpu-scale-down", size, max(b.rounds, minScaleDownRounds), scaleDownInDev)
}

// scaleDownInDev is a devWorkload that scales a large app to zero. The launch of the app is not measured.
func scaleDownInDev(c *cluster, dnsAddress string) (float64, error) {
	if err := c.putLargeApp(routedApp("large", followedInstances)); err != nil {
		return 0, err
	}

	// The result counts only if the gateway follows the app.
	if dnsAddress != "" {
		if err := awaitName(dnsAddress, "large", dnsmessage.RCodeSuccess); err != nil {
			return 0, err
		}
	}

	before := c.server.cpu()
	err := c.putLargeApp(object{"instances": 0})
	return (c.server.cpu() - before).Seconds(), err
}

// putLargeApp creates or updates the app /large, and waits until the resulting work has finished.
func (w *cluster) putLargeApp(definition object) error {
	if _, err := w.do(http.MethodPut, "/v2/apps/large", definition); err != nil {
		return err
	}

	return w.await("the deployment has finished and the server is idle", func() (bool, error) {
		isIdle, err := w.isIdle()
		used := w.server.cpu()
		time.Sleep(scalePollInterval)
		return isIdle && w.server.cpu()-used <= 2*clockTick, err
	})
}
