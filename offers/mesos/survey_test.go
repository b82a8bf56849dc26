package mesos

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	operator "github.com/mesos/mesos-go/api/v1/lib/master"

	"stadion/core"
)

// Flags are valid for exactly one registration of an agent.
func TestFlagsFollowRegistration(t *testing.T) {
	var isolation atomic.Value
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		value := isolation.Load().(string)
		if value == "" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		_, _ = io.WriteString(w, `{"flags":{"containerizers":"docker,mesos","isolation":"`+value+`"}}`)
	}))
	defer server.Close()

	d := New(Config{}, nil)
	defer d.client.close()
	master := endpoint{client: d.client, url: url.URL{Scheme: "http"}}

	for _, step := range []struct {
		name, isolation string
		registration    int64
		want            bool
		failure         string
	}{
		{"first read", "filesystem/linux,volume/secret", 1, true, ""},
		{"endpoint fails later", "", 1, true, ""},
		{"restart with an ACL", "", 2, false, "view_flags"},
		{"restart with the isolator", "volume/secret,filesystem/linux", 3, true, ""},
		{"restart without it", "filesystem/linux", 4, false, ""},
	} {
		isolation.Store(step.isolation)
		d.surveyor.trackRegistrations(master, []listedAgent{{
			AgentInfo:        mesos.AgentInfo{ID: &mesos.AgentID{Value: "a"}},
			Active:           true,
			PID:              new("slave(1)@" + server.Listener.Addr().String()),
			ReregisteredTime: &mesos.TimeInfo{Nanoseconds: step.registration},
		}})
		d.surveyor.readMissingFlags(t.Context())

		got := d.surveyor.flags["a"]
		if (got.features&core.FeatureSecretVolumes != 0) != step.want || !strings.Contains(got.failure, step.failure) {
			t.Errorf("%s: flags = %+v, want secret volumes: %t and the failure %q", step.name, got, step.want, step.failure)
		}
	}
}

func TestSurveyIsPartialWhileAgentsReregister(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		body, _ := (&operator.Response{GetAgents: &operator.Response_GetAgents{
			Agents:          []listedAgent{{AgentInfo: mesos.AgentInfo{Hostname: "a"}, PID: new("slave(1)@10.0.0.1:5051")}},
			RecoveredAgents: []mesos.AgentInfo{{Hostname: "b"}},
		}}).Marshal()
		_, _ = w.Write(body)
	}))
	defer server.Close()

	d := New(Config{}, nil)
	defer d.client.close()
	master := endpoint{client: d.client, url: url.URL{Scheme: "http", Host: server.Listener.Addr().String()}}

	survey, _ := d.surveyor.survey(t.Context(), master)
	if !survey.IsPartial || len(survey.Agents) != 1 || survey.Agents[0].Address != "10.0.0.1" {
		t.Errorf("survey = %+v, want a partial one with the agent at 10.0.0.1", survey)
	}
}

func TestSurveyRecognizesClusterD(t *testing.T) {
	for version, want := range map[string]bool{
		`{"version":"1.12.0","name":"ClusterD","implementation":"ClusterD","mesos_version":"1.12.0"}`: true,

		`{"version":"1.12.0"}`: false,
		`not found`:            false,
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch r.URL.Path {
			case "/version":
				_, _ = io.WriteString(w, version)
			case "/slave(1)/flags":
				_, _ = io.WriteString(w, `{"flags":{}}`)
			default:
				agent := listedAgent{AgentInfo: mesos.AgentInfo{Hostname: "127.0.0.1"}, Active: true, PID: new("slave(1)@" + r.Host)}
				body, _ := (&operator.Response{GetAgents: &operator.Response_GetAgents{Agents: []listedAgent{agent}}}).Marshal()
				_, _ = w.Write(body)
			}
		}))
		t.Cleanup(server.Close)

		d := New(Config{}, nil)
		t.Cleanup(d.client.close)
		master := endpoint{client: d.client, url: url.URL{Scheme: "http", Host: server.Listener.Addr().String()}}

		survey, _ := d.surveyor.survey(t.Context(), master)
		if len(survey.Agents) != 1 || !survey.Agents[0].HasFlags || survey.Agents[0].IsClusterD != want {
			t.Errorf("with the version %s, the survey is %+v, want an agent with flags and IsClusterD = %t", version, survey, want)
		}
	}
}
