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

// Promote applies up to types.MaxPromotions promotions, either all or none. It returns without waiting for the rollout. Without
// force, it fails with a Conflict error if the canaries fail most of their requests.
func (c *Client) Promote(ctx context.Context, promotions []types.Promotion, force bool) error {
	path := types.PromotePath
	if force {
		path += "?force=true"
	}
	return c.Do(ctx, http.MethodPost, path, types.PromotionRequest{Promotions: promotions}, nil)
}

// SetCanaryWeight sets the percentage of the traffic, from 0 to 100, that the canaries of one app or pod in a
// deployment receive, or all its canaries if app is empty.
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
