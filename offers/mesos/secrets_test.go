package mesos

import (
	"encoding/json"
	"testing"

	mesos "github.com/mesos/mesos-go/api/v1/lib"

	"stadion/core"
	"stadion/offers"
)

// launchWithSecrets launches a definition with the secrets a and b, and returns its tasks as the master decodes them.
func launchWithSecrets(t *testing.T, spec core.RunSpec, definition string) []mesos.TaskInfo {
	t.Helper()
	if err := json.Unmarshal([]byte(definition), spec); err != nil {
		t.Fatal(err)
	}
	offer := &offers.Offer{Agent: &core.AgentInfo{ID: "S0"}, Role: "*",
		Resources: []offers.Resource{{Name: "cpus", Value: 8, AllocationRole: "*"},
			{Name: "mem", Value: 99, AllocationRole: "*"}}}
	instance := &core.Instance{ID: core.NewInstanceID("/web", "1"), Spec: "/web", Role: "*"}
	match := offers.TryMatch(&offers.Config{AcceptedRolesDefault: "any"}, 0, nil, offer, offer.Resources,
		&offers.Need{Spec: spec, Instance: instance})
	if len(match.Operations) != 1 {
		t.Fatalf("TryMatch(%s) = %v, want one launch", definition, match.Reasons)
	}
	match.Operations[0].Secrets = offers.SecretValues{"a": []byte("first"), "b": []byte("second"), "empty": nil}
	call, _ := readCall(t, offers.Accept{Operations: match.Operations})
	if group := call.Accept.Operations[0].LaunchGroup; group != nil {
		return group.TaskGroup.Tasks
	}
	return call.Accept.Operations[0].Launch.TaskInfos
}

// describeVariable returns the type and the value of each variable of a command that has the given name.
func describeVariable(c *mesos.CommandInfo, name string) (out string) {
	for _, v := range c.Environment.Variables {
		if v.Name == name {
			out += v.GetType().String() + " " + v.GetValue() + string(v.Secret.GetValue().GetData())
		}
	}
	return out
}

// Variables, volumes and pullConfig get their values in the launch.
func TestLaunchesContainSecretValues(t *testing.T) {
	const app = `{"id":"/web","role":"*","cmd":"run","cpus":1,"networks":[{"mode":"host"}],
		"env":{"HOST":{"secret":"a"},"EMPTY":{"secret":"empty"}},`
	plain := launchWithSecrets(t, &core.App{}, app+`"container":{"type":"MESOS",
		"docker":{"image":"i","pullConfig":{"secret":"b"}},"volumes":[{"containerPath":"f","secret":"b"}]}}`)[0]
	docker := launchWithSecrets(t, &core.App{}, app+`"container":{"type":"DOCKER","docker":{"image":"i"},
		"volumes":[{"containerPath":"f","secret":"b"}]}}`)[0]
	custom := launchWithSecrets(t, &core.App{}, app+`"executor":"./executor"}`)[0]
	pod := launchWithSecrets(t, &core.Pod{}, `{"id":"/web","role":"*","networks":[{"mode":"host"}],
		"environment":{"A":{"secret":"a"},"B":{"secret":"a"}},"volumes":[{"name":"v","secret":"b"}],"containers":[
		{"name":"one","resources":{"cpus":1},"environment":{"A":"plain","B":{"secret":"b"}}},
		{"name":"two","resources":{"cpus":1},"volumeMounts":[{"name":"v","mountPath":"f"}]}]}`)
	volumes := func(task mesos.TaskInfo) (out string) {
		for _, v := range task.Container.Volumes {
			out += v.ContainerPath + " " + v.GetMode().String() + " " + string(v.Source.Secret.GetValue().GetData())
		}
		return out
	}
	for _, c := range []struct{ name, got, want string }{
		{"variable of an app", describeVariable(plain.Command, "HOST"), "SECRET first"},
		{"empty variable", describeVariable(plain.Command, "EMPTY"), "SECRET "},
		{"volume of an app", volumes(plain), "f RO second"},
		{"pullConfig", string(plain.Container.Mesos.Image.Docker.Config.GetValue().GetData()), "second"},
		{"variable of a DOCKER container", describeVariable(docker.Command, "HOST"), "VALUE first"},
		{"volume of a DOCKER container", volumes(docker), ""},
		{"variable of a custom executor", describeVariable(custom.Executor.Command, "HOST"), "SECRET first"},
		{"variable that a container replaces", describeVariable(pod[0].Command, "A"), "VALUE plain"},
		{"secret that a container replaces", describeVariable(pod[0].Command, "B"), "SECRET second"},
		{"variable of a pod", describeVariable(pod[1].Command, "A"), "SECRET first"},
		{"container without the mount", volumes(pod[0]), ""},
		{"container with the mount", volumes(pod[1]), "f RO second"},
	} {
		if c.got != c.want {
			t.Errorf("%s = %q, want %q", c.name, c.got, c.want)
		}
	}
}
