package mesos

import (
	"context"
	"net/http"
)

// Probe returns an error unless this machine reaches a leading master that accepts its credentials. It does not subscribe,
// so a standby can call it.
//
// The request is a GET of the scheduler endpoint. A master checks the credentials and its own leadership before it rejects
// the method.
func (c Config) Probe(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	detector, err := newDetector(&c)
	if err != nil {
		return err
	}
	defer detector.close()

	// The masters of a list are probed concurrently, because an unresponsive master would use up the whole timeout.
	addresses := []string{c.Master}
	list, isList := detector.(*masterList)
	if isList {
		addresses = list.urls
	}

	results := make(chan error, len(addresses))
	for _, address := range addresses {
		single := c
		single.Master = address
		go func() { results <- single.probeOne(ctx) }()
	}

	// One success is enough. If all probes fail, the last error is returned.
	for range addresses {
		err = <-results
		if err == nil {
			break
		}
	}
	return err
}

// probeOne probes a configuration with a single address. A client error such as 405 counts as success, because the master
// is expected to reject the method. The exceptions are 403, and 401, which requestMaster returns as an error.
func (c Config) probeOne(ctx context.Context) error {
	response, err := requestMaster(ctx, c, http.MethodGet, schedulerPath, nil)
	if err != nil {
		return err
	}
	if response.status >= http.StatusInternalServerError || response.status == http.StatusForbidden {
		return response.err()
	}
	return nil
}
