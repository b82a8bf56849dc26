package marathonapi

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"stadion/core"
	"stadion/marathonapi/events"
)

// spillAt is the number of bytes that an encoder buffers before it writes them. keptBuffer is the capacity of the
// largest buffer that is returned to the pool.
const (
	spillAt    = 256 << 10
	keptBuffer = 2 << 20
)

// encoder streams JSON of any length through one small buffer. After the first error, it sends nothing more.
type encoder struct {
	b       []byte
	out     io.Writer
	err     error
	hold    int // while positive, spill does not flush, because the output is being captured for a cache
	seconds [64]second
}

// second caches the formatted form of one second. The timestamps in a response often repeat or are close together.
type second struct {
	at   int64
	text [19]byte
}

var encoders = sync.Pool{New: func() any { return &encoder{b: make([]byte, 0, spillAt+spillAt/4)} }}

// stream responds with status 200 and the JSON that write encodes.
func (r *request) stream(write func(*encoder)) error {
	e := encoders.Get().(*encoder)
	defer func() {
		if cap(e.b) <= keptBuffer {
			e.b, e.out, e.err, e.hold = e.b[:0], nil, nil, 0
			encoders.Put(e)
		}
	}()
	h := r.Response().Header()
	h.Set("Content-Type", typeJSON)
	e.out = r.Response()
	write(e)
	e.flush()
	if e.err != nil {
		return fmt.Errorf("encode %s: %w", r.Request().URL.Path, e.err)
	}
	return nil
}

// spill flushes the buffer if it has reached spillAt bytes.
func (e *encoder) spill() {
	if len(e.b) >= spillAt && e.hold == 0 {
		e.flush()
	}
}

func (e *encoder) flush() {
	if e.err == nil && len(e.b) > 0 {
		e.write(e.b)
	}
	e.b = e.b[:0]
}

// goneError wraps a write error, which means that the client has disconnected or stopped reading.
type goneError struct{ error }

func (g goneError) Unwrap() error { return g.error }

func (e *encoder) write(b []byte) {
	if _, err := e.out.Write(b); err != nil {
		e.err = goneError{err}
	}
}

func (e *encoder) raw(s string)             { e.b = append(e.b, s...) }
func (e *encoder) text(s string)            { e.b = appendString(e.b, s) }
func (e *encoder) number(n int)             { e.b = strconv.AppendInt(e.b, int64(n), 10) }
func (e *encoder) field(name, value string) { e.raw(name); e.text(value) }
func (e *encoder) count(name string, n int) { e.raw(name); e.number(n) }

// comma writes a comma unless *first is set, and then clears *first.
func (e *encoder) comma(first *bool) {
	if !*first {
		e.b = append(e.b, ',')
	}
	*first = false
}

// json appends any value. Strings are escaped only as far as JSON requires.
func (e *encoder) json(v any) {
	t, err := core.EncodeJSON(v)
	if err != nil && e.err == nil {
		e.err = err
	}
	e.b = append(e.b, t...)
}

// stamp appends a timestamp in the API's format, which is UTC with milliseconds.
func (e *encoder) stamp(t core.Timestamp) {
	ms := int64(t)
	if ms <= 0 {
		e.text(t.String())
		return
	}
	at := ms / 1000
	s := &e.seconds[at%int64(len(e.seconds))]
	if s.at != at {
		s.at = at
		copy(s.text[:], t.String())
	}
	e.b = append(e.b, '"')
	e.b = append(e.b, s.text[:]...)
	f := ms % 1000
	e.b = append(e.b, '.', byte('0'+f/100), byte('0'+f/10%10), byte('0'+f%10), 'Z', '"')
}

// appendString appends s as a JSON string. It has a fast path for plain ASCII, which covers almost all strings.
func appendString(b []byte, s string) []byte {
	for i := 0; i < len(s); i++ {
		if c := s[i]; c < ' ' || c == '"' || c == '\\' || c >= utf8.RuneSelf {
			t, err := core.EncodeJSON(strings.ToValidUTF8(s, "\uFFFD"))
			if err != nil {
				return append(b, `""`...)
			}
			return append(b, t...)
		}
	}
	b = append(b, '"')
	b = append(b, s...)
	return append(b, '"')
}

// answer responds with a value that is small enough to be encoded in memory.
func (r *request) answer(status int, v any) error {
	if err := r.memory().reserveForEncoding(v); err != nil {
		return err
	}
	t, err := core.EncodeJSON(v)
	if err != nil {
		return err
	}
	// With a known length, the response can be completed before the handler returns. Compression removes the header.
	r.Response().Header().Set("Content-Length", strconv.Itoa(len(t)))
	return r.Blob(status, typeJSON, t)
}

// unchanged sets the ETag header for the snapshot. If the client already has that version, it responds with 304 and
// returns true. The tag identifies a batch, so clients can also use it as the Last-Event-ID for /v2/events.
func (r *request) unchanged() bool {
	tag := `W/"` + events.ID(r.snap.Term, r.snap.Seq, 0) + `"`
	r.Response().Header().Set("ETag", tag)
	for part := range strings.SplitSeq(r.Request().Header.Get("If-None-Match"), ",") {
		if p := strings.TrimSpace(part); p == tag || p == tag[2:] {
			r.Response().WriteHeader(http.StatusNotModified)
			return true
		}
	}
	return false
}
