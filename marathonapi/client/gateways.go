package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"stadion/marathonapi/types"
)

// Gateways returns the gateways that the leader knows, sorted by ID.
func (c *Client) Gateways(ctx context.Context) ([]types.Gateway, error) {
	var list types.GatewayList
	err := c.Get(ctx, types.GatewaysPath, &list)
	return list.Gateways, err
}

// ReportGateway sends the progress of a gateway to the leader, which registers the gateway if necessary.
func (c *Client) ReportGateway(ctx context.Context, report types.GatewayReport) (types.GatewayReceipt, error) {
	var receipt types.GatewayReceipt
	err := c.Do(ctx, http.MethodPost, types.GatewaysPath, report, &receipt)
	return receipt, err
}

// RemoveGateway deregisters a gateway. It returns a core.NotFound error if the leader does not know the gateway. With
// keepLast, the last gateway stays registered.
func (c *Client) RemoveGateway(ctx context.Context, id string, keepLast bool) error {
	return c.Do(ctx, http.MethodDelete, types.GatewaysPath+"/"+url.PathEscape(id)+"?keepLast="+strconv.FormatBool(keepLast), nil, nil)
}
