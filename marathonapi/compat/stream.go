package compat

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"strings"
)

// outputBufferSize is the number of translated bytes that are collected for one write.
const outputBufferSize = 32 << 10

// stream holds the state of translating one JSON response. After the first error, its methods do nothing.
type stream struct {
	*Translator
	in  *json.Decoder
	out *bufio.Writer
	err error
}

// shape reads one JSON value from a stream and writes its translation.
type shape func(*stream)

func (s *stream) token() (token json.Token) {
	if s.err == nil {
		token, s.err = s.in.Token()
	}
	return token
}

// value returns the next JSON value, or "" after an error.
func (s *stream) value() string {
	var value json.RawMessage
	if s.err == nil {
		s.err = s.in.Decode(&value)
	}
	return formatNumbers(s.Version, value)
}

func (s *stream) more() bool { return s.err == nil && s.in.More() }

func (s *stream) write(text string) {
	if s.err == nil {
		_, s.err = s.out.WriteString(text)
	}
}

// objectShape returns a shape that reads a whole object into memory and translates it.
func objectShape(translate func(*Translator, *object)) shape {
	return func(s *stream) {
		o := parseObject(s.value())
		if s.err == nil {
			translate(s.Translator, &o)
			s.write(o.String())
		}
	}
}

// listOf returns a shape that translates each element of a list.
func listOf(element shape) shape {
	return func(s *stream) {
		s.token()
		s.write("[")
		for separator := ""; s.more(); separator = "," {
			s.write(separator)
			element(s)
		}
		s.token()
		s.write("]")
	}
}

// taskListShape translates a list of tasks and omits the tasks that the release would not list.
func taskListShape(s *stream) {
	s.token()
	s.write("[")
	for separator := ""; s.more(); {
		if task := parseObject(s.value()); s.translateListedTask(&task) {
			s.write(separator + task.String())
			separator = ","
		}
	}
	s.token()
	s.write("]")
}

// inField returns a shape that translates the member with the given key and copies the rest of the object.
func inField(key string, inner shape) shape {
	return func(s *stream) {
		s.token()
		s.write("{")
		for separator := ""; s.more(); separator = "," {
			name, _ := s.token().(string)
			s.write(separator + `"` + name + `":`)
			if name == key {
				inner(s)
			} else {
				s.write(s.value())
			}
		}
		s.token()
		s.write("}")
	}
}

// ResponseWriter translates a successful JSON response while the handler writes it. Other responses pass through.
//
// The translation reads its input from a decoder, whereas the handler delivers that input by calling Write. To connect
// the two, the translation runs as a coroutine, and each Write resumes it.
type ResponseWriter struct {
	http.ResponseWriter
	translator *Translator
	shape      shape

	started bool
	resume  func() (struct{}, bool) // nil if the response passes through
	stop    func()
	pending []byte // the part of the current Write that the translation has not read
	err     error
}

// WriteHeader decides whether the response is translated.
func (w *ResponseWriter) WriteHeader(status int) {
	isJSON := strings.HasPrefix(w.Header().Get("Content-Type"), "application/json")
	isSuccess := status == http.StatusOK || status == http.StatusCreated
	if !w.started && isJSON && isSuccess {
		w.Header().Del("Content-Length")
		w.resume, w.stop = iter.Pull(w.translate)
	}
	w.started = true
	w.ResponseWriter.WriteHeader(status)
}

// Write passes a part of the response to the translation.
func (w *ResponseWriter) Write(p []byte) (int, error) {
	if !w.started {
		w.WriteHeader(http.StatusOK)
	}

	if w.resume == nil {
		return w.ResponseWriter.Write(p)
	}

	w.pending = p
	w.resume()
	w.pending = nil
	if w.err != nil {
		return 0, w.err
	}
	return len(p), nil
}

// Close ends the translation. It returns an error if the response was incomplete or could not be written.
func (w *ResponseWriter) Close() error {
	if w.stop != nil {
		w.stop()
	}
	return w.err
}

// Unwrap returns the underlying writer for http.ResponseController.
func (w *ResponseWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// translate is the coroutine. It yields whenever it needs the next Write.
func (w *ResponseWriter) translate(yield func(struct{}) bool) {
	input := readerFunc(func(p []byte) (int, error) {
		for len(w.pending) == 0 {
			if !yield(struct{}{}) {
				return 0, errIncomplete
			}
		}
		n := copy(p, w.pending)
		w.pending = w.pending[n:]
		return n, nil
	})

	s := &stream{
		Translator: w.translator,
		in:         json.NewDecoder(input),
		out:        bufio.NewWriterSize(w.ResponseWriter, outputBufferSize),
	}
	w.shape(s)
	if s.err == nil {
		s.err = s.out.Flush()
	}
	if s.err != nil {
		w.err = fmt.Errorf("translate the response to version %s: %w", s.Version, s.err)
	}
}

var errIncomplete = errors.New("the response is incomplete")

type readerFunc func([]byte) (int, error)

func (read readerFunc) Read(p []byte) (int, error) { return read(p) }
