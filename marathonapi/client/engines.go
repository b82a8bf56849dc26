package client

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"stadion/core"
	"stadion/marathonapi/types"
)

func enginePath(id core.PathID) string { return strings.TrimSuffix("/v2/engines"+string(id), "/") }

// Engines reports on which engine an app, pod or job runs. For a group, it reports the engine of each member. To select
// a job, pass its path below /jobs as the ID.
func (c *Client) Engines(ctx context.Context, id core.PathID) (status types.EngineStatus, err error) {
	err = c.Get(ctx, enginePath(id), &status)
	return status, err
}

// SetEngine sets the stored engine of an app, pod, job or group, and starts moving the instances that run on another
// engine. It returns without waiting for the move.
func (c *Client) SetEngine(ctx context.Context, id core.PathID, req types.EngineRequest) (result types.EngineResult, err error) {
	err = c.Do(ctx, http.MethodPut, enginePath(id), req, &result)
	return result, err
}

// Assessment reports whether the given apps, pods, jobs or groups can move to Kubernetes. The error is a conflict if the
// server has no Kubernetes engine.
func (c *Client) Assessment(ctx context.Context, ids ...string) (a types.Assessment, err error) {
	err = c.Get(ctx, requestURI("/v2/assessment", url.Values{"id": ids}), &a)
	return a, err
}
