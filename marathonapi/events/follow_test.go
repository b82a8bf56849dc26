package events

import (
	"testing"

	"github.com/tidwall/gjson"

	"stadion/core"
)

func TestSlowFollowerContinuesWithOldestKeptEvent(t *testing.T) {
	h := NewHub(Config{})
	payloads := h.Follow(t.Context(), 1, false)
	for n := range ringSize + 5 {
		err := h.Publish(1, uint64(n), []core.Event{{Type: "api_post_event", Body: struct{ N int }{n}}})
		if err != nil {
			t.Fatal(err)
		}
	}
	want := int64(5)
	for payload := range payloads {
		if gjson.GetBytes(payload, "N").Int() != want {
			t.Fatalf("event = %s, want number %d", payload, want)
		}
		want++
		if want == ringSize+5 {
			break
		}
	}
}
