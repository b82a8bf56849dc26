package alerts

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/marathonapi/types"
)

func countContaining(messages []string, part string) (n int) {
	for _, m := range messages {
		if strings.Contains(m, part) {
			n++
		}
	}
	return n
}

// A team's messages are limited across receivers and top-level groups, and the withheld messages follow later.
func TestMessagesAreLimitedPerOwner(t *testing.T) {
	r := newRig(t, Flags{})
	var all []types.AlertCondition
	for n := range 2 * teamRateLimit {
		app := &core.App{ID: core.PathID(fmt.Sprintf("/alice%d/web", n))}
		r.m.State().PutSpec(app.WithVersion(1, core.VersionInfo{Owner: core.Owner{User: "alice", Scope: "/alice0 /alice1"}}))
		all = append(all, restarting(app.ID, core.Receiver(fmt.Sprint("#a", n))))
	}
	r.m.Settle(r.now, &machine.Batch{})
	r.set(all...)
	if got := len(r.wait(time.Minute)); got != teamRateLimit {
		t.Fatalf("%d messages, want %d", got, teamRateLimit)
	}
	r.set(append(all, restarting("/bob/web", "#bob"))...)
	r.wantMessages(time.Minute, "/bob/web")
	if got := countContaining(r.wait(rateWindow), "/alice"); got != teamRateLimit {
		t.Errorf("%d withheld messages were sent later, want %d", got, teamRateLimit)
	}
}

// A team can neither fill the messages to a shared receiver nor use up that receiver's rate limit.
func TestSharedReceiverHearsEveryTeam(t *testing.T) {
	r := newRig(t, Flags{})
	all := manyRestarting(100, "#shared")
	r.set(append(all, restarting("/zoe/web", "#shared"))...)
	r.wantMessages(time.Minute, "/zoe/web")
	for n := range rateLimit {
		all = append(all, condition(core.AlertName(fmt.Sprint("Kind", n)), "/app0", "#shared"))
	}
	r.set(append(all, restarting("/zoe/web", "#shared"))...)
	if got := r.wait(time.Minute); countContaining(got, string(summaryName)) != 1 {
		t.Fatalf("messages = %q, want one summary", got)
	}
	r.set(append(slices.Clone(r.current.Conditions), condition(core.AlertAppWaiting, "/bob/web", "#shared"))...)
	r.wantMessages(time.Minute, "/bob/web")
}
