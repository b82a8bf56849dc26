package handlers

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stadion/core"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/metrics"
	"stadion/marathonapi/types"
)

// seriesFor returns the series that a server computes for an actor.
func seriesFor(t *testing.T, s *Server, actor *auth.Actor) string {
	t.Helper()
	var text strings.Builder
	r := &request{snap: s.loop.Snapshot(), actor: actor}
	if err := s.stats.registry.WriteSeries(&text, func(out *metrics.Series) { s.collectSeries(r, out) }); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

func TestSeriesAreFilteredByPermission(t *testing.T) {
	file := filepath.Join(t.TempDir(), "rules")
	if err := os.WriteFile(file, []byte("all view,system /\nteam system\nteam view /team\nnone system\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	rules, err := auth.ReadRules(file)
	if err != nil {
		t.Fatal(err)
	}

	st := twoTeams()
	for _, name := range []string{"team.report", "other.report"} {
		st.PutJob(&core.Job{Key: core.Metronome.Key(name)})
	}
	s, _ := staticServer(st)

	for user, mayView := range map[string]map[string]bool{"all": {"/team": true, "/other": true}, "team": {"/team": true}, "none": {}} {
		text := seriesFor(t, s, rules.ActorFor(user))
		for _, group := range []string{"/team", "/other"} {
			for _, sample := range []string{group, `desired{app="` + group + `/web"} 2`, `seconds{job_name="` + group + `/report"} 0`} {
				if got := strings.Contains(text, sample); got != mayView[group] {
					t.Errorf("user %s sees %s = %t in:\n%s", user, sample, got, text)
				}
			}
		}
	}
}

type formerLeader struct{ alwaysLeader }

func (formerLeader) Leading() bool { return false }

func TestFormerLeaderExportsNoApps(t *testing.T) {
	s, _ := staticServer(twoTeams())
	s.leader = formerLeader{}
	if text := seriesFor(t, s, nil); strings.Contains(text, "/team") {
		t.Errorf("a former leader exports:\n%s", text)
	}
}

func TestHealthIsNotExportedWithoutTheEngine(t *testing.T) {
	s, _ := staticServer(twoTeams())
	text := seriesFor(t, s, nil)
	if !strings.Contains(text, `running{app="/team/web"} 1`) || strings.Contains(text, `healthy{app="/team/web"}`) {
		t.Errorf("want the last known running instances and no healthy instances in:\n%s", text)
	}
}

func TestUncheckedMemberHasNoSeries(t *testing.T) {
	s, _ := staticServer(twoTeams())
	s.lastInstallation = func() types.Installation {
		return types.Installation{Members: []types.MemberStatus{
			{Name: "a", Role: types.RoleFollower}, {Name: "b", Role: types.RoleDown}, {Name: "c", Role: types.RoleUnknown},
		}}
	}

	text := seriesFor(t, s, nil)
	for sample, want := range map[string]bool{`up{member="a"} 1`: true, `up{member="b"} 0`: true, `member="c"`: false} {
		if got := strings.Contains(text, sample); got != want {
			t.Errorf("%s is exported = %t in:\n%s", sample, got, text)
		}
	}
}
