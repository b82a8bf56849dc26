package translate

import (
	"os/exec"
	"os/user"
	"strings"
	"testing"

	"stadion/offers/kubernetes/spectest"
)

// K-37: the user of a container and of its fetcher depends on the kind of container, as on Mesos.
func TestDefaultUser(t *testing.T) {
	const (
		fetch      = `"fetch":[{"uri":"http://a/b"}],`
		docker     = `"container":{"type":"DOCKER","docker":{"image":"a"}}`
		persistent = `"container":{"type":"MESOS","volumes":[
			{"containerPath":"d","mode":"RW","persistent":{"size":1,"type":"root"}}]}`
	)
	for _, c := range []struct{ defaultUser, fields, want string }{
		{"nobody", `"env":{}`, "securityContext:{runAsUser:65534,runAsGroup:65534} !fsGroup"},
		{"nobody", `"user":"web"`, "runAsUser:1001,runAsGroup:1001 !65534"},
		{"", fetch + `"env":{}`, "!runAsUser !KEEP_MODES"},
		{"nobody", persistent, "fsGroup:65534,fsGroupChangePolicy:OnRootMismatch"},
		{"root", persistent, "runAsUser:0 !fsGroup"},
		{"nobody", docker, "!runAsUser"},
		{"nobody", fetch + docker, "runAsUser:65534 KEEP_MODES"},
		{"nobody", fetch + `"user":"unknown",` + docker, "!runAsUser !KEEP_MODES"},
	} {
		config := testConfig()
		config.DefaultUser = c.defaultUser
		spec := spectest.Parse(t, []byte(`{"cmd":"x","networks":[{"mode":"host"}],`+c.fields+`}`))
		checkSpec(t, mustBuildPod(t, config, spec), c.want)
	}
}

// K-37: the restricted mode accepts a definition that would run as root only because of the server's default user.
func TestRestrictedModeReplacesDefaultRoot(t *testing.T) {
	config := testConfig()
	config.DefaultUser, config.Restricted = "root", true
	for _, kind := range []string{"MESOS", "DOCKER"} {
		checkSpec(t, mustBuildPod(t, config, spectest.Parse(t, []byte(`{"cmd":"x","networks":[{"mode":"host"}],
			"fetch":[{"uri":"http://a/b"}],"container":{"type":"`+kind+`","docker":{"image":"a"}}}`))),
			"runAsUser:65534 !runAsUser:0")
	}
}

// K-37: the default user can be an account of the server's machine. A task never runs as root because its user is unknown.
func TestSetDefaultUser(t *testing.T) {
	current, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	config, spec := testConfig(), spectest.Parse(t, []byte(`{"cmd":"x","networks":[{"mode":"host"}]}`))
	if err := config.SetDefaultUser(current.Username); err != nil {
		t.Fatal(err)
	}
	checkSpec(t, mustBuildPod(t, config, spec), "runAsUser:"+current.Uid+",")
	if err := config.SetDefaultUser("no-such-user"); err != nil {
		t.Fatal(err)
	}
	if got := config.Unsupported(spec).Strings(); len(got) != 1 || !strings.Contains(got[0], "--mesos_user") {
		t.Errorf("Unsupported() = %q, want one problem that names --mesos_user", got)
	}
}

// K-37: the supervising shell passes on the input and the exit status of its command.
func TestSupervisingShell(t *testing.T) {
	for command, want := range map[string]int{"true": 0, "read -r n; exit $n": 42, "kill -s KILL $$": 137} {
		cmd := exec.Command("/bin/sh", "-c", superviseShell, "sh", command)
		cmd.Stdin = strings.NewReader("42\n")
		out, err := cmd.CombinedOutput()
		if got := cmd.ProcessState.ExitCode(); got != want || len(out) > 0 {
			t.Errorf("%q exited with %d (%v) and the output %q, want %d and no output", command, got, err, out, want)
		}
	}
}
