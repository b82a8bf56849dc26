package render

import (
	"math/rand"
	"reflect"
	"testing"
	"testing/quick"

	"stadion/core"
)

// The random values fill every field, so the test fails if the encoder lacks a new one.
func TestTaskEventsHaveAllFields(t *testing.T) {
	const at = core.Timestamp(1_700_000_000_012)
	bodies := []any{&core.StatusUpdated{}, core.InstanceStopping{}, &core.StatusUpdated{Message: "<a> & \"b\"\n\\ 1.0 \x7f \u2028"}}

	random := rand.New(rand.NewSource(1))
	for range 100 {
		update := randomValue[core.StatusUpdated](random)
		update.Version = at - 1
		bodies = append(bodies, &update, randomValue[core.InstanceStopping](random))
	}

	for _, body := range bodies {
		want, err := core.EncodeJSON(body)
		if err != nil {
			t.Fatal(err)
		}

		var e Encoder
		if err := e.openEvent(body); err != nil || string(e.buf)+"}" != string(want) {
			t.Fatalf("body = %s}, want %s (error %v)", e.buf, want, err)
		}
	}
}

func randomValue[T any](random *rand.Rand) T {
	value, _ := quick.Value(reflect.TypeFor[T](), random)
	typed, _ := reflect.TypeAssert[T](value)
	return typed
}

// TestEventPayloads checks the JSON of events. Fields appear in Marathon's order, HTML is not escaped, unknown values are
// omitted, and the agent is null for an instance that has none.
func TestEventPayloads(t *testing.T) {
	at, err := core.ParseTimestamp("2020-05-07T09:00:00.1Z")
	if err != nil {
		t.Fatal(err)
	}
	const tail = `,"timestamp":"2020-05-07T09:00:00.100Z"}`
	plan := core.Plan{ID: "d", Steps: core.WireSteps([]core.Step{{Actions: []core.Action{{Kind: core.ActionStart, Spec: "/a"}}}}),
		Version: at}
	const planText = `"plan":{"id":"d","steps":[{"actions":[{"action":"StartApplication","app":"/a"}]}],"version":"2020-05-07T09:00:00.100Z"}`
	for _, c := range []struct {
		kind string
		body any
		want string
	}{
		{"scheduler_disconnected_event", nil, `{"eventType":"scheduler_disconnected_event"` + tail},
		{"app_terminated_event", core.AppTerminated{AppID: "/a"}, `{"appId":"/a","eventType":"app_terminated_event"` + tail},
		{"deployment_success", core.DeploymentEnd{ID: "d", Plan: plan},
			`{"id":"d",` + planText + `,"eventType":"deployment_success"` + tail},
		{"group_change_success", core.GroupChanged{GroupID: "/", Version: at},
			`{"groupId":"/","version":"2020-05-07T09:00:00.100Z","eventType":"group_change_success"` + tail},
		{"group_change_failed", core.GroupChanged{GroupID: "/", Version: at, Reason: "a < b"},
			`{"groupId":"/","version":"2020-05-07T09:00:00.100Z","reason":"a < b","eventType":"group_change_failed"` +
				tail},
		{"instance_changed_event", core.InstanceChanged{InstanceID: "a.instance-1", Condition: "Scheduled", RunSpecID: "/a",
			RunSpecVersion: at},
			`{"instanceId":"a.instance-1","condition":"Scheduled","runSpecId":"/a","agentId":null,"host":null,"runSpecVersion":"2020-05-07T09:00:00.100Z",` +
				`"timestamp":"2020-05-07T09:00:00.100Z","eventType":"instance_changed_event"}`},
		{"instance_health_changed_event", core.InstanceHealthChanged{InstanceID: "a.instance-1", RunSpecID: "/a",
			RunSpecVersion: at},
			`{"instanceId":"a.instance-1","runSpecId":"/a","healthy":null,"runSpecVersion":"2020-05-07T09:00:00.100Z",` +
				`"timestamp":"2020-05-07T09:00:00.100Z","eventType":"instance_health_changed_event"}`},
		{"framework_message_event", core.FrameworkMessage{ExecutorID: "e", SlaveID: "s", Message: []int8{-1, 65}},
			`{"executorId":"e","slaveId":"s","message":[-1,65],"eventType":"framework_message_event"` + tail},
	} {
		n := core.Event{Type: c.kind, At: at, Body: c.body}
		got, err := Event(&n)
		if err != nil || string(got) != c.want {
			t.Errorf("got  %s (%v)\nwant %s", got, err, c.want)
		}
	}
}
