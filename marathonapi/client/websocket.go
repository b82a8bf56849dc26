package client

import (
	"context"
	"net/http"

	"github.com/coder/websocket"
)

// handshake sends the headers of a WebSocket's upgrade request to a server of its choice, and adds the credentials.
type handshake func(*http.Request) (*http.Response, error)

func (h handshake) RoundTrip(r *http.Request) (*http.Response, error) { return h(r) }

// dialWebSocket opens a WebSocket. It returns a *core.Error if the server rejects the request.
func dialWebSocket(ctx context.Context, send handshake) (*websocket.Conn, error) {
	// The library would wrap this error in one that names the placeholder URL.
	var sendErr error
	transport := handshake(func(r *http.Request) (res *http.Response, _ error) {
		res, sendErr = send(r)
		return res, sendErr
	})

	conn, res, err := websocket.Dial(ctx, "http://server", &websocket.DialOptions{HTTPClient: &http.Client{Transport: transport}})
	switch {
	case sendErr != nil:
		return nil, sendErr
	case res != nil && res.StatusCode != http.StatusSwitchingProtocols:
		return nil, responseError(res)
	}
	return conn, err
}
