package jobs_test

import (
	"context"
	"errors"
	"html"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"stadion/marathonapi/auth"
	"stadion/marathonapi/handlers"
)

// soleLeader is the election of a server without standbys.
type soleLeader struct{}

func (soleLeader) Leader() (string, bool)   { return "127.0.0.1:8080", true }
func (soleLeader) Changed() <-chan struct{} { return nil }
func (soleLeader) Leading() bool            { return true }
func (soleLeader) Abdicate(context.Context, handlers.Abdication) error {
	return errors.ErrUnsupported
}

var plannedInput = regexp.MustCompile(`name="planned" value="([^"]*)"`)

// submitForm posts alternating names and values to a page of the web UI, and returns the status and the page.
func (r *rig) submitForm(path string, pairs ...string) (int, string) {
	form := url.Values{}
	if m := plannedInput.FindStringSubmatch(r.send("GET /ui/"+path, "").Body.String()); m != nil {
		form.Set("planned", m[1])
	}
	for n := 0; n < len(pairs); n += 2 {
		form.Set(pairs[n], pairs[n+1])
	}
	w := r.send("POST /ui/"+path, form.Encode(), "Content-Type", "application/x-www-form-urlencoded")
	return w.Code, html.UnescapeString(w.Body.String())
}

func TestUIChecksPermissionsOnJobs(t *testing.T) {
	file := filepath.Join(t.TempDir(), "rules")
	if err := os.WriteFile(file, []byte("stranger * /jobs/other\nviewer view /\nowner * /jobs/team\n"),
		0o600); err != nil {
		t.Fatal(err)
	}
	r := newRig(t)
	rules, err := auth.ReadRules(file)
	r.check(err)
	r.create("team.old", "", "")
	for _, user := range []string{"stranger", "viewer", "owner"} {
		r.actor = rules.ActorFor(user)
		isOwner := user == "owner"
		page := r.send("GET /ui/jobs/metronome/team.old", "").Body.String()
		for _, button := range []string{">Edit<", ">Delete…<"} {
			if strings.Contains(page, button) != isOwner {
				t.Errorf("the page of %s has the button %s: %t, want %t", user, button, !isOwner, isOwner)
			}
		}
		for _, form := range [][]string{
			{"new-job", "save", "", "json", job("team.new", "", "")},
			{"edit-job/metronome/team.old", "save", "", "json", job("team.old", `, "description": "edited"`, "")},
			{"jobs?ask=retry-run&id=metronome/team.old/1"},
			{"jobs?ask=delete-job&id=metronome/team.new", "typed", "new"},
		} {
			before := r.writes
			code, _ := r.submitForm(form[0], form[1:]...)
			if (r.writes > before) != isOwner || (code == 303) != isOwner {
				t.Errorf("POST /ui/%s by %s returned %d after %d writes, want success: %t", form[0], user, code,
					r.writes-before, isOwner)
			}
		}
	}
}

func TestUIDoesNotOverwriteJobs(t *testing.T) {
	r := newRig(t)
	r.chronos("taken", never)
	_, page := r.submitForm("new-job", "save", "", "json",
		`{"name": "taken", "command": "other", "schedule": "R/2099-01-01T00:00:00Z/P1D"}`)
	r.expectContains(page, "taken already exists")
}

func TestDeletionDialogNamesDependentJobs(t *testing.T) {
	r := newRig(t)
	r.createJobsOfShop()
	r.expectContains(r.send("GET /ui/jobs?ask=delete-job&id=chronos/shop.sub.parent", "").Body,
		"Passes its schedule and its pause on to /shop/sub/child")
	r.expectContains(r.send("GET /ui/jobs?ask=delete-job&id=metronome/shop.nightly", "").Body,
		"such as /shop/after. Change or delete them first.")
}

func TestRestoringAJobLeadsToItsPage(t *testing.T) {
	r := newRig(t)
	r.create("shop.nightly", "", "")
	for _, id := range []string{"/shop/nightly", "metronome/shop.nightly"} {
		r.must(200, "DELETE /v1/jobs/shop.nightly", "")
		path := "/ui/apps/shop/nightly?ask=restore&id=" + id
		form := "planned=" + plannedInput.FindStringSubmatch(r.send("GET "+path, "").Body.String())[1]
		to := r.send("POST "+path, form, "Content-Type", "application/x-www-form-urlencoded").Header().Get("Location")
		if !strings.HasSuffix(to, "/jobs/metronome/shop.nightly") {
			t.Errorf("restoring %s leads to %q, want the page of the job", id, to)
		}
	}
}
