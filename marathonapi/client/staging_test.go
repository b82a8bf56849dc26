package client

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

// A gateway that follows Marathon 1.4 must keep updating its routes while a task is staging.
func TestAppWithStagingTaskOfMarathon14(t *testing.T) {
	marathon := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"app":{"id":"/web","tasks":[{"id":"web.1","state":"TASK_STAGING","startedAt":null}]}}`)
	}))
	defer marathon.Close()

	c, err := New([]string{marathon.URL}, Options{})
	if err != nil {
		t.Fatal(err)
	}

	app, err := c.App(t.Context(), "/web")
	if err != nil || len(app.Tasks) != 1 || app.Tasks[0].StartedAt != 0 {
		t.Errorf("tasks = %+v, error = %v; want one task without a start time", app.Tasks, err)
	}
}
