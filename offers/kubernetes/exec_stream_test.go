package kubernetes

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/coder/websocket"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/remotecommand"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"
)

// serveSPDY returns the handler of a node that sends output and an exit status, and then closes the connection.
func serveSPDY(status string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, _ = httpstream.Handshake(r, w, []string{"v4.channel.k8s.io"})
		streams := make(chan httpstream.Stream, 2)
		conn := spdy.NewResponseUpgrader().UpgradeResponse(w, r, func(s httpstream.Stream, _ <-chan struct{}) error {
			streams <- s
			return nil
		})
		defer conn.Close()

		result, stdout := <-streams, <-streams
		_, _ = io.WriteString(stdout, "dump")
		_, _ = io.WriteString(result, status)
	}
}

func serveOnlyWebSocket(w http.ResponseWriter, r *http.Request) {
	conn, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: []string{"v5.channel.k8s.io"}})
	if err != nil {
		return
	}
	_ = conn.Write(r.Context(), websocket.MessageBinary, []byte("\x01dump"))
	_ = conn.Close(websocket.StatusNormalClosure, "")
}

func TestBrokenWebSocketFailsTheCommand(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if conn, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: []string{"v5.channel.k8s.io"}}); err == nil {
			_ = conn.CloseNow()
		}
	}))
	defer server.Close()
	target, _ := url.Parse(server.URL)

	if err := streamExec(t.Context(), &rest.Config{Host: server.URL}, target, remotecommand.StreamOptions{Stdout: io.Discard}); err == nil {
		t.Error("streamExec() = nil, want an error")
	}
}

func TestStreamExec(t *testing.T) {
	for name, c := range map[string]struct {
		server http.HandlerFunc
		want   error
	}{
		"complete":           {serveSPDY(`{"status":"Success"}`), nil},
		"no exit status":     {serveSPDY(""), errOutputCut},
		"proxy without SPDY": {serveOnlyWebSocket, nil},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(c.server)
			defer server.Close()
			target, _ := url.Parse(server.URL)

			var output strings.Builder
			err := streamExec(t.Context(), &rest.Config{Host: server.URL}, target, remotecommand.StreamOptions{Stdout: &output})
			if !errors.Is(err, c.want) || output.String() != "dump" {
				t.Errorf("streamExec() = %v with the output %q, want %v and the whole output", err, &output, c.want)
			}
		})
	}
}
