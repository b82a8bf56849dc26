package client

import (
	"context"
	"maps"
	"net/http"
	"net/url"

	"github.com/coder/websocket"

	"stadion/marathonapi/types"
)

// DialAgentFeed opens the WebSocket of package agentfeed at the server with the index n, modulo the number of servers. It does
// not search for a working server, because an agent may request no other path. The context applies only to the handshake.
func (c *Client) DialAgentFeed(ctx context.Context, n int, query url.Values, header http.Header) (*websocket.Conn, error) {
	servers := c.currentServers()
	path := types.AgentPath + "?" + query.Encode()
	return dialWebSocket(ctx, func(r *http.Request) (*http.Response, error) {
		maps.Copy(r.Header, header)
		return c.sendTo(r.Context(), servers[n%len(servers)], request{client: c.streamHTTP, method: r.Method, path: path, header: r.Header})
	})
}
