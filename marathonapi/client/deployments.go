package client

import (
	"context"
	"net/http"
	"net/url"

	"stadion/core"
	"stadion/marathonapi/types"
)

// DeploymentStatus returns a running or finished deployment, given its ID or a unique prefix of it. If app is not empty, the
// diagnosis and the steps cover that app or pod.
func (c *Client) DeploymentStatus(ctx context.Context, id string, app core.PathID) (d types.DeploymentStatus, err error) {
	err = c.Get(ctx, "/v2/status/deployments/"+url.PathEscape(id)+appQuery(app), &d)
	return d, err
}

// Promote releases the canaries of one app or pod in a deployment, or all its canaries if app is empty. It returns without
// waiting for the rollout. Without force, it fails with a Conflict error if the canaries fail most of their requests.
func (c *Client) Promote(ctx context.Context, deployment string, app core.PathID, force bool) error {
	query := url.Values{}
	if app != "" {
		query.Set("app", string(app))
	}
	if force {
		query.Set("force", "true")
	}

	path := "/v2/deployments/" + url.PathEscape(deployment) + "/promote"
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	return c.Do(ctx, http.MethodPost, path, nil, nil)
}

// SetCanaryWeight sets the percentage of the traffic, from 0 to 100, that canaries receive. It selects them like Promote.
func (c *Client) SetCanaryWeight(ctx context.Context, deployment string, app core.PathID, percent int) error {
	body := map[string]int{"percent": percent}
	return c.Do(ctx, http.MethodPost, "/v2/deployments/"+url.PathEscape(deployment)+"/weight"+appQuery(app), body, nil)
}

func appQuery(app core.PathID) string {
	if app == "" {
		return ""
	}
	return "?app=" + url.QueryEscape(string(app))
}
