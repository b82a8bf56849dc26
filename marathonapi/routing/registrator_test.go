package routing

import (
	"encoding/json"
	"fmt"
	"testing"

	"stadion/core"
)

func TestConsulServices(t *testing.T) {
	const web, admin = `{"containerPort": 80, "protocol": "tcp"}`, `{"containerPort": 81, "protocol": "tcp"}`
	for _, c := range []struct{ env, mappings, want string }{
		{``, web, "[{shop [] 0 80}]"},
		{`"SERVICE_NAME": "web", "SERVICE_TAGS": "a,b"`, web, "[{web [a b] 0 80}]"},
		{`"SERVICE_NAME": "web"`, web + "," + admin, "[{web-80 [] 0 80} {web-81 [] 1 81}]"},
		{`"SERVICE_80_NAME": "web", "SERVICE_80_TAGS": "a", "SERVICE_81_IGNORE": "1"`, web + "," + admin, "[{web [a] 0 80}]"},
		{`"SERVICE_IGNORE": "true"`, web, "[]"},
		{``, `{"containerPort": 53, "protocol": "udp"}`, "[{shop [udp] 0 53}]"},
		{`"SERVICE_TAGS": "a"`, `{"name": "default"}`, "[{shop [a] -1 0}]"},
		{``, ``, "[]"},
	} {
		var app core.App
		definition := fmt.Sprintf(`{"env": {%s}, "networks": [{"mode": "container/bridge"}], "container": {"type": "DOCKER",
			"docker": {"image": "registry:5000/team/shop:1"}, "portMappings": [%s]}}`, c.env, c.mappings)
		if err := json.Unmarshal([]byte(definition), &app); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(NewAppDefinition(&app).ConsulServices); got != c.want {
			t.Errorf("the services of %s are %s, want %s", definition, got, c.want)
		}
	}
}
