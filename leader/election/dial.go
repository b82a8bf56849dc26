package election

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"stadion/core/cafile"
	"stadion/core/ctxtime"
	"stadion/core/textfile"
)

// Timeouts and limits of a connection to etcd.
const (
	DefaultDialTimeout = 10 * time.Second
	keepAliveTime      = 5 * time.Second // idle time before a connection is pinged
	keepAliveTimeout   = 3 * time.Second // time without a reply to the ping before the connection is closed
	// The flow control windows have a fixed size. Otherwise, gRPC estimates the bandwidth with a ping after each
	// response, which wakes both sides once more for every commit.
	streamWindow    = 4 << 20 // in bytes; fits about one page of results while the state is loaded
	connWindow      = 16 << 20
	dialRetryDelay  = 200 * time.Millisecond
	diagnoseTimeout = 500 * time.Millisecond
)

// reconnectParams makes the client reconnect within a second or two after an outage of any length. By default, gRPC
// waits up to two minutes between attempts.
var reconnectParams = grpc.ConnectParams{
	Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
	MinConnectTimeout: 3 * time.Second,
}

// EtcdConfig configures the connection to etcd.
type EtcdConfig struct {
	Endpoints []string    // host:port, URLs, or one file://PATH that lists them and may change
	TLS       *tls.Config // nil disables TLS
	Username  string      // empty disables authentication
	Password  string
	Timeout   time.Duration // for the initial connection; defaults to DefaultDialTimeout
	Log       *zap.Logger   // logger of the etcd client; nil discards its logs
}

// Dial connects to etcd and waits until a member with quorum responds. After Timeout, it returns the last error.
func Dial(ctx context.Context, e EtcdConfig) (*clientv3.Client, error) {
	if len(e.Endpoints) == 0 {
		return nil, errors.New("no etcd endpoint is configured")
	}
	file := endpointsFile(e.Endpoints)
	if file != "" {
		var err error
		e.Endpoints, err = readEndpoints(file)
		if err != nil {
			return nil, err
		}
	}

	if e.Timeout == 0 {
		e.Timeout = DefaultDialTimeout
	}
	if e.Log == nil {
		e.Log = zap.NewNop()
	}

	ctx, cancel := context.WithTimeout(ctx, e.Timeout)
	defer cancel()

	endpoints := strings.Join(e.Endpoints, ", ")
	monitor := newMemberMonitor(e, file)
	isMonitored := file != "" || len(e.Endpoints) > 1
	config := e.clientConfig()
	if isMonitored {
		config.DialOptions = append(config.DialOptions, grpc.WithContextDialer(monitor.dial))
	}

	c, err := clientv3.New(config)
	if err != nil {
		return nil, fmt.Errorf("connect to etcd at %s: %w", endpoints, e.addCause(err))
	}
	if isMonitored {
		go monitor.run(c)
	}

	for {
		lastErr := checkQuorum(ctx, c, e.Timeout)
		if lastErr == nil {
			return c, nil
		}
		if !ctxtime.Sleep(ctx, dialRetryDelay) {
			_ = c.Close()
			return nil, fmt.Errorf("etcd at %s is not responding: %w", endpoints, e.addCause(lastErr))
		}
	}
}

// clientConfig returns the configuration of the etcd client.
func (e EtcdConfig) clientConfig() clientv3.Config {
	options := []grpc.DialOption{
		grpc.WithConnectParams(reconnectParams),
		grpc.WithNoProxy(),
		grpc.WithChainUnaryInterceptor(requireLeaderUnary),
		grpc.WithChainStreamInterceptor(requireLeaderStream),
		grpc.WithInitialWindowSize(streamWindow),
		grpc.WithInitialConnWindowSize(connWindow),
	}

	return clientv3.Config{
		Endpoints:            e.Endpoints,
		TLS:                  e.TLS,
		Username:             e.Username,
		Password:             e.Password,
		Logger:               e.Log,
		DialTimeout:          e.Timeout,
		DialKeepAliveTime:    keepAliveTime,
		DialKeepAliveTimeout: keepAliveTimeout,
		PermitWithoutStream:  true,
		DialOptions:          options,
	}
}

// newMemberClient returns a client of one member. It has no user and no timeout, so it is created without waiting for the member.
func (e EtcdConfig) newMemberClient(endpoint string, option grpc.DialOption) (*clientv3.Client, error) {
	config := EtcdConfig{Endpoints: []string{endpoint}, TLS: e.TLS, Log: zap.NewNop()}.clientConfig()
	config.DialOptions = append(config.DialOptions, option)
	return clientv3.New(config)
}

// NewClient returns a client without waiting for a member or a quorum, for callers that examine a broken cluster. Like Dial,
// it ignores the proxy of the environment.
func NewClient(endpoints []string, config *tls.Config) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{
		Endpoints:   endpoints,
		TLS:         config,
		Logger:      zap.NewNop(),
		DialOptions: []grpc.DialOption{grpc.WithNoProxy(), grpc.WithConnectParams(reconnectParams)},
	})
}

// addCause adds the underlying cause to the client's "deadline exceeded" error, such as a closed port or a rejected
// certificate. For a rejected password, it adds textfile.PasswordHint.
func (e EtcdConfig) addCause(err error) error {
	if errors.Is(err, rpctypes.ErrAuthFailed) {
		return fmt.Errorf("%w%s", err, textfile.PasswordHint(e.Password))
	}
	if !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	for _, endpoint := range e.Endpoints {
		if cause := e.testConnection(endpoint); cause != nil {
			return fmt.Errorf("%w: %s: %w", err, endpoint, cause)
		}
	}
	return err
}

// testConnection connects to an endpoint without the etcd client and returns the TCP or TLS error, if any.
func (e EtcdConfig) testConnection(endpoint string) error {
	address, secure := strings.CutPrefix(endpoint, "https://")
	address = strings.TrimPrefix(address, "http://")
	dialer := &net.Dialer{Timeout: diagnoseTimeout}
	if !secure {
		c, err := dialer.Dial("tcp", address)
		if err != nil {
			return err
		}
		return c.Close()
	}

	cfg := e.TLS.Clone()
	if cfg == nil {
		cfg = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	cfg.NextProtos = []string{"h2"}
	c, err := tls.DialWithDialer(dialer, "tcp", address, cfg)
	if err != nil {
		return fmt.Errorf("TLS handshake: %w", err)
	}
	defer func() { _ = c.Close() }()

	// A server rejects a client certificate only after the handshake, so read from the connection once. If the read
	// times out, the server has accepted the certificate.
	_ = c.SetReadDeadline(time.Now().Add(diagnoseTimeout))
	_, err = c.Read(make([]byte, 1))
	var netErr net.Error
	hasTimedOut := errors.As(err, &netErr) && netErr.Timeout()
	if err != nil && !hasTimedOut {
		return fmt.Errorf("TLS client certificate rejected: %w", err)
	}
	return nil
}

// checkQuorum performs a linearizable read, which succeeds only if etcd has a quorum.
func checkQuorum(ctx context.Context, c *clientv3.Client, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, err := c.Get(ctx, "/", clientv3.WithCountOnly())
	if errors.Is(err, rpctypes.ErrPermissionDenied) {
		// The etcd user may have permission only for Stadion's key prefix. The denial still proves that etcd has a
		// quorum, because a member needs a quorum even to deny the read.
		return nil
	}
	return err
}

// IsAuthDisabled reports whether authentication is disabled in etcd, in which case the client silently ignores the
// configured user. It returns false after any error, because etcd lets only the root user query this status while
// authentication is enabled.
func IsAuthDisabled(ctx context.Context, c *clientv3.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	status, err := c.AuthStatus(ctx)
	return err == nil && !status.Enabled
}

// TLSFiles names the files of a TLS connection. Each field is optional.
type TLSFiles struct {
	CA, Cert, Key string
	// ServerName is the name expected in the server's certificate. Set it if that name differs from the endpoint's
	// host.
	ServerName string
}

// Config reads the files and returns the TLS configuration. Errors name the offending file.
func (f TLSFiles) Config() (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: f.ServerName}
	if f.CA != "" {
		c.RootCAs = x509.NewCertPool()
		if err := cafile.Append(c.RootCAs, f.CA); err != nil {
			return nil, err
		}
	}

	if (f.Cert == "") != (f.Key == "") {
		return nil, errors.New("a client certificate needs both a certificate and a key file")
	}
	if f.Cert != "" {
		pair, err := cafile.LoadKeyPair(f.Cert, f.Key)
		if err != nil {
			return nil, fmt.Errorf("load client certificate %s with key %s: %w", f.Cert, f.Key, err)
		}

		var lastValid atomic.Pointer[tls.Certificate]
		lastValid.Store(&pair)
		// Read the files for each connection, so that a renewed certificate is used without a restart.
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			current, err := cafile.LoadKeyPair(f.Cert, f.Key)
			if err == nil {
				lastValid.Store(&current)
			}
			return lastValid.Load(), nil
		}
	}
	return c, nil
}
