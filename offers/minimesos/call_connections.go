package minimesos

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http/httpguts"
)

// A framework sends two or more calls per task. Most calls are small acknowledgments, and a single write often carries
// many of them. Serving these calls with net/http would use more CPU than the rest of minimesos combined. minimesos
// therefore hijacks a connection after its first protobuf scheduler call. The code in this file parses the subsequent
// calls and batches their responses. When any other kind of request arrives, the connection is handed back to net/http
// and is not hijacked again.

const (
	// connBufferSize is large enough for a batch of pipelined calls.
	connBufferSize = 64 << 10
	// maxRequestHead is the maximum size of the request line and headers, in bytes.
	maxRequestHead = 8 << 10
	// maxReusedBuffer is the largest request buffer, in bytes, that a connection keeps between calls.
	maxReusedBuffer = 1 << 20
)

// errOtherRequest means that the request must be served by net/http.
var errOtherRequest = errors.New("not a plain scheduler call")

// returnedConnKey is the context key that marks connections that were returned to net/http.
type returnedConnKey struct{}

// callConns tracks the hijacked connections of one server. It also implements net.Listener, so that the server can
// accept the connections that are handed back to net/http.
type callConns struct {
	mu       sync.Mutex
	open     map[net.Conn]bool
	returned chan net.Conn
	quit     chan struct{}
	closed   bool
	addr     net.Addr
}

func newCallConns(addr net.Addr) *callConns {
	return &callConns{open: map[net.Conn]bool{}, returned: make(chan net.Conn), quit: make(chan struct{}), addr: addr}
}

// Accept waits for the next connection that is returned to net/http.
func (f *callConns) Accept() (net.Conn, error) {
	select {
	case conn := <-f.returned:
		return conn, nil
	case <-f.quit:
		return nil, net.ErrClosed
	}
}

// Close closes the listener and all hijacked connections. It is called by http.Server.
func (f *callConns) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return nil
	}

	f.closed = true
	close(f.quit)
	for conn := range f.open {
		_ = conn.Close() // the connection is discarded either way
	}
	return nil
}

func (f *callConns) Addr() net.Addr { return f.addr }

// add registers a connection. It returns false if the server is closed.
func (f *callConns) add(conn net.Conn) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.closed {
		f.open[conn] = true
	}
	return !f.closed
}

func (f *callConns) remove(conn net.Conn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.open, conn)
}

// returnedConn is a connection that was handed back to net/http. Its Read method first returns the bytes that were read
// but not handled while the connection was hijacked.
type returnedConn struct {
	net.Conn
	r io.Reader
}

func (c *returnedConn) Read(p []byte) (int, error) { return c.r.Read(p) }

// connContext implements http.Server.ConnContext. It marks returned connections so that they are not hijacked again.
func connContext(ctx context.Context, conn net.Conn) context.Context {
	if _, ok := conn.(*returnedConn); ok {
		return context.WithValue(ctx, returnedConnKey{}, true)
	}
	return ctx
}

// hijack takes over the connection from net/http, writes the response res and serves subsequent calls. It returns false
// if the connection must stay with net/http, for example because it carries JSON calls. The caller must then write the
// response to w.
func (c *Cluster) hijack(w http.ResponseWriter, r *http.Request, contentType string, res httpResult) bool {
	conns, _ := r.Context().Value(callConnsKey{}).(*callConns)
	if conns == nil || !c.canHijack(r, contentType) {
		return false
	}

	conn, rw, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return false
	}
	if !conns.add(conn) {
		_ = conn.Close() // the master has stopped
		return true
	}

	pending, _ := rw.Reader.Peek(rw.Reader.Buffered()) // peeking at buffered bytes cannot fail
	f := &callConn{
		c: c,
		w: bufio.NewWriterSize(conn, connBufferSize),
		r: bufio.NewReaderSize(io.MultiReader(bytes.NewReader(bytes.Clone(pending)), conn), connBufferSize),
	}
	f.writeResponse(res)
	err = f.serve()
	conns.remove(conn)

	if !errors.Is(err, errOtherRequest) {
		_ = conn.Close() // the client is gone
		return true
	}
	select {
	case conns.returned <- &returnedConn{conn, io.MultiReader(bytes.NewReader(f.request), f.r)}:
	case <-conns.quit:
		_ = conn.Close() // the server is gone
	}
	return true
}

// canHijack reports whether a request and its connection are simple enough to be served without net/http.
func (c *Cluster) canHijack(r *http.Request, contentType string) bool {
	isPlainProtobuf := contentType == typeProtobuf && c.cfg.Credentials == nil
	isPersistentHTTP11 := r.ProtoMajor == 1 && r.ProtoMinor == 1 && !r.Close
	wasReturned := r.Context().Value(returnedConnKey{}) != nil
	return isPlainProtobuf && isPersistentHTTP11 && !wasReturned
}

// callConnsKey is the context key of the callConns of a server.
type callConnsKey struct{}

// callConn is a hijacked connection.
type callConn struct {
	c             *Cluster
	r             *bufio.Reader
	w             *bufio.Writer
	request       []byte // raw bytes of the current request
	dateHeader    []byte // cached Date header for responses
	dateUpdatedAt time.Time
}

// serve handles calls until the connection is closed. If it reads a request that net/http must serve, it returns
// errOtherRequest and leaves the bytes that it has read in f.request.
func (f *callConn) serve() error {
	for {
		if err := f.flushBeforeWait(); err != nil {
			return err
		}

		streamID, size, err := f.readHead()
		if err != nil {
			return errors.Join(err, f.w.Flush())
		}
		if err := f.readBody(size); err != nil {
			return errors.Join(err, f.w.Flush())
		}

		body := f.request[len(f.request)-size:]
		res, err := f.c.handleHijackedCall(body, streamID)
		if err != nil {
			return errors.Join(err, f.w.Flush())
		}
		f.writeResponse(res)
	}
}

// flushBeforeWait flushes the buffered responses, unless the headers of the next request have already arrived. In that
// case, the next response can be sent in the same write.
func (f *callConn) flushBeforeWait() error {
	if next, err := f.r.Peek(f.r.Buffered()); err == nil && bytes.Contains(next, []byte("\r\n\r\n")) {
		return nil
	}
	return f.w.Flush()
}

// readHead reads the request line and headers into f.request, and returns the stream ID and the body size.
func (f *callConn) readHead() (streamID string, size int, err error) {
	f.request = f.request[:0]
	if cap(f.request) > maxReusedBuffer {
		f.request = nil
	}

	start := 0
	hasHost := false
	size = -1
	for {
		line, err := f.r.ReadSlice('\n')
		f.request = append(f.request, line...)
		if err != nil || len(f.request) > maxRequestHead {
			isTooLong := err == nil || errors.Is(err, bufio.ErrBufferFull)
			if len(f.request) > 0 && isTooLong {
				err = errOtherRequest
			}
			return "", 0, err
		}

		header := strings.TrimSuffix(string(f.request[start:]), "\r\n")
		switch {
		case start == 0:
			if header != "POST /api/v1/scheduler HTTP/1.1" {
				return "", 0, errOtherRequest
			}
		case header == "":
			if size < 0 || size > maxBodyBytes {
				return "", 0, errOtherRequest
			}
			return streamID, size, nil
		default:
			isHost := strings.EqualFold(header[:min(len(header), len("Host:"))], "Host:")
			isSecondHost := isHost && hasHost
			if isSecondHost || !readHeader(header, &streamID, &size) {
				return "", 0, errOtherRequest
			}
			hasHost = hasHost || isHost
		}
		start = len(f.request)
	}
}

// readHeader parses one header line. It returns false if net/http must serve the request.
func readHeader(line string, streamID *string, size *int) bool {
	name, value, ok := strings.Cut(line, ":")
	if !ok || !httpguts.ValidHeaderFieldValue(value) {
		return false
	}

	value = strings.Trim(value, " \t")
	switch {
	case strings.EqualFold(name, streamHeader):
		*streamID = value
	case strings.EqualFold(name, "Content-Length"):
		n, err := strconv.ParseUint(value, 10, 31)
		if err != nil || *size >= 0 {
			return false
		}
		*size = int(n)
	case strings.EqualFold(name, "Content-Type"):
		return value == typeProtobuf
	case strings.EqualFold(name, "Accept"):
		return value == typeProtobuf || value == typeJSON
	case strings.EqualFold(name, "Host"), strings.EqualFold(name, "User-Agent"),
		strings.EqualFold(name, "Accept-Encoding"):
	default:
		return false
	}
	return true
}

// readBody appends the body to f.request.
func (f *callConn) readBody(size int) error {
	if size > f.r.Buffered() { // the client may be waiting for responses before it sends more
		if err := f.w.Flush(); err != nil {
			return err
		}
	}

	start := len(f.request)
	f.request = append(f.request, make([]byte, size)...)
	_, err := io.ReadFull(f.r, f.request[start:])
	return err
}

// handleHijackedCall handles a call from a hijacked connection. It returns errOtherRequest if net/http must serve the
// call, and net.ErrClosed if there is no leading master.
func (c *Cluster) handleHijackedCall(body []byte, streamID string) (httpResult, error) {
	call, problem := decodeCall(body, typeProtobuf)
	if problem != "" {
		return badRequest("%s", problem), nil
	}
	if problem := validateCall(call); problem != "" {
		return badRequest("Failed to validate scheduler::Call: %s", problem), nil
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	isOnStream := call.FrameworkID != nil && call.Subscribe == nil && streamID != ""
	if !isOnStream || c.faults.rejectCalls > 0 {
		return httpResult{}, errOtherRequest
	}
	if c.master == nil {
		return httpResult{}, net.ErrClosed
	}
	return c.master.serveCall(call, "", streamID), nil
}

// writeResponse buffers the response to a call.
func (f *callConn) writeResponse(res httpResult) {
	if now := time.Now(); now.Sub(f.dateUpdatedAt) >= time.Second {
		f.dateUpdatedAt = now
		f.dateHeader = append(f.dateHeader[:0], "\r\nDate: "...)
		f.dateHeader = now.UTC().AppendFormat(f.dateHeader, http.TimeFormat)
		f.dateHeader = append(f.dateHeader, "\r\nContent-Length: "...)
	}

	// Write errors can be ignored here, because bufio.Writer keeps the first error and returns it from the next Flush.
	_, _ = f.w.WriteString("HTTP/1.1 " + strconv.Itoa(res.status) + " " + http.StatusText(res.status))
	if res.body != "" {
		_, _ = f.w.WriteString("\r\nContent-Type: text/plain; charset=utf-8")
	}
	_, _ = f.w.Write(f.dateHeader)
	_, _ = f.w.WriteString(strconv.Itoa(len(res.body)) + "\r\n\r\n" + res.body)
}
