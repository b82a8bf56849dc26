package migration

import (
	"net/http"
	"slices"
	"testing"

	"stadion/compat-tests/harness"
)

// The stand-in has no process that the rehearsal could read, as if it ran on another machine.
func testHiddenSettings(t *testing.T, zooKeeper string) {
	c := &cluster{T: t, version: newVersion, zooKeeper: zooKeeper, marathonFlags: []string{"--enable_features", "gpu_resources"},
		mesosFlags: []string{"--resources", "cpus:1;mem:64;gpus:1;cpus(prod):1;cpus(other):1"}}
	defer c.start().stop()
	marathon := c.startMarathon()
	marathon.API.Must(http.MethodPost, "/v2/apps", sleeper("/idle", 0, nil))

	// An app without instances does not wait for Mesos, but the rehearsal needs the framework's ID.
	harness.Await(t, limit, "Marathon has registered", func() (bool, string) {
		var info struct{ FrameworkID string }
		marathon.API.Get("/v2/info", &info)
		return info.FrameworkID != "", "no framework ID"
	})
	rehearse := []string{"takeover", "rehearse", "--from", "http://" + marathon.address}

	window := object{"machine_ids": []any{object{"hostname": "old"}}, "unavailability": object{"start": object{"nanoseconds": 1 << 62}}}
	harness.NewAPI(t, "http://"+c.master).Must(http.MethodPost, "/api/v1", object{"type": "UPDATE_MAINTENANCE_SCHEDULE",
		"update_maintenance_schedule": object{"schedule": object{"windows": []any{window}}}})

	c.expectExit(exitFlag, rehearse, "3 problems", "[setting:accepted_resource_roles_default_behavior]", "reserved for prod, and",
		"[setting:gpu_scheduling_behavior]", "[setting:draining_seconds]")
	c.expectExit(0, slices.Concat(rehearse, []string{"--default_accepted_resource_roles", "*", "--draining_seconds", "0",
		"--takeover_accept", "setting:gpu_scheduling_behavior"}), "--metrics_statsd")
}
