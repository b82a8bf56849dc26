package probe

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"stadion/core/dial"
	"stadion/leader/machine"
)

const (
	// maxBodyBytes limits the body that is read, and that a readiness check with preserveLastResponse keeps.
	maxBodyBytes = 64 << 10
	// maxResponseBytes limits the whole response. Marathon accepts 64 headers of 8 KiB each.
	maxResponseBytes = 1 << 20
	// drainTimeout limits the wait for a body that is not needed. Reading the body spares the task a reset connection.
	drainTimeout = 250 * time.Millisecond
)

var statusLine = regexp.MustCompile(`^HTTP/\d\.\d[ \t]+([1-9]\d\d)\b`)

// response is the result of an HTTP request.
type response struct {
	status      int
	body        []byte // may be incomplete
	isConnected bool   // the task has accepted a connection, even if the request failed afterwards
}

func addressOf(probe *machine.Probe) string {
	return net.JoinHostPort(probe.Host, strconv.Itoa(probe.Port))
}

// userAgent is the value that Marathon 1.11 sends. Log filters and access rules of apps match it.
const userAgent = "akka-http/10.1.11"

func urlOf(probe *machine.Probe) string {
	return strings.ToLower(probe.Protocol) + "://" + addressOf(probe) + "/" + strings.TrimPrefix(probe.Path, "/")
}

// get sends the request of a probe. It does not use http.Client, which rejects malformed headers, incomplete bodies and
// responses that arrive before the request. Marathon accepts such servers, so their tasks must stay healthy.
func get(ctx context.Context, probe *machine.Probe) (response, error) {
	request, err := http.NewRequest(http.MethodGet, urlOf(probe), nil)
	if err != nil {
		return response{}, fmt.Errorf("invalid path or host: %w", errors.Unwrap(err)) // The path may contain a token.
	}
	request.Close = true
	request.Header.Set("User-Agent", userAgent)

	conn, isConnected, err := connect(ctx, probe)
	if err != nil {
		return response{isConnected: isConnected}, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	_ = request.Write(conn) // A server may respond and disconnect without reading the request.

	res := response{isConnected: true}
	reader := bufio.NewReader(io.LimitReader(conn, maxResponseBytes))
	var body io.Reader
	for res.status < http.StatusOK {
		interim := res
		res.status, body, err = readHead(reader)
		switch {
		case err != nil && interim.status != 0:
			return interim, nil
		case err != nil:
			return res, fmt.Errorf("read the response from %s: %w", addressOf(probe), cmp.Or(ctx.Err(), err))
		case res.status == http.StatusSwitchingProtocols:
			return res, nil
		}
	}

	if !probe.PreserveResponse {
		_ = conn.SetReadDeadline(time.Now().Add(drainTimeout)) // If this fails, so does the read.
	}
	res.body, _ = io.ReadAll(io.LimitReader(body, maxBodyBytes)) // Only the status decides.
	return res, nil
}

// readHead reads a status line and the headers, and returns a reader for the body. It skips malformed headers.
func readHead(reader *bufio.Reader) (status int, body io.Reader, err error) {
	line, err := reader.ReadString('\n')
	match := statusLine.FindStringSubmatch(line)
	if match == nil {
		return 0, nil, cmp.Or(err, errors.New("it does not start with an HTTP status line"))
	}
	status, _ = strconv.Atoi(match[1]) // The pattern matches only digits.

	length := int64(maxBodyBytes)
	body = reader
	for err == nil && strings.TrimSpace(line) != "" {
		line, err = reader.ReadString('\n')
		name, value, _ := strings.Cut(strings.ToLower(line), ":")
		switch {
		case name == "content-length":
			length, _ = strconv.ParseInt(strings.TrimSpace(value), 10, 64) // An invalid length counts as 0.
		case name == "transfer-encoding" && strings.Contains(value, "chunked"):
			body = httputil.NewChunkedReader(reader)
		}
	}

	if err != nil && !errors.Is(err, io.EOF) {
		return 0, nil, err
	}
	return status, io.LimitReader(body, length), nil
}

// cipherSuites lists every suite that Go implements. A probe sends no credentials and does not verify certificates, so
// weak suites cost it no security.
var cipherSuites = func() (ids []uint16) {
	for _, suite := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		ids = append(ids, suite.ID)
	}
	return ids
}()

// connect opens the connection of an HTTP or HTTPS probe, and reports whether the task has accepted a TCP connection.
// Old servers may reject a recent version or a server name, or sign with SHA-1, which Go accepts only before TLS 1.2. A
// failed handshake is therefore repeated with older versions and, as in Marathon, without a server name.
func connect(ctx context.Context, probe *machine.Probe) (net.Conn, bool, error) {
	var handshakeErr error
	serverName := probe.Host
	for _, version := range []uint16{tls.VersionTLS13, tls.VersionTLS12, tls.VersionTLS11, tls.VersionTLS10} {
		conn, err := dial.Dialer{}.DialContext(ctx, "tcp", addressOf(probe))
		if err != nil {
			return nil, handshakeErr != nil, cmp.Or(handshakeErr, err)
		}
		if !strings.EqualFold(probe.Protocol, "HTTPS") {
			return conn, true, nil
		}

		secure := tls.Client(conn, &tls.Config{
			InsecureSkipVerify: true,
			ServerName:         serverName,
			MinVersion:         tls.VersionTLS10,
			MaxVersion:         version,
			CipherSuites:       cipherSuites,
			Renegotiation:      tls.RenegotiateFreelyAsClient,
			// Some old servers hang on the large hello that post-quantum keys require.
			CurvePreferences: []tls.CurveID{tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521},
		})
		err = secure.HandshakeContext(ctx)
		if err == nil {
			return secure, true, nil
		}

		_ = conn.Close()
		handshakeErr = cmp.Or(handshakeErr, fmt.Errorf("HTTPS handshake with %s: %w", addressOf(probe), err))
		serverName = ""
	}
	return nil, true, handshakeErr
}
