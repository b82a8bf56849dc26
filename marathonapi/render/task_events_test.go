package render

import (
	"math/rand"
	"reflect"
	"testing"
	"testing/quick"

	"stadion/core"
)

// The random values fill every field, so the test fails if TaskEvent lacks a new one.
func TestTaskEventsEqualTheirPayloads(t *testing.T) {
	const at = core.Timestamp(1_700_000_000_012)
	bodies := []any{&core.StatusUpdated{}, core.InstanceStopping{}, &core.StatusUpdated{Message: "<a> & \"b\"\n\\ 1.0 \x7f \u2028"}}

	random := rand.New(rand.NewSource(1))
	for range 100 {
		update := randomValue[core.StatusUpdated](random)
		update.Version = at - 1
		bodies = append(bodies, &update, randomValue[core.InstanceStopping](random))
	}

	for _, body := range bodies {
		event := &core.Event{Type: "status_update_event", At: at, Body: body}
		if _, isStop := body.(core.InstanceStopping); isStop {
			event.Type = core.EventInstanceStopping
		}

		want, err := event.Payload()
		if got := TaskEvent(event); err != nil || string(got) != string(want) {
			t.Fatalf("TaskEvent = %s, want %s (error %v)", got, want, err)
		}
	}
}

func randomValue[T any](random *rand.Rand) T {
	value, _ := quick.Value(reflect.TypeFor[T](), random)
	typed, _ := reflect.TypeAssert[T](value)
	return typed
}
