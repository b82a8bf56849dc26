package scenarios

import (
	"strings"
)

// volumes are the scenarios of Marathon's ResidentTaskIntegrationTest and MultiRoleIntegrationTest that the stateful
// package does not cover.
var volumes = map[string]func(*scenario){
	"suspended":      (*scenario).suspended,
	"role of volume": (*scenario).roleOfVolume,
}

func resident(role string, fields object) object {
	out := object{"role": role, "upgradeStrategy": object{"minimumHealthCapacity": 0, "maximumOverCapacity": 0},
		"container": object{"type": "MESOS", "volumes": []any{object{"containerPath": "data", "mode": "RW",
			"persistent": object{"size": 2}}}}}
	for name, value := range fields {
		out[name] = value
	}
	return out
}

// suspended checks that the tasks of a resident app stay listed when it is scaled down, and that their number stays the
// same after an update or a restart.
func (s *scenario) suspended() {
	s.awaitDeployment(s.create(resident("foo", object{"instances": 3})))
	s.AwaitRunning(s, limit, s.id, 3)
	s.put(object{"instances": 0})
	resting := s.Tasks(s.id)
	if len(resting) != 3 {
		s.Fatalf("%+v rest, want 3", resting)
	}
	for _, t := range resting {
		if t.StartedAt != "" || t.State == "TASK_RUNNING" {
			s.Errorf("task = %+v, want it stopped", t)
		}
	}
	s.put(object{"instances": 3})
	s.AwaitRunning(s, limit, s.id, 3)
	restarted := s.text(s.awaitDeployment(s.Must("POST", "/v2/apps"+s.id+"/restart", nil, 200)), "version")
	for _, t := range s.AwaitRunning(s, limit, s.id, 3) {
		if t.Version != restarted {
			s.Errorf("%+v, want version %s", t, restarted)
		}
	}
}

// roleOfVolume checks that a reservation keeps the role that created it. Changing the role requires force and affects
// only new instances.
func (s *scenario) roleOfVolume() {
	role := s.moveDown()
	s.awaitDeployment(s.create(resident("foo", nil)))
	s.AwaitRunning(s, limit, s.id, 1)
	change := object{"role": role, "acceptedResourceRoles": []string{"*"}}
	refused := string(s.Must("PUT", "/v2/apps"+s.id, change, 422).Body)
	if !strings.Contains(refused, "under the previous role, foo. Only new instances will be allocated with the new role, "+role+".") {
		s.Errorf("rejection = %s, want it to mention the previous and the new role", refused)
	}
	s.awaitDeployment(s.Must("PUT", "/v2/apps"+s.id+"?force=true", change, 200))
	if t := s.AwaitRunning(s, limit, s.id, 1); t[0].Role != "foo" {
		s.Errorf("%+v, want role foo", t)
	}
	s.put(object{"instances": 2})
	both := s.AwaitRunning(s, limit, s.id, 2)
	if got := both[0].Role + both[1].Role; got != "foo"+role && got != role+"foo" {
		s.Errorf("roles are %s and %s", both[0].Role, both[1].Role)
	}
}
