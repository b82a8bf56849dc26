package client

import (
	"context"
	"net/url"
	"strconv"

	"stadion/core"
	"stadion/marathonapi/types"
)

// UsageQuery selects the parts of a usage response. The totals always cover all instances.
type UsageQuery struct {
	Instance      core.InstanceID // if set, only this instance is listed
	Offset, Limit int             // page of instances; Limit defaults to 50 and is at most 1,000
}

// Usage returns the measured CPU and memory usage of an app or pod and of its instances.
func (c *Client) Usage(ctx context.Context, id core.PathID, q UsageQuery) (usage types.SpecUsage, err error) {
	v := url.Values{"offset": {strconv.Itoa(q.Offset)}, "limit": {strconv.Itoa(q.Limit)}}
	if q.Instance != "" {
		v.Set("instance", string(q.Instance))
	}
	err = c.Get(ctx, "/v2/usage"+string(id)+"?"+v.Encode(), &usage)
	return usage, err
}
