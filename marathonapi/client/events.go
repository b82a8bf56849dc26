package client

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"net/http"
	"net/url"
	"time"

	"stadion/core/ctxtime"
	"stadion/marathonapi/types"
)

const (
	eventsPath         = types.EventsPath
	maxRedirects       = 10
	streamBufferBytes  = 64 << 10               // the size of the server's largest write
	defaultIdleTimeout = time.Minute            // the server sends an empty keep-alive line every 10 s
	initialBackoff     = 100 * time.Millisecond // initial reconnect backoff, which doubles each time
	maxBackoff         = 10 * time.Second       // maximum reconnect backoff
)

var errIdleTimeout = errors.New("timed out waiting for data from the server")

// Event is one event of /v2/events.
type Event struct {
	ID   string // increases within a stream; empty if the server is Marathon
	Type string
	Data json.RawMessage // an object, such as core.StatusUpdated for status_update_event
}

// Events yields events of the given types until ctx is canceled. If no types are given, it yields all of Marathon's
// event types.
//
// If the stream fails, Events yields the error. If the caller keeps iterating, Events reconnects and resumes after the
// last event that it received.
//
// If the server can no longer resume after that event, the new stream starts with a scheduler_reregistered_event,
// provided that the caller requested this event type. A caller that receives this event has missed other events and
// should reload its state.
func (c *Client) Events(ctx context.Context, eventTypes ...string) iter.Seq2[Event, error] {
	return c.EventsAfter(ctx, "", eventTypes...)
}

// EventsAfter is like Events, but it starts after the event with the given ID, which may come from AppList.EventID. If
// the ID is empty, it starts with the next event.
func (c *Client) EventsAfter(ctx context.Context, id string, eventTypes ...string) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		backoff := initialBackoff
		header := http.Header{}
		if id != "" {
			header.Set("Last-Event-ID", id)
		}

		for ctx.Err() == nil {
			stream, err := c.OpenStream(ctx, url.Values{"event_type": eventTypes}, header)
			for err == nil {
				var e Event
				e, err = stream.Next()
				if err != nil {
					stream.Close()
					break
				}

				backoff = initialBackoff
				if e.ID != "" {
					header.Set("Last-Event-ID", e.ID)
				}
				if !yield(e, nil) {
					stream.Close()
					return
				}
			}
			if ctx.Err() != nil || !yield(Event{}, err) {
				return
			}

			c.SwitchServer()                                // another server may know the leader
			ctxtime.Sleep(ctx, backoff/2+rand.N(backoff/2)) // jitter keeps clients from reconnecting together
			backoff = min(2*backoff, maxBackoff)
		}
	}
}

// Stream is a single connection to /v2/events, for callers that need to know when a connection begins and ends. Only
// one goroutine may read from it.
type Stream struct {
	Server      string // URL of the server that sends the stream, which is the leader
	body        io.ReadCloser
	lines       *bufio.Reader
	ctx         context.Context
	cancel      context.CancelCauseFunc
	idleTimer   *time.Timer // cancels ctx after idleTimeout
	idleTimeout time.Duration
	lastComment string // last comment line from the server, which gives the reason for closing the stream
}

// OpenStream connects to /v2/events with the given query. The header may contain Last-Event-ID. OpenStream returns
// after the server has registered the stream, so no later event is missed. The stream ends when ctx is canceled or
// after Options.StreamTimeout without any data.
func (c *Client) OpenStream(ctx context.Context, query url.Values, header http.Header) (*Stream, error) {
	path := eventsPath
	if data := query.Encode(); data != "" {
		path += "?" + data
	}

	header = header.Clone()
	if header == nil {
		header = http.Header{}
	}
	header.Set("Accept", "text/event-stream") // The server compares the whole header, so it must list no other type.

	s := &Stream{idleTimeout: c.idleTimeout}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	s.idleTimer = time.AfterFunc(c.idleTimeout, func() { s.cancel(errIdleTimeout) })

	res, err := c.send(s.ctx, c.streamHTTP, http.MethodGet, path, header, nil)
	if err != nil {
		s.idleTimer.Stop()
		s.cancel(nil)
		return nil, err
	}

	s.Server = res.Request.URL.Scheme + "://" + res.Request.URL.Host
	s.body = res.Body
	s.lines = bufio.NewReaderSize(res.Body, streamBufferBytes)
	if res.StatusCode != http.StatusOK {
		defer s.Close()
		data, err := io.ReadAll(io.LimitReader(res.Body, maxResponseBytes))
		if err != nil {
			return nil, fmt.Errorf("open the event stream: %w", err)
		}
		return nil, newResponse(res, data).Err()
	}
	return s, nil
}

// checkRedirect adds the credentials again when a standby redirects an event stream to the leader, because Go's HTTP
// client drops them on a redirect to another host. checkRedirect also rejects any redirect from HTTPS to HTTP. On such
// a redirect to the same host, Go would send the credentials unencrypted.
func (c *Client) checkRedirect(req *http.Request, via []*http.Request) error {
	if len(via) >= maxRedirects {
		return errors.New("too many redirects")
	}
	if via[0].URL.Scheme == "https" && req.URL.Scheme != "https" {
		return errors.New("the server redirected an HTTPS request to HTTP")
	}

	credentials := via[0].Header.Get("Authorization")
	if req.URL.Path == eventsPath && req.URL.Scheme == via[0].URL.Scheme && credentials != "" {
		req.Header.Set("Authorization", credentials)
	}
	return nil
}

// Next waits for the next event and returns it. After any error, the stream is no longer usable.
func (s *Stream) Next() (Event, error) {
	var e Event
	for {
		line, err := s.readLine()
		if err != nil {
			return Event{}, s.closeError(err)
		}

		line = bytes.TrimRight(line, "\r\n")
		if len(line) == 0 {
			if e.Data != nil {
				return e, nil
			}
			e = Event{}
			continue
		}

		name, value, _ := bytes.Cut(line, []byte(":"))
		value = bytes.TrimPrefix(value, []byte(" "))
		switch string(name) {
		case "id":
			e.ID = string(value)
		case "event":
			e.Type = string(value)
		case "data":
			if e.Data == nil {
				e.Data = make([]byte, 0, len(value))
			} else {
				e.Data = append(e.Data, '\n')
			}
			e.Data = append(e.Data, value...)
		case "": // a comment
			s.lastComment = string(value)
		}
	}
}

// readLine returns the next line, which is valid until the next call.
func (s *Stream) readLine() ([]byte, error) {
	// Most lines of a busy stream are already buffered, and need neither a timeout nor a copy.
	if buffered, _ := s.lines.Peek(s.lines.Buffered()); bytes.IndexByte(buffered, '\n') >= 0 {
		return s.lines.ReadSlice('\n')
	}

	s.idleTimer.Reset(s.idleTimeout)
	defer s.idleTimer.Stop() // Time spent in the caller must not count toward the idle timeout.
	return s.lines.ReadBytes('\n')
}

// closeError returns the error for a stream that has ended. If the stream timed out or was canceled, the error gives
// that cause. Otherwise, if the server sent a comment line before it closed the stream, the error quotes that line. In
// all other cases, the error wraps err.
func (s *Stream) closeError(err error) error {
	if cause := context.Cause(s.ctx); cause != nil {
		err = cause
	} else if errors.Is(err, io.EOF) && s.lastComment != "" {
		err = errors.New(s.lastComment)
	}
	return fmt.Errorf("event stream closed: %w", err)
}

// Close closes the stream. It is safe to call more than once, and concurrently with Next.
func (s *Stream) Close() {
	s.idleTimer.Stop()
	s.cancel(nil)
	_ = s.body.Close()
}
