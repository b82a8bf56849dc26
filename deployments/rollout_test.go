package deployments

import (
	"testing"

	"stadion/core"
)

func TestParseRollbackPolicy(t *testing.T) {
	for value, want := range map[string]core.RollbackPolicy{
		"true":                   {Failures: 1, HealthySeconds: 10},
		"default":                {Failures: 1, HealthySeconds: 10, IsDefault: true},
		"false":                  {},
		"failures=5":             {Failures: 5, HealthySeconds: 10},
		"failures=0":             {},
		"healthy=0s":             {Failures: 1},
		"healthy=1m":             {Failures: 1, HealthySeconds: 60},
		"timeout=8s":             {Failures: 1, TimeoutSeconds: 8, HealthySeconds: 4},
		"timeout=10m":            {Failures: 1, TimeoutSeconds: 600, HealthySeconds: 10},
		"failures=0 timeout=1ms": {TimeoutSeconds: 1},
		"timeout=1h,failures=1":  {Failures: 1, TimeoutSeconds: 3600, HealthySeconds: 10},
	} {
		if got, err := ParseRollbackPolicy(value); got != want || err != nil {
			t.Errorf("ParseRollbackPolicy(%q) = %+v, %v; want %+v", value, got, err, want)
		}
	}
	for _, value := range []string{"", " ", "3", "yes", "failures", "failures=-1", "timeout=600", "timeout=-1s", "tries=3",
		"healthy=1m timeout=1m"} {
		if got, err := ParseRollbackPolicy(value); err == nil {
			t.Errorf("ParseRollbackPolicy(%q) = %+v, want an error", value, got)
		}
	}
}
