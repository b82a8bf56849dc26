package server

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"time"
)

const (
	// clientTimeout is the time for a request's headers, for the start of its body, for each writeChunkSize of a response, and between
	// two requests. Marathon lets a client be silent for that long.
	clientTimeout = 30 * time.Second
	// minBodyRate is the number of bytes that extend the timeout of a request body by one second.
	minBodyRate = 4 << 10
	// writeChunkSize is the number of response bytes that one timeout covers.
	writeChunkSize = 64 << 10
)

// withClientTimeouts keeps slow clients from holding a connection indefinitely.
func withClientTimeouts(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		control := http.NewResponseController(w)
		if r.Body != nil && r.Body != http.NoBody {
			body := &deadlineBody{ReadCloser: r.Body, control: control, start: time.Now()}
			body.extendDeadline()

			// net/http inspects the body of the original request. If that were replaced, it would delay a rejection until a client
			// that waits for "100 Continue" has sent its body.
			r = r.WithContext(r.Context())
			r.Body = body
		}

		writer := &deadlineWriter{ResponseWriter: w, control: control}
		defer writer.extendDeadline() // net/http flushes buffered data after the handler returns
		next.ServeHTTP(writer, r)
	})
}

// deadlineBody extends the read deadline in proportion to the number of bytes received.
type deadlineBody struct {
	io.ReadCloser
	control   *http.ResponseController
	start     time.Time
	bytesRead int64
}

func (b *deadlineBody) extendDeadline() {
	extension := time.Duration(b.bytesRead) * time.Second / minBodyRate
	// Ignore the error. Setting a deadline fails only for the response recorders of tests, which have no connection.
	_ = b.control.SetReadDeadline(b.start.Add(clientTimeout + extension))
}

func (b *deadlineBody) Read(buf []byte) (int, error) {
	n, err := b.ReadCloser.Read(buf)
	b.bytesRead += int64(n)
	if errors.Is(err, io.EOF) {
		// The body is complete. Clear the deadline, because it would otherwise cancel the request while the handler is
		// running.
		_ = b.control.SetReadDeadline(time.Time{})
	} else {
		b.extendDeadline()
	}
	return n, err
}

// deadlineWriter sets a write deadline for each piece of a response. It skips event streams, which set their own
// deadlines.
type deadlineWriter struct {
	http.ResponseWriter
	control *http.ResponseController
}

func (w *deadlineWriter) extendDeadline() {
	if !strings.HasPrefix(w.Header().Get("Content-Type"), "text/event-stream") {
		_ = w.control.SetWriteDeadline(time.Now().Add(clientTimeout))
	}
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
