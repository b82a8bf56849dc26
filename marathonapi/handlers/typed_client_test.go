package handlers

import (
	"context"
	"errors"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/client"
	"stadion/marathonapi/render"
	"stadion/marathonapi/types"
)

// clientOfServer serves s over HTTP and returns a client that requests a compatibility version.
func clientOfServer(t *testing.T, s *Server, version string) *client.Client {
	t.Helper()
	web := httptest.NewServer(s.Handler())
	t.Cleanup(web.Close)
	c, err := client.New([]string{web.URL}, client.Options{CompatVersion: version})
	if err != nil {
		t.Fatalf("client.New: %v", err)
	}
	return c
}

func TestClientReadsAppsAndDeployments(t *testing.T) {
	const id = "/group-0/app-0"
	for _, version := range []string{"1.4", "1.6", types.NewestCompatVersion} {
		t.Run(version, func(t *testing.T) {
			c, ctx := clientOfServer(t, serverWithDeployment(1), version), t.Context()
			list, err := c.Apps(ctx, client.AppQuery{ID: id, Embed: []string{"apps.tasks", "apps.readiness"}})
			if err != nil || len(list.Apps) != 1 {
				t.Fatalf("Apps() = %+v, %v, want one app", list, err)
			}
			if app := list.Apps[0]; len(app.Tasks) != 2 || !app.Tasks[0].Health[0].Alive || len(app.Readiness) != 2 ||
				app.Networks[0].Mode != core.NetworkHost {
				t.Errorf("Apps() = %+v, want host networking and 2 healthy tasks with readiness results", app)
			}
			if none, err := c.Apps(ctx, client.AppQuery{Label: "env==test"}); err != nil || len(none.Apps) != 0 {
				t.Errorf("Apps(env==test) = %+v, %v, want no apps", none, err)
			}
			if named, err := c.Apps(ctx, client.AppQuery{ExactIDs: []core.PathID{"/absent", id}}); err != nil || len(named.Apps) != 1 {
				t.Errorf("Apps(exactId=%s) = %+v, %v, want one app", id, named, err)
			}
			if none, err := c.Apps(ctx, client.AppQuery{ExactIDs: []core.PathID{"/group-0/app"}}); err != nil || len(none.Apps) != 0 {
				t.Errorf("Apps(exactId=/group-0/app) = %+v, %v, want no apps", none, err)
			}
			if app, err := c.App(ctx, id, "app.readiness"); err != nil || len(app.Readiness) != 2 {
				t.Errorf("App() = %+v, %v, want 2 readiness results", app, err)
			}
			if got, err := c.AppVersions(ctx, id); err != nil || !slices.Equal(got, []core.Timestamp{start}) {
				t.Errorf("AppVersions() = %v, %v, want only %s", got, err, start)
			}
			if app, err := c.AppVersion(ctx, id, start); err != nil || app.PortDefinitions[0].Port != 10001 {
				t.Errorf("AppVersion() = %+v, %v, want service port 10001", app, err)
			}
			var missing *core.Error
			if _, err := c.AppVersion(ctx, id, start+1); !errors.As(err, &missing) || missing.Kind != core.NotFound {
				t.Errorf("AppVersion() of an unknown version failed with %v, want NotFound", err)
			}
			if tasks, err := c.AppTasks(ctx, id); err != nil || len(tasks) != 2 || tasks[0].Ports[0] != 31001 {
				t.Errorf("AppTasks() = %+v, %v, want 2 tasks, the first on port 31001", tasks, err)
			}
			if tasks, err := c.Tasks(ctx); err != nil || len(tasks) != 2 {
				t.Errorf("Tasks() = %+v, %v, want 2 tasks", tasks, err)
			}
			if got, err := c.Deployments(ctx); err != nil || len(got) != 1 || got[0].CurrentActions[0].App != id {
				t.Errorf("Deployments() = %+v, %v, want one that works on %s", got, err, id)
			}
			if info, err := c.Info(ctx); err != nil || info.Leader == nil || *info.Leader != "127.0.0.1:8080" {
				t.Errorf("Info() = %+v, %v, want the leader 127.0.0.1:8080", info, err)
			}
		})
	}
}

func TestClientReadsPods(t *testing.T) {
	st, pod := state.New(), podOf("/pod", 1)
	st.PutSpec(pod)
	st.PutInstance(podInstanceIn(pod, 0, core.Running, core.Healthy))
	s, _ := staticServer(st)
	c := clientOfServer(t, s, "")
	pods, err := c.PodStatuses(t.Context())
	if err != nil || len(pods) != 1 || *pods[0].Instances[0].Containers[0].Endpoints[0].HostPort != 31000 {
		t.Errorf("PodStatuses() = %+v, %v, want one pod on port 31000", pods, err)
	}
	if got, err := c.PodStatus(t.Context(), "/pod"); err != nil || got.Status != render.PodStable {
		t.Errorf("PodStatus() = %+v, %v, want %s", got, err, render.PodStable)
	}
	if got, err := c.PodVersion(t.Context(), "/pod", start); err != nil || len(got.Containers) != 2 {
		t.Errorf("PodVersion() = %+v, %v, want 2 containers", got, err)
	}
}

// TestClientListsThenWatches checks that a stream that resumes from a list neither repeats nor misses an event.
func TestClientListsThenWatches(t *testing.T) {
	r := newRig(t, Config{}, nil)
	c := clientOfServer(t, r.Server, "")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	r.must(201, "POST", "/v2/apps", `{"id":"/before","cmd":"true"}`)
	list, err := c.Apps(ctx, client.AppQuery{})
	if err != nil || len(list.Apps) != 1 {
		t.Fatalf("Apps() = %+v, %v, want one app", list, err)
	}
	r.must(201, "POST", "/v2/apps", `{"id":"/after","cmd":"true"}`)
	for event, err := range c.EventsAfter(ctx, list.EventID(), "api_post_event") {
		if err != nil {
			t.Fatalf("EventsAfter(%q): %v", list.EventID(), err)
		}
		body, err := event.Decode()
		if posted, ok := body.(*types.AppPosted); !ok || posted.App.ID != "/after" {
			t.Errorf("Decode() of the first event = %+v, %v, want the creation of /after", body, err)
		}
		return
	}
	t.Errorf("EventsAfter(%q) yielded no event, want the creation of /after", list.EventID())
}
