package client

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/http"
)

// NewInProcess returns a client that passes its requests to handler without using the network. It buffers each response,
// so it does not support streams. A response that exceeds maxBytes results in an error.
func NewInProcess(handler http.Handler, maxBytes int) *Client {
	c, _ := New([]string{"http://localhost"}, Options{HTTP: &http.Client{Transport: handlerTransport{handler, maxBytes}}})
	return c
}

// handlerTransport is an http.RoundTripper that calls a handler directly.
type handlerTransport struct {
	handler  http.Handler
	maxBytes int
}

func (t handlerTransport) RoundTrip(req *http.Request) (res *http.Response, err error) {
	// Like an HTTP server, the transport recovers from a panic in the handler, so that only this request fails.
	defer func() {
		if p := recover(); p != nil {
			res, err = nil, fmt.Errorf("the request was aborted: %v", p)
		}
	}()

	inner := req.Clone(req.Context())
	inner.Body = cmp.Or[io.ReadCloser](req.Body, http.NoBody)
	w := &responseBuffer{header: http.Header{}, maxBytes: t.maxBytes}
	t.handler.ServeHTTP(w, inner)
	if w.err != nil {
		return nil, w.err
	}

	return &http.Response{
		StatusCode: cmp.Or(w.code, http.StatusOK),
		Header:     w.header,
		Trailer:    maps.Clone(w.header),
		Body:       io.NopCloser(&w.body),
		Request:    req,
	}, nil
}

// responseBuffer is an http.ResponseWriter that keeps the response in memory.
type responseBuffer struct {
	header   http.Header
	code     int
	body     bytes.Buffer
	maxBytes int
	err      error // set once the body has exceeded maxBytes
}

func (b *responseBuffer) Header() http.Header  { return b.header }
func (b *responseBuffer) WriteHeader(code int) { b.code = cmp.Or(b.code, code) }
func (b *responseBuffer) Flush()               {}

func (b *responseBuffer) Write(p []byte) (int, error) {
	if b.body.Len()+len(p) > b.maxBytes {
		b.err = fmt.Errorf("the API response is larger than %d bytes", b.maxBytes)
	}
	if b.err != nil {
		return 0, b.err
	}
	return b.body.Write(p)
}
