package agent

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	"github.com/moby/moby/api/pkg/authconfig"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/client"
	"golang.org/x/crypto/bcrypt"
)

// startRegistry runs Debian's docker-registry on a loopback port, for the user u with the password p. It returns its
// address.
func startRegistry(t *testing.T) string {
	t.Helper()
	program, err := exec.LookPath("docker-registry")
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := l.Addr().String()
	_ = l.Close()
	hash, err := bcrypt.GenerateFromPassword([]byte("p"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	write(t, filepath.Join(dir, "users"), "u:"+string(hash)+"\n")
	write(t, filepath.Join(dir, "config.yml"), fmt.Sprintf(`{version: 0.1, log: {level: error}, http: {addr: %q},
		storage: {filesystem: {rootdirectory: %q}}, auth: {htpasswd: {realm: test, path: %q}}}`,
		address, filepath.Join(dir, "data"), filepath.Join(dir, "users")))
	cmd := exec.Command(program, "serve", filepath.Join(dir, "config.yml"))
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	for deadline := time.Now().Add(eventTimeout); ; time.Sleep(10 * time.Millisecond) {
		if conn, err := net.Dial("tcp", address); err == nil {
			_ = conn.Close()
			return address
		}
		if time.Now().After(deadline) {
			t.Fatal("the registry does not listen")
		}
	}
}

// An image is pulled with the task's credentials if it is missing or the task forces a pull.
func TestDockerPull(t *testing.T) {
	docker := withDocker(t)
	server := startRegistry(t)
	name, ctx := server+"/app:1", context.Background()
	remove := func() {
		_, _ = docker.ImageRemove(ctx, name, client.ImageRemoveOptions{Force: true})
	}
	t.Cleanup(remove)
	publish := func(version string) {
		t.Helper()
		if err := importImage(name, "ENV VERSION="+version); err != nil {
			t.Fatal(err)
		}
		auth, err := authconfig.Encode(registry.AuthConfig{Username: "u", Password: "p"})
		if err != nil {
			t.Fatal(err)
		}
		progress, err := docker.ImagePush(ctx, name, client.ImagePushOptions{RegistryAuth: auth})
		if err != nil {
			t.Fatal(err)
		}
		if text, _ := io.ReadAll(progress); strings.Contains(string(text), "error") {
			t.Fatalf("push: %s", text)
		}
		remove()
	}
	publish("1")
	config := func(password string) string {
		return fmt.Sprintf(`{"auths": {%q: {"auth": %q}}}`, server,
			base64.StdEncoding.EncodeToString([]byte("u:"+password)))
	}
	file := filepath.Join(t.TempDir(), "config.json")
	write(t, file, config("p"))
	b := newRig(t, Config{})
	t.Setenv("HOME", t.TempDir())

	byDocker := func(id string, force bool, uris ...string) mesos.TaskInfo {
		task := dockerTask(id, "echo $VERSION")
		task.Container.Docker.Image, task.Container.Docker.ForcePullImage = name, &force
		for _, u := range uris {
			task.Command.URIs = append(task.Command.URIs,
				mesos.CommandInfo_URI{Value: u, OutputFile: ptr(".docker/config.json")})
		}
		return task
	}
	byMesos := func(id string, img mesos.Image_Docker) mesos.TaskInfo {
		task := imageTask(id, "echo $VERSION")
		img.Name = name
		task.Container.Mesos.Image.Docker = &img
		return task
	}
	secret := func(text string) mesos.Image_Docker {
		return mesos.Image_Docker{Config: &mesos.Secret{Type: mesos.Secret_VALUE,
			Value: &mesos.Secret_Value{Data: []byte(text)}}}
	}
	refused := func(task mesos.TaskInfo, want string) {
		t.Helper()
		b.agent.Launch(killingFramework(), task)
		if last := b.awaitState(task.TaskID.Value, mesos.TASK_FAILED); !strings.Contains(last.GetMessage(), want) {
			t.Errorf("%s: %s, want %s", task.TaskID.Value, line(last), want)
		}
	}
	prints := func(task mesos.TaskInfo, want string) {
		t.Helper()
		b.agent.Launch(killingFramework(), task)
		b.awaitState(task.TaskID.Value, mesos.TASK_FINISHED)
		out, _ := os.ReadFile(filepath.Join(b.agent.Sandbox("fw-1", task.TaskID.Value), "stdout"))
		if string(out) != want+"\n" {
			t.Errorf("%s: output %q, want %s", task.TaskID.Value, out, want)
		}
	}
	refused(byDocker("nobody", false), "no basic auth credentials")
	refused(byMesos("wrong secret", secret(config("x"))), "unauthorized: authentication required")
	refused(byMesos("reference", mesos.Image_Docker{Config: &mesos.Secret{Type: mesos.Secret_REFERENCE,
		Reference: &mesos.Secret_Reference{Name: "s"}}}), "cannot resolve secret")
	prints(byDocker("fetched", false, file), "1")
	publish("2")
	prints(byMesos("secret", secret(config("p"))), "2")
	remove()
	prints(byMesos("credential", mesos.Image_Docker{Credential: &mesos.Credential{Principal: "u", Secret: ptr("p")}}),
		"2")
	if err := importImage(name, "ENV VERSION=old"); err != nil {
		t.Fatal(err)
	}
	prints(byDocker("cached", false), "old")
	prints(byDocker("forced", true, file), "2")
	absent := byDocker("absent", false, file)
	absent.Container.Docker.Image = server + "/none:1"
	refused(absent, "manifest unknown")
}

func TestSecretsStayInTheirDirectory(t *testing.T) {
	dir, outside := t.TempDir(), filepath.Join(t.TempDir(), "private")
	write(t, filepath.Join(dir, "login"), "mine")
	write(t, outside, "not mine")
	relative, _ := filepath.Rel(dir, outside)
	for name, want := range map[string]string{"login": "mine", "/login": "mine", "other": "", outside: "", relative: ""} {
		got, err := resolveSecret(dir, &mesos.Secret{Reference: &mesos.Secret_Reference{Name: name}})
		if string(got) != want || (err != nil) != (want == "") {
			t.Errorf("resolveSecret(%s) = %q, %v; want the secret, or an error if the case has none", name, got, err)
		}
	}
}

func TestConfigurationWithoutCredentialsAllowsPublicImages(t *testing.T) {
	for _, config := range []string{`{}`, `{"credsStore": "ecr-login"}`, `{"credHelpers": {"example.com": "pass"}, "detachKeys": "ctrl-e"}`} {
		if auth, err := authFrom([]byte(config), "docker.io"); auth != "" || err != nil {
			t.Errorf("authFrom(%s) = %q, %v; want no credentials and no error", config, auth, err)
		}
	}
}
