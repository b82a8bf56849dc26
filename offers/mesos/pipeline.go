package mesos

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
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

// window is a group of calls that are sent together.
type window struct {
	n          int
	size       func(i int) int                    // returns the body size of call i
	body       func(b []byte, i int) []byte       // appends the body of call i
	onResponse func(i int, answer *responseError) // called for each response, with nil if the call was accepted
}

// exchange sends a window of calls, reads the responses and returns the number of responses received. If any responses
// show that the stream is no longer valid, the first of them is returned as a *responseError. Any other error is a
// connection error.
func (p *pipeline) exchange(ctx context.Context, w *window) (done int, err error) {
	if err := p.connect(ctx); err != nil {
		return 0, err
	}
	p.buf = p.buf[:0]
	for i := range w.n {
		p.buf = append(p.buf, p.header...)
		p.buf = strconv.AppendInt(p.buf, int64(w.size(i)), 10)
		p.buf = append(p.buf, "\r\n\r\n"...)
		p.buf = w.body(p.buf, i)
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
	done, streamErr, err := p.readResponses(w)
	if err != nil {
		p.close() // also interrupts a blocked write
	}
	if e := <-written; err == nil && e != nil {
		p.close()
		err = e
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
	_, err = p.exchange(ctx, &window{
		n:          1,
		size:       func(int) int { return len(body) },
		body:       func(b []byte, _ int) []byte { return append(b, body...) },
		onResponse: func(_ int, respErr *responseError) { rejection = respErr },
	})
	return rejection, err
}

// readResponses reads the responses to a window. streamErr is the first response that shows that the stream is no
// longer valid. readResponses continues after such a response, because the caller needs to know which calls were
// accepted.
func (p *pipeline) readResponses(w *window) (done int, streamErr, err error) {
	for ; done < w.n; done++ {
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
		if respErr != nil && respErr.kind != nil && streamErr == nil {
			streamErr = respErr
		}
		w.onResponse(done, respErr)
		if closing {
			p.close()
			if done++; done < w.n {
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
	if p.conn != nil && time.Since(p.lastUsed) > idleCheckThreshold {
		err := p.conn.SetReadDeadline(time.Now().Add(time.Millisecond))
		if err == nil {
			_, err = p.r.Peek(1)
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			p.close()
		}
	}
	if p.conn == nil {
		conn, err := p.client.dial(ctx, p.target)
		if err != nil {
			return err
		}
		p.conn, p.r = conn, bufio.NewReaderSize(conn, 16<<10)
		p.stopAfterFunc = context.AfterFunc(ctx, func() { _ = conn.Close() })
		p.lastUsed = time.Now()
	}
	return p.conn.SetDeadline(time.Now().Add(p.client.timeout))
}

func (p *pipeline) close() {
	if p.conn != nil {
		p.stopAfterFunc()
		_ = p.conn.Close()
		p.conn = nil
	}
}

var errMalformedResponse = errors.New("malformed HTTP response from the master")

// readResponse reads one HTTP response. The closing result is true if the connection cannot be used for more requests.
// It is also true if Content-Length is missing or exceeds maxErrorBody, because the body is then not read to its end.
func readResponse(r *bufio.Reader) (status int, msg string, closing bool, err error) {
	line, err := readLine(r)
	if err != nil {
		return 0, "", true, err
	}
	if len(line) < 12 || string(line[:7]) != "HTTP/1." {
		return 0, "", true, errMalformedResponse
	}
	if status, err = strconv.Atoi(string(line[9:12])); err != nil {
		return 0, "", true, errMalformedResponse
	}
	closing = line[7] == '0'
	length := -1
	for {
		if line, err = readLine(r); err != nil {
			return 0, "", true, err
		}
		if len(line) == 0 {
			break
		}
		name, v, _ := bytes.Cut(line, []byte(":"))
		v = bytes.TrimSpace(v)
		switch {
		case len(name) == 14 && bytes.EqualFold(name, []byte("Content-Length")):
			if length, err = strconv.Atoi(string(v)); err != nil || length < 0 {
				return 0, "", true, errMalformedResponse
			}
		case len(name) == 10 && bytes.EqualFold(name, []byte("Connection")):
			closing = bytes.EqualFold(v, []byte("close"))
		}
	}
	if length == 0 {
		return status, "", closing, nil
	}
	if length < 0 {
		return status, "", true, nil
	}
	body := make([]byte, min(length, maxErrorBody))
	if _, err = io.ReadFull(r, body); err != nil {
		return 0, "", true, err
	}
	return status, string(bytes.TrimSpace(body)), closing || length > maxErrorBody, nil
}

func readLine(r *bufio.Reader) ([]byte, error) {
	line, err := r.ReadSlice('\n')
	if err != nil {
		return nil, unexpectedEOF(err)
	}
	return bytes.TrimRight(line, "\r\n"), nil
}
