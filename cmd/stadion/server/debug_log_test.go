package server

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"stadion/core"
	"stadion/offers"
)

// TestDebugLog checks that the loop's inputs and outputs are logged at debug level only.
func TestDebugLog(t *testing.T) {
	some := []offers.Resource{{Name: "cpus", Value: 1}, {Name: "cpus", Value: 2}, {Name: "ports", Type: offers.Ranges}}
	refuse := 120.0
	many := make([]offers.Offer, maxLoggedOffers+3)
	for n := range many {
		many[n] = offers.Offer{ID: fmt.Sprint("o", n), Agent: &core.AgentInfo{Host: "a"}}
	}
	call := func(c offers.Call) func(debugLog) {
		return func(d debugLog) { loggedCaller{d, quietCaller{}}.Send([]offers.Call{c}) }
	}
	accept := func(op offers.Operation) func(debugLog) {
		return call(offers.Accept{AgentID: "S1", Operations: []offers.Operation{op}})
	}
	event := func(e offers.Event) func(debugLog) { return func(d debugLog) { d.logEvent(e) } }
	notice := func(kind string, body any) func(debugLog) {
		return func(d debugLog) { d.logPublished([]core.Event{{Type: kind, Body: body}}) }
	}
	for _, c := range []struct {
		tell  func(debugLog)
		text  string
		field string
		want  any
		lines int
	}{
		{event(offers.ResourceOffers{Offers: []offers.Offer{{Agent: &core.AgentInfo{Host: "a"}, Resources: some}}}),
			"offer received", "cpus", 3.0, 1},
		{event(offers.ResourceOffers{Offers: many}), "more offers received", "offers", int64(3), maxLoggedOffers + 1},
		{event(offers.OfferRescinded{OfferID: "o1"}), "offer rescinded", "offer", "o1", 1},
		{event(offers.StatusUpdate{State: "TASK_FAILED", Message: "exit 1"}), "task status", "message", "exit 1", 1},
		{event(offers.Failure{AgentID: "S1"}), "agent or executor lost", "agent", "S1", 1},
		{call(offers.Decline{OfferIDs: []string{"o1"}, RefuseSeconds: &refuse}), "offers declined", "seconds", 120.0,
			1},
		{call(offers.Decline{OfferIDs: []string{"o1"}}), "offers declined", "seconds", 5.0, 1},
		{call(offers.Kill{TaskID: "t1"}), "killing task", "task", "t1", 1},
		{call(offers.Reconcile{}), "reconciling tasks", "tasks", int64(0), 1},
		{call(offers.Revive{Roles: []string{"*"}}), "reviving offers", "roles", []any{"*"}, 1},
		{call(offers.Suppress{Roles: []string{"*"}}), "suppressing offers", "roles", []any{"*"}, 1},
		{call(offers.UpdateFramework{Roles: []string{"*"}}), "updating roles", "roles", []any{"*"}, 1},
		{accept(offers.Operation{Launch: &offers.TaskInfo{TaskID: "t1"}}), "launch", "task", "t1", 1},
		{accept(offers.Operation{LaunchGroup: &offers.TaskGroup{Executor: offers.ExecutorInfo{ID: "e1"}}}), "launch",
			"executor", "e1", 1},
		{accept(offers.Operation{Reserve: some}), "reserve", "cpus", 3.0, 1},
		{accept(offers.Operation{Unreserve: some}), "unreserve", "cpus", 3.0, 1},
		{accept(offers.Operation{Create: some}), "create volumes", "volumes", int64(3), 1},
		{accept(offers.Operation{Destroy: some}), "destroy volumes", "agent", "S1", 1},
		{notice("deployment_step_success", core.DeploymentStep{Plan: core.Plan{ID: "d1"}}), "deployment_step_success",
			"deployment", "d1", 1},
		{notice("deployment_failed", core.DeploymentEnd{ID: "d1", Reason: "canceled"}), "deployment_failed", "reason",
			"canceled", 1},
	} {
		loud, lines := observer.New(zapcore.DebugLevel)
		c.tell(debugLog{zap.New(loud)})
		if lines.Len() != c.lines {
			t.Errorf("%s: %d lines", c.text, lines.Len())
			continue
		}
		last := lines.All()[c.lines-1]
		if got := last.ContextMap()[c.field]; last.Message != c.text || fmt.Sprint(got) != fmt.Sprint(c.want) {
			t.Errorf("%s: %s has %s %v, want %v", c.text, last.Message, c.field, got, c.want)
		}
		calm, lines := observer.New(zapcore.InfoLevel)
		if c.tell(debugLog{zap.New(calm)}); lines.Len() > 0 {
			t.Errorf("%s: logged although debug logging is disabled", c.text)
		}
	}
}

type quietCaller struct{}

func (quietCaller) Send([]offers.Call) {}

// TestLogLevel checks that a temporary level reverts to the original level, even if it is set twice.
func TestLogLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := logLevel{level: zap.NewAtomicLevel()}
		set := func(level string, back time.Duration) {
			t.Helper()
			if err := s.SetLevel("ROOT", level, back); err != nil {
				t.Error(err)
			}
		}
		var got []string
		after := func(d time.Duration) {
			time.Sleep(d) // uses synctest's fake clock
			synctest.Wait()
			got = append(got, s.Levels()["ROOT"])
		}
		set("info", 0)
		set("trace", time.Minute)
		after(40 * time.Second)
		set("debug", time.Minute)
		after(40 * time.Second)
		after(40 * time.Second)
		set("debug", time.Minute)
		set("warn", 0)
		after(2 * time.Minute)
		if want := []string{"debug", "debug", "info", "warn"}; !slices.Equal(got, want) {
			t.Errorf("%v, want %v", got, want)
		}
		var bad *core.Error
		if err := s.SetLevel("ROOT", "loud", 0); !errors.As(err, &bad) || bad.Kind != core.Invalid {
			t.Errorf("loud: %v", err)
		}
	})
}
