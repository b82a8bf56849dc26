package mesos

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"time"
)

// pipeline sends calls over one connection with HTTP pipelining. It writes a window of requests at once and then reads
// their responses. The scheduler API requires a separate request for each call, and pipelining avoids a round trip for
// each request. The master executes the calls of one connection in order.
type pipeline struct {
	client        *client
	target        *url.URL
	header        []byte // start of each request, up to the value of Content-Length
	conn          net.Conn
	stopAfterFunc func() bool
	r             *bufio.Reader
	buf           []byte
	lastUsed      time.Time // when the connection was last known to work
}

// responseHandler receives the response to call i of a window. respErr is nil if the call was accepted.
type responseHandler func(i int, respErr *responseError)

// exchange sends a window of encoded calls, reads the responses and returns the number of responses received. If any
// responses show that the stream is no longer valid, the first of them is returned as a *responseError. Any other error
// is a connection error.
func (p *pipeline) exchange(ctx context.Context, bodies [][]byte, onResponse responseHandler) (done int, err error) {
	if err := p.connect(ctx); err != nil {
		return 0, err
	}

	p.buf = p.buf[:0]
	for _, body := range bodies {
		p.buf = append(p.buf, p.header...)
		p.buf = strconv.AppendInt(p.buf, int64(len(body)), 10)
		p.buf = append(p.buf, "\r\n\r\n"...)
		p.buf = append(p.buf, body...)
	}

	written := make(chan error, 1)
	if len(p.buf) > maxBlockingWriteBytes {
		// The requests may not fit into the socket buffers, so read the responses concurrently to avoid a deadlock.
		conn, buf := p.conn, p.buf
		go func() {
			_, err := conn.Write(buf)
			written <- err
		}()
	} else {
		_, err := p.conn.Write(p.buf)
		written <- err
	}

	done, streamErr, err := p.readResponses(len(bodies), onResponse)
	if err != nil {
		p.close() // also interrupts a blocked write
	}
	if writeErr := <-written; err == nil && writeErr != nil {
		p.close()
		err = writeErr
	}

	if cap(p.buf) > maxReusedBuffer {
		p.buf = nil
	}
	if streamErr != nil {
		return done, streamErr
	}
	return done, err
}

// exchangeOne sends a single call. It returns the master's rejection, or nil if the call was accepted. The errors are
// those of exchange.
func (p *pipeline) exchangeOne(ctx context.Context, body []byte) (rejection *responseError, err error) {
	_, err = p.exchange(ctx, [][]byte{body}, func(_ int, respErr *responseError) { rejection = respErr })
	return rejection, err
}

// readResponses reads the responses to a window of n calls. streamErr is the first response that shows that the stream
// is no longer valid. readResponses continues after such a response, because the caller needs to know which calls were
// accepted.
func (p *pipeline) readResponses(n int, onResponse responseHandler) (done int, streamErr, err error) {
	for ; done < n; done++ {
		if done%ackWindow == 0 {
			if err := p.conn.SetDeadline(time.Now().Add(p.client.timeout)); err != nil {
				return done, streamErr, err
			}
		}

		status, body, closing, err := readResponse(p.r)
		if err != nil {
			return done, streamErr, err
		}

		respErr := classifyResponse(status, body)
		invalidatesStream := respErr != nil && respErr.kind != nil
		if invalidatesStream && streamErr == nil {
			streamErr = respErr
		}
		onResponse(done, respErr)

		if closing {
			p.close()
			done++
			if done < n {
				return done, streamErr, io.ErrUnexpectedEOF
			}
			return done, streamErr, nil
		}
	}

	p.lastUsed = time.Now()
	return done, streamErr, nil
}

// connect opens a connection if there is none. An existing connection that has been idle is tested first, because the
// master may have closed it.
func (p *pipeline) connect(ctx context.Context) error {
	isIdle := p.conn != nil && time.Since(p.lastUsed) > idleCheckThreshold
	if isIdle && !p.isUsable() {
		p.close()
	}

	if p.conn == nil {
		conn, err := p.client.dial(ctx, p.target)
		if err != nil {
			return err
		}
		p.conn = conn
		p.r = bufio.NewReaderSize(conn, 16<<10)
		p.stopAfterFunc = context.AfterFunc(ctx, func() { _ = conn.Close() })
		p.lastUsed = time.Now()
	}
	return p.conn.SetDeadline(time.Now().Add(p.client.timeout))
}

// isUsable tests an idle connection with a short read. Only a timeout shows that it is still open and has no stray data.
func (p *pipeline) isUsable() bool {
	if err := p.conn.SetReadDeadline(time.Now().Add(time.Millisecond)); err != nil {
		return false
	}
	_, err := p.r.Peek(1)
	return errors.Is(err, os.ErrDeadlineExceeded)
}

func (p *pipeline) close() {
	if p.conn != nil {
		p.stopAfterFunc()
		_ = p.conn.Close()
		p.conn = nil
	}
}

// readResponse reads one HTTP response. The closing result is true if the connection cannot be used for more requests.
// It is also true if Content-Length is missing or exceeds maxErrorBody, because the body is then not read to its end.
func readResponse(r *bufio.Reader) (status int, msg string, closing bool, err error) {
	// The body is not closed, because Close would read all of it. The caller closes the connection instead.
	resp, err := http.ReadResponse(r, nil)
	if err != nil {
		return 0, "", true, err
	}
	if resp.ContentLength < 0 {
		return resp.StatusCode, "", true, nil
	}

	body := make([]byte, min(resp.ContentLength, maxErrorBody))
	if _, err := io.ReadFull(resp.Body, body); err != nil {
		return 0, "", true, err
	}

	closing = resp.Close || resp.ContentLength > maxErrorBody
	return resp.StatusCode, string(bytes.TrimSpace(body)), closing, nil
}
