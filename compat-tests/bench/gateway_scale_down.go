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

// measureGatewayScaleDown compares the CPU time of scaling a large app to zero with and without a gateway. "stadion dev" runs all
// components in one process, so its CPU time includes the work that the gateway causes in the server.
func (b *bench) measureGatewayScaleDown() error {
	var with, without []float64
	for range max(b.rounds, minScaleDownRounds) {
		cpu, err := scaleDownInDev("", "")
		if err != nil {
			return err
		}
		without = append(without, cpu)

		dnsAddress, err := freeAddress()
		if err != nil {
			return err
		}
		cpu, err = scaleDownInDev("127.0.0.1:0", dnsAddress)
		if err != nil {
			return err
		}
		with = append(with, cpu)
	}

	details := fmt.Sprintf("%d instances; %.2f s versus %.2f s", followedInstances, median(with), median(without))
	b.record("gateway-cpu-scale-down", details, ratios(with, without)...)
	return nil
}

// scaleDownInDev returns the CPU seconds in which a new "stadion dev" scales a large app to zero. The launch of the app is not
// measured. The gateway is off if its addresses are empty.
func scaleDownInDev(httpAddress, dnsAddress string) (float64, error) {
	c, err := newDevCluster(followedAgents, "--gateway_http="+httpAddress, "--gateway_dns="+dnsAddress)
	if err != nil {
		return 0, err
	}
	defer c.close()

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
	err = c.putLargeApp(object{"instances": 0})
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
