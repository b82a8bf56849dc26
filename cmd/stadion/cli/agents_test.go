package cli

import "testing"

func TestDrainFailsWhileADatabaseRuns(t *testing.T) {
	const agent = `{"id": "a", "host": "a", "drain": {"staying": 1}, "apps": [{"id": "/db", "stays": true}]}`
	serveByPath(t, map[string]string{"/v2/agents/a": agent, "/v2/agents/a/drain": `{"agent": ` + agent + `}`,
		"/v2/status/apps": `{"rows": []}`})
	expectOutput(t, "", "agent drain a --yes", exitTimeout, "persistent volumes: 1 instance of /db.")
}
