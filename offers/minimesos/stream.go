package minimesos

import (
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/mesos/mesos-go/api/v1/lib/scheduler"
)

// message is an event that can be encoded as JSON or protobuf.
type message interface {
	Size() int
	MarshalTo([]byte) (int, error)
}

// stream is the event stream that is returned for a SUBSCRIBE call. Events are queued under the cluster's lock. The
// request's goroutine encodes and writes them in batches.
type stream struct {
	id   string
	json bool

	mu        sync.Mutex
	queue     []message
	ended     bool // close the stream after the queued events
	aborted   bool // drop the connection
	midRecord bool // write a partial record before dropping the connection
	wake      chan struct{}
}

func newStream(id string, asJSON bool) *stream {
	return &stream{id: id, json: asJSON, wake: make(chan struct{}, 1)}
}

// push queues an event. It aborts the stream if the queue grows too long.
func (s *stream) push(ev message) {
	s.mu.Lock()
	if !s.ended && !s.aborted {
		s.queue = append(s.queue, ev)
		if len(s.queue) > maxStreamQueue {
			s.aborted = true
		}
	}
	s.mu.Unlock()
	s.wakeWriter()
}

// end closes the stream after the queued events.
func (s *stream) end() {
	s.mu.Lock()
	s.ended = true
	s.mu.Unlock()
	s.wakeWriter()
}

// abort drops the connection without sending the final HTTP chunk.
func (s *stream) abort() {
	s.mu.Lock()
	s.aborted = true
	s.mu.Unlock()
	s.wakeWriter()
}

// abortMidRecord drops the connection in the middle of a record.
func (s *stream) abortMidRecord() {
	s.mu.Lock()
	s.aborted, s.midRecord = true, true
	s.mu.Unlock()
	s.wakeWriter()
}

func (s *stream) wakeWriter() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// fail sends an ERROR event and ends the stream.
func (s *stream) fail(msg string) {
	s.push(&scheduler.Event{Type: scheduler.Event_ERROR, Error: &scheduler.Event_Error{Message: msg}})
	s.end()
}

// take removes and returns the queued events. It reuses the memory of spare for the new queue.
func (s *stream) take(spare []message) (batch []message, ended, aborted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	batch, s.queue = s.queue, spare[:0]
	return batch, s.ended, s.aborted
}

// unbatchedRecords is the number of records at the start of a batch that are each sent in a separate HTTP chunk. Mesos
// sends every record in a separate chunk. minimesos combines the remaining records of a batch into larger chunks to
// save system calls.
const unbatchedRecords = 8

// run writes events until the stream ends or the client disconnects. It returns false if the caller must drop the
// connection.
func (s *stream) run(w http.ResponseWriter, clientGone <-chan struct{}, interval time.Duration, heartbeatEvent message) bool {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()

	control := http.NewResponseController(w)
	var spare []message
	var buf []byte
	for {
		batch, ended, aborted := s.take(spare)
		if aborted {
			s.writePartialRecord(w, control, heartbeatEvent)
			return false
		}

		for i, ev := range batch {
			batch[i] = nil
			buf = s.appendRecord(buf, ev)
			if i >= unbatchedRecords && i < len(batch)-1 && len(buf) < 1<<20 {
				continue
			}
			if _, err := w.Write(buf); err != nil {
				return false
			}
			if err := control.Flush(); err != nil {
				return false
			}
			buf = buf[:0]
		}

		if ended {
			return true
		}
		spare = batch
		if len(spare) > 0 {
			continue
		}

		select {
		case <-s.wake:
		case <-clientGone:
			return false
		case <-ticker.C:
			s.push(heartbeatEvent)
		}
	}
}

// writePartialRecord writes a truncated record if abortMidRecord was called.
func (s *stream) writePartialRecord(w http.ResponseWriter, control *http.ResponseController, last message) {
	s.mu.Lock()
	midRecord := s.midRecord
	s.mu.Unlock()
	if midRecord {
		record := s.appendRecord(nil, last)
		_, _ = w.Write(record[:len(record)-1]) // the connection is about to be dropped anyway
		_ = control.Flush()
	}
}

// appendRecord appends one event in RecordIO format: its length in decimal, a newline, and the encoded event.
func (s *stream) appendRecord(buf []byte, ev message) []byte {
	if s.json {
		body := appendJSON(nil, ev)
		buf = strconv.AppendInt(buf, int64(len(body)), 10)
		buf = append(buf, '\n')
		return append(buf, body...)
	}

	size := ev.Size()
	buf = strconv.AppendInt(buf, int64(size), 10)
	buf = append(buf, '\n')

	start := len(buf)
	if cap(buf)-start < size {
		grown := make([]byte, start, 2*(start+size))
		copy(grown, buf)
		buf = grown
	}
	buf = buf[:start+size]
	if n, err := ev.MarshalTo(buf[start:]); err != nil || n != size {
		panic("minimesos: marshaled event does not match its Size")
	}
	return buf
}
