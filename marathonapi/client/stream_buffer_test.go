package client

import (
	"bufio"
	"strings"
	"testing"
	"time"
)

func TestEventsOutliveTheBufferOfTheStream(t *testing.T) {
	want := []string{"first", "", "\ntwo\nlines", strings.Repeat("x", 2*streamBufferBytes), "last"}
	var text strings.Builder
	for _, data := range want {
		text.WriteString("event: e\r\ndata: " + strings.ReplaceAll(data, "\n", "\r\ndata: ") + "\r\n\r\n")
	}
	s := &Stream{
		ctx:         t.Context(),
		lines:       bufio.NewReaderSize(strings.NewReader(text.String()), streamBufferBytes),
		idleTimer:   time.NewTimer(time.Hour),
		idleTimeout: time.Hour,
	}

	var events []Event
	for range want {
		event, err := s.Next()
		if err != nil {
			t.Fatal(err)
		}
		if s.idleTimer.Stop() {
			t.Error("the idle timer runs while the caller handles an event")
		}
		events = append(events, event)
	}

	for n, event := range events {
		if string(event.Data) != want[n] {
			t.Errorf("data of event %d = %.20q, want %.20q", n, event.Data, want[n])
		}
	}
}
