package proxy

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"stadion/core"
)

const (
	accessLogQueueLength = 4096
	maxLogFieldBytes     = 1024
)

// logEntry is one line of the access log. It omits the URL's query string, which often contains secrets.
type logEntry struct {
	Time        time.Time   `json:"time"`
	Client      netip.Addr  `json:"client"`
	Protocol    string      `json:"protocol"`
	Method      string      `json:"method,omitempty"`
	Host        string      `json:"host,omitempty"`
	Path        string      `json:"path,omitempty"`
	Status      int         `json:"status,omitempty"`
	DurationMs  float64     `json:"durationMs"`
	BytesIn     int64       `json:"bytesIn"`
	BytesOut    int64       `json:"bytesOut"`
	App         core.PathID `json:"app,omitempty"`
	Version     string      `json:"version,omitempty"`
	Target      string      `json:"target,omitempty"`
	UserAgent   string      `json:"userAgent,omitempty"`
	Traceparent string      `json:"traceparent,omitempty"`
	Error       string      `json:"error,omitempty"`
}

// newLogEntry returns the access log entry for a TCP connection. For an HTTP request, the caller must also call
// setRequest. Both p and m may be nil.
func newLogEntry(start time.Time, client netip.Addr, p *pool, m *member, r result, reason string) *logEntry {
	entry := &logEntry{
		Time:       start.UTC(),
		Client:     client,
		Protocol:   "TCP",
		Status:     r.status,
		Error:      truncateField(reason),
		DurationMs: float64(time.Since(start).Microseconds()) / 1000,
		BytesIn:    r.bytesIn,
		BytesOut:   r.bytesOut,
	}

	if m != nil {
		entry.App = m.spec.App
		entry.Version = m.spec.Version
		entry.Target = m.address
	} else if p != nil {
		entry.App = p.App
	}
	return entry
}

// setRequest adds the details of an HTTP request to the entry.
func (e *logEntry) setRequest(r *http.Request, path string) {
	e.Protocol = truncateField(r.Proto)
	e.Method = truncateField(r.Method)
	e.Host = truncateField(r.Host)
	e.Path = truncateField(path)
	e.UserAgent = truncateField(r.UserAgent())
	e.Traceparent = truncateField(r.Header.Get("Traceparent"))
}

// truncateField returns a copy of the first maxLogFieldBytes of s. Copying prevents a queued entry from keeping a large
// request in memory.
func truncateField(s string) string { return strings.Clone(s[:min(len(s), maxLogFieldBytes)]) }

// accessLog writes entries in the background. If the writer is slow, entries are dropped so that requests are not
// delayed.
type accessLog struct {
	queue   chan *logEntry // a nil entry stops the writer
	done    chan struct{}
	dropped atomic.Uint64
}

func newAccessLog(w io.Writer) *accessLog {
	l := &accessLog{queue: make(chan *logEntry, accessLogQueueLength), done: make(chan struct{})}
	go l.write(w)
	return l
}

func (l *accessLog) add(entry *logEntry) {
	select {
	case l.queue <- entry:
	default:
		l.dropped.Add(1)
	}
}

func (l *accessLog) write(w io.Writer) {
	defer close(l.done)
	buffered := bufio.NewWriter(w)
	defer buffered.Flush()

	for entry := <-l.queue; entry != nil; entry = <-l.queue {
		err := json.NewEncoder(buffered).Encode(entry)
		if err == nil && len(l.queue) == 0 {
			err = buffered.Flush()
		}
		if err != nil {
			l.dropped.Add(1)
			buffered.Reset(w) // The writer may recover, for example when a full disk is cleaned up.
		}
	}
}

// close flushes the queued entries, unless ctx expires first. It does nothing if l is nil.
func (l *accessLog) close(ctx context.Context) {
	if l == nil {
		return
	}
	select {
	case l.queue <- nil:
	case <-ctx.Done():
	}
	select {
	case <-l.done:
	case <-ctx.Done():
	}
}
