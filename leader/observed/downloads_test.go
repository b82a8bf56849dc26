package observed

import (
	"encoding/json"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

const (
	secretFile = `{"containerPath":"/password","secret":"db"}`
	dataVolume = `{"containerPath":"data","persistent":{"size":1}}`
)

func appWithVolumes(t *testing.T, id core.PathID, containerType, volumes string) *core.App {
	t.Helper()
	app := &core.App{ID: id}
	container := `{"type":"` + containerType + `","docker":{"image":"db"},"volumes":[` + volumes + `]}`
	if err := json.Unmarshal([]byte(container), &app.Container); err != nil {
		t.Fatal(err)
	}
	return app
}

func TestUndeliverableFilesAreAnObstacle(t *testing.T) {
	for name, c := range map[string]struct {
		containerType, reason string
		downloadHosts         []string
		hasFlags, isCertain   bool
	}{
		"TLS":           {containerType: "DOCKER"},
		"same machine":  {containerType: "DOCKER", downloadHosts: []string{"a"}},
		"other machine": {containerType: "DOCKER", downloadHosts: []string{"b"}, reason: "secret", isCertain: true},
		"other domain":  {containerType: "DOCKER", downloadHosts: []string{"a.ex"}, reason: "secret", isCertain: true},
		"longer domain": {containerType: "DOCKER", downloadHosts: []string{"a.example.com."}},
		"unread flags":  {containerType: "MESOS", reason: "isolator"},
		"no isolator":   {containerType: "MESOS", hasFlags: true, reason: "isolator", isCertain: true},
	} {
		st := state.New()
		st.SetConnection(core.Mesos, true, "", "")
		agent := core.SurveyedAgent{AgentInfo: &core.AgentInfo{ID: "a", Host: "A.example"}, IsConnected: true, HasFlags: c.hasFlags}
		st.SetSurvey(core.Mesos, core.MesosSurvey{IsKnown: true, Agents: []core.SurveyedAgent{agent}})
		cfg := &offers.Config{Secrets: &offers.SecretPolicy{DownloadHosts: c.downloadHosts}}
		app := appWithVolumes(t, "/db", c.containerType, secretFile)

		if reason, text := LaunchObstacle(&st.View, cfg, app); reason != c.reason {
			t.Errorf("%s: LaunchObstacle() = %q, %q, want %q", name, reason, text, c.reason)
		}
		if got := CertainFilesObstacle(&st.View, cfg, app); (got != "") != c.isCertain {
			t.Errorf("%s: CertainFilesObstacle() = %q, want an obstacle: %t", name, got, c.isCertain)
		}
	}
}

func TestRunningTaskProvesThatFilesArrive(t *testing.T) {
	st := state.New()
	next := appWithVolumes(t, "/db", "DOCKER", dataVolume+","+secretFile)
	for _, step := range []struct {
		started *core.App
		want    string
	}{
		{appWithVolumes(t, "/db", "DOCKER", dataVolume), "a"},
		{appWithVolumes(t, "/trial", "DOCKER", secretFile), ""},
	} {
		id := step.started.ID
		st.PutSpec(step.started)
		st.PutInstance(&core.Instance{ID: core.NewInstanceID(id, "0ab6b7c1-9a3b-11ea-8d8e-000000000009"), Spec: id,
			Condition: core.Running, Agent: &core.AgentInfo{ID: "a", Host: "a"}})

		if got := UntriedDownloadHost(&st.View, nil, next); got != step.want {
			t.Errorf("UntriedDownloadHost() = %q after the start of %s, want %q", got, id, step.want)
		}
	}
}
