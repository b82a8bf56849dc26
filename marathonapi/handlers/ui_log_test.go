package handlers

import (
	"strings"
	"testing"
)

func TestLogOfAnInstanceStaysWithItsTask(t *testing.T) {
	s, loop := staticServer(populatedState(1, 1))
	for i := range loop.snap.Instances() {
		path, task := "/ui/instances/"+string(i.ID)+"/log", string(i.Tasks[0].ID)
		if body := get(s, "GET", path).Body.String(); !strings.Contains(body, "task="+task+`">`) {
			t.Errorf("GET %s does not refresh the log of the task %s:\n%s", path, task, body)
		}
		if body := get(s, "GET", path+"?task="+task).Body.String(); !strings.Contains(body, "/instances/"+task+`/log"`) {
			t.Errorf("the refresh of %s does not show the task %s:\n%s", path, task, body)
		}
	}
}
