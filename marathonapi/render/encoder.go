package render

import (
	"io"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"stadion/core"
)

// flushThreshold is the number of bytes that an encoder buffers before it writes them. maxPooledBuffer is the capacity
// of the largest buffer that is returned to the pool.
const (
	flushThreshold  = 256 << 10
	maxPooledBuffer = 2 << 20
)

// Encoder streams JSON of any length through one small buffer. After the first error, it sends nothing more.
// The zero value only collects its output, which Bytes returns. It must not be flushed.
type Encoder struct {
	buf          []byte
	out          io.Writer
	err          error
	captureDepth int // while positive, output is captured for a cache and must not be flushed
}

var encoderPool = sync.Pool{New: func() any { return &Encoder{buf: make([]byte, 0, flushThreshold+flushThreshold/4)} }}

// Stream calls write with a pooled Encoder and sends all of its output to out. It returns the first error, which is a
// DisconnectError if out failed.
func Stream(out io.Writer, write func(*Encoder)) error {
	e := encoderPool.Get().(*Encoder)
	defer func() {
		if cap(e.buf) <= maxPooledBuffer {
			e.buf = e.buf[:0]
			e.out = nil
			e.err = nil
			e.captureDepth = 0
			encoderPool.Put(e)
		}
	}()

	e.out = out
	write(e)
	e.flush()
	return e.err
}

// Bytes returns the output that has not been flushed, and the first error.
func (e *Encoder) Bytes() ([]byte, error) { return e.buf, e.err }

// Fail records an error, unless there already is one. Nothing is sent afterwards.
func (e *Encoder) Fail(err error) {
	if e.err == nil {
		e.err = err
	}
}

// FlushIfFull flushes the buffer if it has reached flushThreshold bytes.
func (e *Encoder) FlushIfFull() {
	if len(e.buf) >= flushThreshold && e.captureDepth == 0 {
		e.flush()
	}
}

func (e *Encoder) flush() {
	if e.err == nil && len(e.buf) > 0 {
		e.write(e.buf)
	}
	e.buf = e.buf[:0]
}

// DisconnectError wraps a write error, which means that the client has disconnected or stopped reading.
type DisconnectError struct{ error }

// Unwrap returns the write error.
func (g DisconnectError) Unwrap() error { return g.error }

func (e *Encoder) write(b []byte) {
	if _, err := e.out.Write(b); err != nil {
		e.err = DisconnectError{err}
	}
}

// Raw appends s unchanged.
func (e *Encoder) Raw(s string) { e.buf = append(e.buf, s...) }

// RawBytes appends data unchanged.
func (e *Encoder) RawBytes(data []byte) { e.buf = append(e.buf, data...) }

// Str appends s as a JSON string.
func (e *Encoder) Str(s string) { e.buf = appendString(e.buf, s) }

func (e *Encoder) number(n int) { e.buf = strconv.AppendInt(e.buf, int64(n), 10) }

// StrField appends a prefix such as `,"id":` unchanged, followed by a JSON string.
func (e *Encoder) StrField(prefix, value string) {
	e.Raw(prefix)
	e.Str(value)
}

// IntField appends a prefix such as `,"count":` unchanged, followed by a number.
func (e *Encoder) IntField(prefix string, n int) {
	e.Raw(prefix)
	e.number(n)
}

// StrOrNull writes s as a JSON string, or null if ok is false.
func (e *Encoder) StrOrNull(s string, ok bool) {
	if !ok {
		e.Raw("null")
		return
	}
	e.Str(s)
}

// Comma writes a comma unless *first is set, and then clears *first.
func (e *Encoder) Comma(first *bool) {
	if !*first {
		e.buf = append(e.buf, ',')
	}
	*first = false
}

// JSON appends the JSON encoding of any value. Strings are escaped only as far as JSON requires.
func (e *Encoder) JSON(v any) {
	data, err := core.EncodeJSON(v)
	if err != nil {
		e.Fail(err)
	}
	e.buf = append(e.buf, data...)
}

// Timestamp appends a timestamp in the API's format, which is UTC with milliseconds.
func (e *Encoder) Timestamp(t core.Timestamp) {
	e.buf = append(e.buf, '"')
	e.buf = append(t.Append(e.buf), '"')
}

// appendString appends s as a JSON string. It has a fast path for plain ASCII, which covers almost all strings.
func appendString(b []byte, s string) []byte {
	for i := 0; i < len(s); i++ {
		if !isPlain[s[i]] {
			escaped, err := core.EncodeJSON(strings.ToValidUTF8(s, "\uFFFD"))
			if err != nil {
				return append(b, `""`...)
			}
			return append(b, escaped...)
		}
	}

	b = append(b, '"')
	b = append(b, s...)
	return append(b, '"')
}

// isPlain marks the bytes that can be copied into a JSON string without escaping or validation. It is a table because
// this test is the largest part of the time to encode a task.
var isPlain = func() (table [256]bool) {
	for c := ' '; c < utf8.RuneSelf; c++ {
		table[c] = c != '"' && c != '\\'
	}
	return table
}()
