package cli

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"stadion/core"
	"stadion/marathonapi/types"
)

func TestMemberIsNamedByItsNumber(t *testing.T) {
	row := func(id string, member int, status string) string {
		return fmt.Sprintf(`{"id":"db.instance-%s","spec":"/db","member":%d,"status":%q}`, id, member, status)
	}
	rows := []string{row("current", 2, "Healthy"), row("orphan", 2, "Ended"), row("one", 3, "Ended"), row("other", 3, "Ended")}

	startFakeServer(t, `{}`, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasSuffix(r.URL.Path, "/instances"):
			fmt.Fprintf(w, `{"rows":[%s]}`, strings.Join(rows, ","))
		case strings.HasSuffix(r.URL.Path, "/db.instance-current"):
			fmt.Fprint(w, rows[0])
		case strings.HasSuffix(r.URL.Path, "/db"):
			fmt.Fprint(w, `{"id":"/db","kind":"app","resident":true}`)
		default:
			fmt.Fprint(w, `{"kind":"none"}`)
		}
	})

	expectOutput(t, "", "task show /db/2", 0, "db.instance-current")
	expectOutput(t, "", "why /db/2", 0, "member 2")
	expectOutput(t, "", "task kill /db/3 --wipe", exitUsage, "several stopped instances")
	expectOutput(t, "", "exec /db/4", exitUsage, "/db has no member 4")
}

func TestSharedAgentCountsOnlyCurrentMembers(t *testing.T) {
	rows := []types.InstanceStatus{{Member: 1, Host: "a"}, {Member: 3, Host: "b"}, {Member: 4, Host: "a", Status: core.StatusEnded}}
	if got := describeSharedAgent(rows); got != "" {
		t.Errorf("beside a spare, got %q", got)
	}

	rows = append(rows, types.InstanceStatus{Spec: "/db", Member: 2, Host: "b"})
	if got := describeSharedAgent(rows); !strings.HasPrefix(got, "Members 2 and 3 of /db share the agent b") {
		t.Errorf("got %q", got)
	}
}
