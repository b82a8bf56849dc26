package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"go.uber.org/zap"
)

func TestMarathonCommandLines(t *testing.T) {
	for _, c := range []struct{ args, flag, want string }{
		{"-m prod", "mesos_role", "prod"},
		{"-h m1.example", "hostname", "m1.example"},
		{"-e /bin/executor", "executor", "/bin/executor"},
		{"-f 600", "failover_timeout", "600"},
		{"-f team", "framework_name", "team"},
		{"-n Top", "new_group_enforce_role", "top"},
		{"-a UNRESERVED", "accepted_resource_roles_default_behavior", "unreserved"},
		{"--gpu_scheduling_behavior Unrestricted", "gpu_scheduling_behavior", "unrestricted"},
	} {
		f := newFlagSet("server", serverRows())
		if err := f.parse(strings.Fields(c.args), nil); err != nil || f.text(c.flag) != c.want || !f.given(c.flag) {
			t.Errorf("%s: --%s is %q, want %q; error: %v", c.args, c.flag, f.text(c.flag), c.want, err)
		}
	}
}

func TestShortFlagCandidatesExist(t *testing.T) {
	rows := newFlagSet("server", serverRows()).rows
	for _, name := range shortFlagCandidates {
		if _, exists := rows[name]; !exists {
			t.Errorf("there is no flag --%s", name)
		}
	}
}

func TestAmbiguousShortFlagListsLongForms(t *testing.T) {
	err := newFlagSet("server", serverRows()).parse([]string{"-r", "5000"}, nil)
	if err == nil || !strings.Contains(err.Error(), "--reconciliation_initial_delay, --reconciliation_interval") {
		t.Errorf("got %v", err)
	}
}

func TestShortHelpFlagWithoutHostName(t *testing.T) {
	for _, args := range []string{"-h", "-h --http_port 1"} {
		if err := newFlagSet("server", serverRows()).parse(strings.Fields(args), nil); !errors.Is(err, pflag.ErrHelp) {
			t.Errorf("%s: got %v, want the help", args, err)
		}
	}
}

func TestMarathonLoggingLevels(t *testing.T) {
	defer logLevel.SetLevel(logLevel.Level())
	for level, logsErrors := range map[string]bool{"OFF": false, "trace": true, "all": true, "Warn": true} {
		if log, err := newLogger(level); err != nil || log.Core().Enabled(zap.ErrorLevel) != logsErrors {
			t.Errorf("--logging_level %s: errors should be logged: %v; error: %v", level, logsErrors, err)
		}
	}
}

func TestOldFlagForAcceptedRolesApplies(t *testing.T) {
	for args, want := range map[string]string{
		"*": "unreserved", "prod": "reserved", "prod,*": "any",
		"* --accepted_resource_roles_default_behavior any": "any",
	} {
		f := newFlagSet("server", serverRows())
		err := f.parse(strings.Fields("--mesos_role prod --default_accepted_resource_roles "+args), nil)
		if got := acceptedRolesDefault(f); err != nil || got != want {
			t.Errorf("--default_accepted_resource_roles %s selects %q, want %q; error: %v", args, got, want, err)
		}
	}
}
