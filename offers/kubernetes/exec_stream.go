package kubernetes

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/remotecommand"
	transport "k8s.io/client-go/transport/spdy"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"

	"stadion/core"
)

// terminalPingInterval keeps proxies from closing the connection of an idle terminal.
const terminalPingInterval = 5 * time.Second

var errOutputCut = core.Errorf(core.Conflict, "Kubernetes closed the connection before it reported the command's exit code. "+
	"The output may be incomplete.")

// streamExec runs the command of an exec URL and returns client-go's result. It fails if the output may be incomplete.
//
// It prefers SPDY, which the API server passes on to the container runtime unchanged. The API server translates a WebSocket
// instead, and then reports success even if its own connection to the node has lost the end of the output.
func streamExec(ctx context.Context, config *rest.Config, target *url.URL, options remotecommand.StreamOptions) error {
	upgrader, err := newExecUpgrader(config, options.Tty)
	if err != nil {
		return err
	}
	authenticated, err := rest.HTTPWrappersForConfig(config, upgrader)
	if err != nil {
		return err
	}
	executor, err := remotecommand.NewSPDYExecutorForTransports(authenticated, transport.NewUpgraderForStreaming(upgrader),
		http.MethodPost, target)
	if err != nil {
		return err
	}

	if err := executor.StreamWithContext(ctx, options); !upgrader.isRejected {
		return err
	}

	// Some proxies in front of an API server support only WebSockets. The command has not started yet.
	executor, err = remotecommand.NewWebSocketExecutor(config, http.MethodGet, target.String())
	if err != nil {
		return err
	}
	return executor.StreamWithContext(ctx, options)
}

// execUpgrader upgrades one request to an execConnection.
type execUpgrader struct {
	httpstream.UpgradeRoundTripper
	isRejected bool // The server has responded without an upgrade.
}

func newExecUpgrader(config *rest.Config, isTerminal bool) (*execUpgrader, error) {
	tlsConfig, err := rest.TLSConfigFor(config)
	if err != nil {
		return nil, err
	}

	// The node closes its socket as soon as the command has exited. A ping then resets the connection, which discards the output
	// that a slow reader has not received yet. Commands without a terminal therefore rely on TCP's keep-alive probes.
	settings := spdy.RoundTripperConfig{TLS: tlsConfig, Proxier: config.Proxy}
	if isTerminal {
		settings.PingPeriod = terminalPingInterval
	}

	roundTripper, err := spdy.NewRoundTripperWithConfig(settings)
	return &execUpgrader{UpgradeRoundTripper: roundTripper}, err
}

func (u *execUpgrader) NewConnection(response *http.Response) (httpstream.Connection, error) {
	conn, err := u.UpgradeRoundTripper.NewConnection(response)
	if err != nil {
		u.isRejected = true
		return nil, err
	}
	return execConnection{conn}, nil
}

// execConnection is a connection whose command must report an exit status.
type execConnection struct{ httpstream.Connection }

func (c execConnection) CreateStream(headers http.Header) (httpstream.Stream, error) {
	stream, err := c.Connection.CreateStream(headers)
	if err != nil || headers.Get(corev1.StreamType) != corev1.StreamTypeError {
		return stream, err
	}
	return &statusStream{Stream: stream}, nil
}

// statusStream carries the exit status, which the node sends after all output. client-go would take a missing status for success.
type statusStream struct {
	httpstream.Stream
	hasData bool
}

func (s *statusStream) Read(data []byte) (int, error) {
	n, err := s.Stream.Read(data)
	s.hasData = s.hasData || n > 0
	if errors.Is(err, io.EOF) && !s.hasData {
		return 0, errOutputCut
	}
	return n, err
}
