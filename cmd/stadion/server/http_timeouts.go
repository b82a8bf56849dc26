package server

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// clientTimeout is Marathon's idle timeout. It limits the total time for a request's headers and for each writeChunkSize of a
	// response. It also limits each pause within a body, and the time between two requests.
	clientTimeout = 30 * time.Second
	// minBodyRate is the number of bytes per second that a client must send of a request body.
	minBodyRate = 4 << 10
	// maxBodyLag is how far a body may fall behind minBodyRate. Sending faster earns no more than that, because a client could
	// otherwise send megabytes at once and then keep their memory for hours.
	maxBodyLag = 2 * clientTimeout
	// readChunkSize is the number of body bytes that one timeout covers at most. A read of a chunked body fills its whole buffer.
	readChunkSize = 16 << 10
	// writeChunkSize is the number of response bytes that one timeout covers.
	writeChunkSize = 64 << 10
)

// withClientTimeouts keeps slow clients from holding a connection indefinitely.
func withClientTimeouts(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		control := http.NewResponseController(w)
		writer := &deadlineWriter{ResponseWriter: w, control: control}
		if r.Body != nil && r.Body != http.NoBody {
			writer.body = &deadlineBody{ReadCloser: r.Body, control: control, credit: maxBodyLag}
			writer.body.extendDeadline()

			// net/http inspects the body of the original request. If that were replaced, it would delay a rejection until a client
			// that waits for "100 Continue" has sent its body.
			r = r.WithContext(r.Context())
			r.Body = writer.body
		}

		defer writer.extendDeadline() // net/http flushes buffered data after the handler returns
		next.ServeHTTP(writer, r)
	})
}

// deadlineBody fails a read if the client is silent for clientTimeout, or falls too far behind minBodyRate.
type deadlineBody struct {
	io.ReadCloser
	control *http.ResponseController
	credit  time.Duration // the time for which reads may still wait if no more data arrives
	// deadline is the read deadline in Unix nanoseconds, or 0 once the body is complete. A standby reads the body in another goroutine.
	deadline atomic.Int64
}

func (b *deadlineBody) extendDeadline() {
	deadline := time.Now().Add(min(b.credit, clientTimeout))
	b.deadline.Store(deadline.UnixNano())

	// Ignore the error. Setting a deadline fails only for the response recorders of tests, which have no connection.
	_ = b.control.SetReadDeadline(deadline)
}

// remaining returns the time that the client still has to send more of the body. It returns 0 if the body is nil or complete.
func (b *deadlineBody) remaining() time.Duration {
	if b == nil {
		return 0
	}
	return max(0, time.Until(time.Unix(0, b.deadline.Load())))
}

func (b *deadlineBody) Read(buf []byte) (int, error) {
	// Only the time within Read counts, because the client is not to blame while its request waits for a turn or for memory.
	start := time.Now()
	b.extendDeadline()
	n, err := b.ReadCloser.Read(buf[:min(len(buf), readChunkSize)])
	b.credit = min(maxBodyLag, b.credit-time.Since(start)+time.Duration(n)*time.Second/minBodyRate)

	if errors.Is(err, io.EOF) {
		// The body is complete. Clear the deadline, because it would otherwise cancel the request while the handler is
		// running.
		_ = b.control.SetReadDeadline(time.Time{})
		b.deadline.Store(0)
	}
	return n, err
}

// deadlineWriter sets a write deadline for each piece of a response. It skips event streams, which set their own
// deadlines.
type deadlineWriter struct {
	http.ResponseWriter
	control *http.ResponseController
	body    *deadlineBody // nil if the request has no body
}

func (w *deadlineWriter) extendDeadline() {
	if strings.HasPrefix(w.Header().Get("Content-Type"), "text/event-stream") {
		return
	}

	// net/http waits for the rest of an unread body before it sends the response.
	_ = w.control.SetWriteDeadline(time.Now().Add(w.body.remaining() + clientTimeout))
}

func (w *deadlineWriter) WriteHeader(status int) {
	w.extendDeadline()
	w.ResponseWriter.WriteHeader(status)
}

func (w *deadlineWriter) Write(b []byte) (int, error) {
	written := 0
	for {
		chunk := b[written:min(len(b), written+writeChunkSize)]
		w.extendDeadline()
		n, err := w.ResponseWriter.Write(chunk)
		written += n
		if err != nil || written >= len(b) {
			return written, err
		}
	}
}

// Unwrap lets http.ResponseController reach the connection.
func (w *deadlineWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
