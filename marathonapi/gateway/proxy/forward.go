package proxy

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"sync"
	"time"
)

// statusClientClosed is the status that nginx logs when a client disconnects before the response is sent.
const statusClientClosed = 499

const copyBufferSize = 32 << 10

// bufferPool provides the buffers for copying bodies and streams.
type bufferPool struct{ pool sync.Pool }

var copyBuffers bufferPool

func (p *bufferPool) Get() []byte {
	if buffer, ok := p.pool.Get().(*[copyBufferSize]byte); ok {
		return buffer[:]
	}
	return make([]byte, copyBufferSize)
}

func (p *bufferPool) Put(buffer []byte) { p.pool.Put((*[copyBufferSize]byte)(buffer)) }

// newForwarder returns a ReverseProxy that delegates each step to the exchange of the request.
func newForwarder(errorLog *log.Logger) *httputil.ReverseProxy {
	return &httputil.ReverseProxy{
		Rewrite:        func(r *httputil.ProxyRequest) { exchangeOf(r.In).rewriteRequest(r.Out) },
		Transport:      exchangeTransport{},
		ModifyResponse: func(r *http.Response) error { return exchangeOf(r.Request).acceptResponse(r) },
		ErrorHandler:   func(_ http.ResponseWriter, r *http.Request, err error) { exchangeOf(r).failForward(r, err) },
		BufferPool:     &copyBuffers,
		ErrorLog:       errorLog,
	}
}

func (x *exchange) forward() {
	ctx, cancel := x.startWatchdog()
	defer cancel(nil)
	defer context.AfterFunc(x.request.Context(), func() { x.handleDeparture(ctx, cancel) })()

	// ReverseProxy closes the body that it is given. Closing the client's own body would wait for the rest of the upload, and so
	// withhold an early response.
	request := x.request.WithContext(ctx)
	if x.body != nil {
		request.Body = x.body
	}
	x.proxy.forwarder.ServeHTTP(x, request)
}

// hashKey returns the value that the backend's balancing algorithm hashes, or "" if the algorithm uses no hash.
func (x *exchange) hashKey() string {
	switch x.pool.Balance {
	case "source":
		return x.clientIP.String()
	case "uri":
		return x.path
	case "hdr":
		if http.CanonicalHeaderKey(x.pool.BalanceHeader) == "Host" {
			return x.host
		}
		return x.request.Header.Get(x.pool.BalanceHeader)
	}
	return ""
}

// acceptResponse rewrites the headers of the app's response and wraps its body to enforce inactivity timeouts.
func (x *exchange) acceptResponse(response *http.Response) error {
	x.rewriteResponse(response.Header)
	x.watchdog.setResponding()
	if response.StatusCode >= http.StatusInternalServerError {
		x.isMaintenance = isMaintenancePage(response)
		x.conclude(outcomeFailed)
	}

	if stream, ok := response.Body.(io.ReadWriteCloser); ok && response.StatusCode == http.StatusSwitchingProtocols {
		x.conclude(outcomeSucceeded) // The HTTP response is complete, whatever happens in the new protocol.
		x.status = response.StatusCode
		x.latency = time.Since(x.start)
		streams := &x.member.streams
		streams.Add(1)
		// Close the stream when the request finishes. ReverseProxy leaks it if the app switched to a protocol that the
		// client did not request.
		context.AfterFunc(response.Request.Context(), func() {
			streams.Add(-1)
			_ = stream.Close()
		})
		response.Body = &upgradedStream{stream, x, cmp.Or(x.pool.TunnelTimeout, x.proxy.limits.tunnelTimeout)}
		return nil
	}

	if response.StatusCode < http.StatusOK {
		return errors.New("the app switched protocols without naming one")
	}

	// This status has no body, so an HTTP/2 client would reject a response that announces one.
	if response.StatusCode == http.StatusNoContent {
		response.Header.Del("Content-Length")
	}

	x.bodyLength = response.ContentLength
	response.Body = &responseBody{ReadCloser: response.Body, response: response, exchange: x}
	return nil
}

// failForward sends an error response when forwarding failed before the app responded.
func (x *exchange) failForward(out *http.Request, err error) {
	cause := context.Cause(out.Context())
	var bodyErr error
	if x.body != nil && x.body.failure.Load() != nil {
		bodyErr = *x.body.failure.Load()
	}
	netErr, isNetErr := errors.AsType[net.Error](err)

	switch {
	case errors.Is(err, errNoTargets) || errors.Is(err, errTargetsBusy):
		x.fail(http.StatusServiceUnavailable, err.Error())
	case errors.Is(cause, errClientTimeout):
		x.fail(http.StatusRequestTimeout, cause.Error())
	case errors.Is(cause, errServerTimeout):
		x.conclude(outcomeOfError(err))
		x.fail(http.StatusGatewayTimeout, cause.Error())
	case errors.Is(bodyErr, errBodyTooLarge):
		x.fail(http.StatusRequestEntityTooLarge, bodyErr.Error())
	case bodyErr != nil:
		x.fail(http.StatusBadRequest, bodyErr.Error())
	case cause != nil:
		x.conclude(x.outcomeOfDeparture())
		x.fail(statusClientClosed, errClientLeft.Error())
	case !isPrintable(x.request.Header.Get("Upgrade")):
		x.fail(http.StatusBadRequest, "the Upgrade header is malformed")
	case isDialError(err):
		// As in HAProxy, this status tells the client that the app has not received the request.
		x.fail(http.StatusServiceUnavailable, "no instance accepts connections")
		x.reason = err.Error()
	case isNetErr && netErr.Timeout():
		x.fail(http.StatusGatewayTimeout, errServerTimeout.Error())
		x.reason = err.Error()
	default:
		x.conclude(outcomeOfError(err))

		// The error contains internal addresses, so write it to the access log but do not send it to the client.
		x.fail(http.StatusBadGateway, "the connection to the app failed")
		x.reason = err.Error()
	}
}

func isPrintable(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}

// responseBody is the body of the app's response.
type responseBody struct {
	io.ReadCloser
	response *http.Response
	exchange *exchange
}

func (b *responseBody) Read(buffer []byte) (int, error) {
	x := b.exchange
	x.armServerTimeout()
	x.beginWait()
	n, err := b.ReadCloser.Read(buffer)
	silence := x.endWait()

	// A body without a length may be a stream that never ends. Its client has what it was waiting for.
	if n > 0 && x.bodyLength < 0 {
		x.stopWaiting(true)
	}

	if err == io.EOF {
		x.conclude(x.outcomeOfCompleteResponse(b.response))
	} else if err != nil {
		x.member.backOffIfHostDown(err)
		x.reason = cmp.Or(context.Cause(b.response.Request.Context()), err).Error()
		x.isIncomplete = x.bodyLength >= 0
		x.conclude(b.outcomeOfInterruption(err, silence))
	}
	return n, err
}

// Close lets an upload finish that the app has confirmed early. An HTTP/1 client needs nothing beyond the announced bytes of a response,
// so its upload may pause until the watchdog expires.
func (b *responseBody) Close() error {
	x := b.exchange
	own, isOwn := b.ReadCloser.(*ownConnBody)
	if !isOwn || !x.hasUnreadBody() || !own.isUploading() {
		return b.ReadCloser.Close()
	}

	isComplete := x.request.ProtoMajor == 1 && x.bytesOut.Load() == x.bodyLength
	if err := x.controller().Flush(); err == nil && isComplete {
		<-own.conn.uploaded
	}
	return b.ReadCloser.Close()
}

// outcomeOfInterruption returns the outcome of a response whose body has ended with an error, after the app has been silent for
// the given time.
func (b *responseBody) outcomeOfInterruption(err error, silence time.Duration) outcome {
	x := b.exchange
	cause := context.Cause(b.response.Request.Context())
	isClientAtFault := x.body != nil && x.body.failure.Load() != nil

	// A quiet stream has not failed, but a body that lacks its announced length has.
	hasStalled := errors.Is(cause, errServerTimeout) && x.bodyLength >= 0
	if hasStalled || (cause == nil && !isClientAtFault) {
		return outcomeOfError(err)
	}
	return x.outcomeOfUnfinishedBody(silence)
}

// outcomeOfUnfinishedBody returns the outcome of a response whose client has left after the app was silent for the given time.
func (x *exchange) outcomeOfUnfinishedBody(silence time.Duration) outcome {
	// Leaving is the normal end of a stream.
	hasWaitedForApp := x.bodyLength >= 0 && silence >= quickRequestTime && !x.hasUnreadBody()
	if !hasWaitedForApp || !x.isWatched {
		return outcomeUnknown
	}

	// A visitor could leave a slow download only after recognizing the new version, so the target must have stalled as a whole.
	if x.member.usage().requests.waiting.hasRespondedSince(x.start) {
		return outcomeUnknown
	}
	return outcomeAbandoned
}

// upgradedStream is the connection to the app after a switch of protocols, for example to WebSocket.
type upgradedStream struct {
	io.ReadWriteCloser
	exchange *exchange
	timeout  time.Duration
}

func (s *upgradedStream) Read(buffer []byte) (int, error) {
	s.exchange.watchdog.reset(s.timeout, errTunnelTimeout)
	n, err := s.ReadWriteCloser.Read(buffer)
	s.exchange.bytesOut.Add(int64(n))
	return n, err
}

func (s *upgradedStream) Write(data []byte) (int, error) {
	s.exchange.watchdog.reset(s.timeout, errTunnelTimeout)
	s.exchange.bytesIn.Add(int64(len(data)))
	return s.ReadWriteCloser.Write(data)
}

func (s *upgradedStream) CloseWrite() error { return closeWrite(s.ReadWriteCloser) }
