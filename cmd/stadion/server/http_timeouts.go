package server

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"time"
)

// clientTimeouts is a middleware that keeps slow clients from holding a connection indefinitely.
type clientTimeouts struct {
	body    time.Duration // initial time allowed for a request body
	rate    int           // each rate bytes of the body extend that time by one second
	writing time.Duration // timeout for writing each writePiece of a response
	next    http.Handler
}

// writePiece is the number of response bytes that one write timeout covers.
const writePiece = 64 << 10

func (p *clientTimeouts) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	control := http.NewResponseController(w)
	if r.Body != nil && r.Body != http.NoBody {
		b := &pacedBody{ReadCloser: r.Body, p: p, control: control, began: time.Now()}
		b.limit()
		r.Body = b
	}
	a := &pacedWriter{ResponseWriter: w, p: p, control: control}
	defer a.limit() // buffered data is written after the handler returns
	p.next.ServeHTTP(a, r)
}

// pacedBody extends the read deadline in proportion to the number of bytes received.
type pacedBody struct {
	io.ReadCloser
	p       *clientTimeouts
	control *http.ResponseController
	began   time.Time
	read    int64
}

func (b *pacedBody) limit() {
	earned := time.Duration(b.read) * time.Second / time.Duration(b.p.rate)
	// fails only for test recorders, which have no connection
	_ = b.control.SetReadDeadline(b.began.Add(b.p.body + earned))
}

func (b *pacedBody) Read(buf []byte) (int, error) {
	n, err := b.ReadCloser.Read(buf)
	b.read += int64(n)
	if errors.Is(err, io.EOF) {
		_ = b.control.SetReadDeadline(time.Time{}) // the deadline must not apply to the handler
	} else {
		b.limit()
	}
	return n, err
}

// pacedWriter sets a write deadline for each piece of a response. It skips event streams, which set their own
// deadlines.
type pacedWriter struct {
	http.ResponseWriter
	p       *clientTimeouts
	control *http.ResponseController
}

func (w *pacedWriter) limit() {
	if !strings.HasPrefix(w.Header().Get("Content-Type"), "text/event-stream") {
		_ = w.control.SetWriteDeadline(time.Now().Add(w.p.writing))
	}
}

func (w *pacedWriter) WriteHeader(status int) {
	w.limit()
	w.ResponseWriter.WriteHeader(status)
}

func (w *pacedWriter) Write(b []byte) (int, error) {
	done := 0
	for {
		piece := b[done:min(len(b), done+writePiece)]
		w.limit()
		n, err := w.ResponseWriter.Write(piece)
		done += n
		if err != nil || done >= len(b) {
			return done, err
		}
	}
}

// Unwrap lets http.ResponseController reach the connection.
func (w *pacedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
