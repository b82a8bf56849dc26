package forward

import (
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"time"
)

// deadlineBody cancels a response if the leader stops sending data. The timer runs only during a read, so a slow client
// does not trigger it.
type deadlineBody struct {
	io.ReadCloser
	timeout time.Duration
	timer   *time.Timer
}

func (b *deadlineBody) Read(p []byte) (int, error) {
	b.timer.Reset(b.timeout)
	n, err := b.ReadCloser.Read(p)
	b.timer.Stop()
	return n, err
}

func (b *deadlineBody) Close() error {
	b.timer.Stop()
	return b.ReadCloser.Close()
}

// watchedBody records whether reading the client's request body failed, so that the failure is not attributed to the
// leader.
type watchedBody struct {
	io.Reader
	failed   atomic.Bool
	hasEnded atomic.Bool // Read has returned io.EOF
	isClosed atomic.Bool
}

func (b *watchedBody) Read(p []byte) (int, error) {
	// The transport reads once more after the end. If the response has begun by then, the server has closed the body, and the
	// resulting error would make the transport close the connection in the middle of the response.
	if b.hasEnded.Load() {
		return 0, io.EOF
	}
	if b.isClosed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}

	n, err := b.Reader.Read(p)
	b.hasEnded.Store(err == io.EOF)
	if err != nil && err != io.EOF && !errors.Is(err, http.ErrBodyReadAfterClose) {
		b.failed.Store(true)
	}
	return n, err
}

// Close makes later reads fail. It leaves the client's body to the server, because closing that waits for the rest of the upload.
func (b *watchedBody) Close() error {
	b.isClosed.Store(true)
	return nil
}

// closeIfIncomplete makes a response close the connection if the body has not arrived. The server would otherwise wait for the rest
// of the upload before it sends the response. The receiver may be nil.
func (b *watchedBody) closeIfIncomplete(response http.Header) {
	if b != nil && !b.hasEnded.Load() {
		response.Set("Connection", "close")
	}
}
