package client

import (
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"reflect"
	"slices"
	"testing"

	"stadion/core"
	"stadion/marathonapi/types"
)

var recordedVersions = []string{"1.4", "1.5", "1.6", "1.8", "1.11"}

// allEmbeds lists the embeds with which the recordings requested /v2/apps.
var allEmbeds = []string{"apps.tasks", "apps.counts", "apps.deployments", "apps.readiness", "apps.lastTaskFailure",
	"apps.taskStats"}

// recording holds the responses and events of a real Marathon. A file has either Reads or Answers.
type recording struct {
	Reads   map[string]struct{ Body json.RawMessage }
	Answers map[string]json.RawMessage
	Events  map[string]json.RawMessage
}

// replay loads a recording from the compatibility tests and returns a client for a server that replays it.
func replay(t *testing.T, name string) (*Client, recording) {
	t.Helper()
	file := must(os.Open("../../compat-tests/recorded/" + name + ".json.gz"))(t)
	defer file.Close()
	var rec recording
	if err := json.NewDecoder(must(gzip.NewReader(file))(t)).Decode(&rec); err != nil {
		t.Fatalf("decode %s: %v", name, err)
	}
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, ok := rec.Answers[r.RequestURI]; ok {
			_, _ = w.Write(body)
		} else if read, ok := rec.Reads[r.RequestURI]; ok {
			_, _ = w.Write(read.Body)
		} else {
			http.Error(w, r.RequestURI+" was not recorded", http.StatusNotFound)
		}
	}))
	t.Cleanup(web.Close)
	return must(New([]string{web.URL}, Options{}))(t), rec
}

func must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatalf("call that returns %T failed: %v", value, err)
		}
		return value
	}
}

// describeNetworking summarizes an app's network and ports. It omits service ports, which differ between recordings.
func describeNetworking(app core.App) string {
	text := app.Networks[0].Mode
	if name := app.Networks[0].Name; name != nil {
		text += " " + *name
	}
	if app.Container != nil {
		for _, m := range app.Container.PortMappings {
			text += fmt.Sprintf(", %d/%s hostPort=%t", m.ContainerPort, m.Protocol, m.HostPort != nil)
		}
	}
	return fmt.Sprintf("%s, %d definitions", text, len(app.PortDefinitions))
}

func TestRecordedApps(t *testing.T) {
	networking := map[core.PathID]string{
		"/plain":       "host, 1 definitions",
		"/team/bridge": "container/bridge, 80/tcp hostPort=true, 0 definitions",
		"/overlay":     "container overlay, 80/tcp hostPort=false, 0 definitions",
	}
	for _, version := range recordedVersions {
		t.Run(version, func(t *testing.T) {
			c, _ := replay(t, "versions/testdata/"+version)
			list := must(c.Apps(t.Context(), AppQuery{Embed: allEmbeds}))(t)
			if len(list.Apps) != 5 || list.EventID() != "" {
				t.Errorf("Apps() = %d apps and event ID %q, want 5 and none", len(list.Apps), list.EventID())
			}
			for id, want := range networking {
				app := must(c.App(t.Context(), id))(t)
				versions := must(c.AppVersions(t.Context(), id))(t)
				if !slices.Equal(versions, []core.Timestamp{app.Version}) {
					t.Errorf("AppVersions(%s) = %v, want only %s", id, versions, app.Version)
				}
				stored := must(c.AppVersion(t.Context(), id, app.Version))(t)
				for call, got := range map[string]core.App{"App": app.App, "AppVersion": stored} {
					if got := describeNetworking(got); got != want {
						t.Errorf("%s(%s) has networking %q, want %q", call, id, got, want)
					}
				}
			}
			tasks := must(c.AppTasks(t.Context(), "/plain"))(t)
			if len(tasks) != 1 || tasks[0].State != "TASK_RUNNING" || len(tasks[0].Ports) != 1 ||
				len(tasks[0].Health) != 1 || !tasks[0].Health[0].Alive || tasks[0].Health[0].LastFailure != nil {
				t.Fatalf("AppTasks(/plain) = %+v, want one healthy task with one port", tasks)
			}
			all := must(c.Tasks(t.Context()))(t)
			if !slices.ContainsFunc(all, func(task types.Task) bool { return task.ID == tasks[0].ID }) {
				t.Errorf("Tasks() = %+v, want a list with %s", all, tasks[0].ID)
			}
		})
	}
}

// TestRecordedDefinitions decodes the more varied apps and pods of the takeover recordings.
func TestRecordedDefinitions(t *testing.T) {
	for _, version := range recordedVersions {
		t.Run(version, func(t *testing.T) {
			for _, kind := range []string{"processes", "images"} {
				c, _ := replay(t, "takeover/"+version+"-"+kind)
				apps := must(c.Apps(t.Context(), AppQuery{Embed: allEmbeds}))(t).Apps
				if pods := must(c.PodStatuses(t.Context()))(t); len(apps) < 10 || len(pods) == 0 {
					t.Errorf("%s: got %d apps and %d pods, want at least 10 and 1", kind, len(apps), len(pods))
				}
			}
			c, _ := replay(t, "takeover/"+version+"-images")
			const want = "container overlay, 80/tcp hostPort=false, 0 definitions"
			if got := describeNetworking(must(c.App(t.Context(), "/ip-per-task"))(t).App); got != want {
				t.Errorf("App(/ip-per-task) has networking %q, want %q", got, want)
			}
		})
	}
}

// Lists are decoded by another library than single apps, and both must give the same result.
func TestListDecodingAgreesWithEncodingJSON(t *testing.T) {
	uri := requestURI("/v2/apps", url.Values{"embed": allEmbeds})
	for _, version := range recordedVersions {
		for _, kind := range []string{"processes", "images"} {
			c, _ := replay(t, "takeover/"+version+"-"+kind)
			var body json.RawMessage
			if err := c.Get(t.Context(), uri, &body); err != nil {
				t.Fatal(err)
			}

			var got, want AppList
			if err := errors.Join(got.decode(body), json.Unmarshal(body, &want)); err != nil {
				t.Fatalf("%s-%s: %v", version, kind, err)
			}
			if !reflect.DeepEqual(got, want) {
				t.Errorf("%s-%s: decode() = %+v, want %+v", version, kind, got, want)
			}
		}
	}
}

func TestRecordedPodsDeploymentsAndInfo(t *testing.T) {
	for _, version := range recordedVersions {
		t.Run(version, func(t *testing.T) {
			c, _ := replay(t, "versions/testdata/"+version)
			pod := must(c.PodStatus(t.Context(), "/pod"))(t)
			if len(pod.Instances) != 1 || pod.Instances[0].Containers[0].Endpoints[0].HostPort == nil {
				t.Errorf("PodStatus(/pod) = %+v, want one instance with a host port", pod)
			}
			if got := must(c.PodVersion(t.Context(), "/pod", pod.Spec.Version))(t); got.Labels["a"] != "b" {
				t.Errorf("PodVersion(/pod) has labels %v, want a=b", got.Labels)
			}
			if got := must(c.Deployments(t.Context()))(t); len(got) != 1 || got[0].CurrentActions[0].App != "/too-big" {
				t.Errorf("Deployments() = %+v, want one that works on /too-big", got)
			}
			info := must(c.Info(t.Context()))(t)
			if info.FrameworkName() != "marathon" || info.MesosLeaderURL() == "" {
				t.Errorf("Info() has framework %q and Mesos leader %q, want marathon and a URL", info.FrameworkName(),
					info.MesosLeaderURL())
			}
		})
	}
}

func TestRecordedEvents(t *testing.T) {
	for _, version := range recordedVersions {
		_, rec := replay(t, "versions/testdata/"+version)
		if len(rec.Events) == 0 {
			t.Fatalf("the recording of %s has no events", version)
		}
		for name, data := range rec.Events {
			body, err := Event{Type: name, Data: data}.Decode()
			complete := true
			switch b := body.(type) {
			case nil:
				complete = name == "event_stream_attached"
			case *core.StatusUpdated:
				complete = b.TaskID != "" && b.Host != "" && b.Version != 0
			case *core.HealthStatusChanged:
				complete = b.InstanceID != ""
			case *core.HealthCheckFailed:
				complete = b.TaskID != ""
			case *core.DeploymentStep:
				complete = b.Plan.ID != "" && b.CurrentStep.Actions[0].App != ""
			case *types.AppPosted:
				complete = b.App.ID != "" && len(b.App.Networks) == 1
			}
			if err != nil || !complete {
				t.Errorf("%s: Decode(%s) = %+v, %v, want a complete body", version, name, body, err)
			}
		}
	}
}

func TestDecodeRejectsMalformedEvent(t *testing.T) {
	body, err := Event{Type: "status_update_event", Data: []byte(`{"ports":"80"}`)}.Decode()
	if body != nil || err == nil {
		t.Errorf("Decode() = %+v, %v, want only an error", body, err)
	}
}

func TestAppsRejectsResponseWithoutList(t *testing.T) {
	c, rec := replay(t, "takeover/1.11-images")
	rec.Answers["/v2/apps"] = []byte(`{"status":"ok"}`)
	if list, err := c.Apps(t.Context(), AppQuery{}); err == nil {
		t.Errorf("Apps() = %+v, want an error", list)
	}
}
