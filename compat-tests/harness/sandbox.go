package harness

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/client"
)

const sandboxTimeout = 3 * time.Minute

// Client returns the typed API client for the server.
func (a *API) Client() *client.Client { return a.client }

// SandboxScript is the command of a task for CheckSandbox. It needs sh, sleep, mkdir, ln, cat and stty.
const SandboxScript = `cd $MESOS_SANDBOX; mkdir 'a dir'; printf '<script>\000\377' > 'a dir/page #1.html'
ln -s /bin/sh outside; echo complaint >&2; i=0; while [ $i -lt 9000 ]; do i=$((i+1)); echo "this is line $i"; done
until [ -e end ]; do sleep 0.1; done; echo last words; exit 3`

// RunningTasks is like AwaitRunning, but retries failed requests, and returns the references that the client's sandbox calls need.
func (a *API) RunningTasks(t testing.TB, app string, n int) (refs []client.TaskRef) {
	t.Helper()
	var tasks []Task
	Await(t, sandboxTimeout, fmt.Sprintf("%d tasks of %s run", n, app), func() (bool, string) {
		var list struct{ Tasks []Task }
		err := a.client.Get(t.Context(), "/v2/apps"+app+"/tasks", &list)
		tasks = list.Tasks
		return err == nil && areRunning(tasks, n), fmt.Sprint(tasks, err)
	})

	for _, task := range tasks {
		refs = append(refs, client.TaskRef{ID: task.ID})
	}
	return refs
}

// ReadAll returns the content of a log or file, followed by the error message if there was an error.
func ReadAll(r io.ReadCloser, err error) string {
	var text []byte
	if err == nil {
		defer r.Close()
		text, err = io.ReadAll(r)
	}
	if err != nil {
		return fmt.Sprintf("%serror: %v", text, err)
	}
	return string(text)
}

// CheckSandbox verifies that logs, files and command execution work as they must on every engine (U-20, U-21). The task
// must be running SandboxScript, and it exits during the check.
func CheckSandbox(t *testing.T, c *client.Client, task client.TaskRef) {
	ctx, cancel := context.WithTimeout(t.Context(), sandboxTimeout)
	defer cancel()
	Await(t, sandboxTimeout, "the whole log", func() (bool, string) {
		log := ReadAll(c.Logs(ctx, task, client.LogOptions{}))
		return strings.Count(log, "this is line") == 9000 && strings.Contains(log, "complaint\n"),
			log[max(0, len(log)-300):]
	})
	for _, n := range []int{1, 8000} {
		log := ReadAll(c.Logs(ctx, task, client.LogOptions{Stream: "stdout", Tail: n}))
		if got := strings.Count(log, "\n"); got != n {
			t.Errorf("the last %d lines are %d: %.200s", n, got, log)
		}
	}
	checkFiles(ctx, t, c, task)
	checkCommands(ctx, t, c, task)
	checkTerminal(ctx, t, c, task)
	followed, err := c.Logs(ctx, task, client.LogOptions{Stream: "stdout", Tail: 2, Follow: true})
	NoError(t, err)
	// The command may be terminated together with its container.
	_, _ = c.Exec(ctx, task, core.Process{Command: []string{"sh", "-c", ": > $MESOS_SANDBOX/end"}})
	if log := ReadAll(followed, nil); !strings.HasSuffix(log, "\nlast words\n") || strings.Count(log, "\n") > 3 {
		t.Errorf("followed to its end: %.300q", log)
	}
	Await(t, sandboxTimeout, "no command runs in a task that has ended", func() (bool, string) {
		_, err := c.Exec(ctx, task, core.Process{})
		return err != nil && strings.Contains(err.Error(), "is not running"), fmt.Sprint(err)
	})
	log := ReadAll(c.Logs(ctx, task, client.LogOptions{Stream: "stdout", Tail: 1, Follow: true}))
	if log != "last words\n" {
		t.Errorf("after its end: %.300q", log)
	}
}

func checkFiles(ctx context.Context, t *testing.T, c *client.Client, task client.TaskRef) {
	top, err := c.Files(ctx, task, "../..")
	if !slices.ContainsFunc(top.Files, func(f core.File) bool { return f.Name == "a dir" && f.Dir }) {
		t.Errorf("the sandbox: %+v, %v", top, err)
	}
	dir, err := c.Files(ctx, task, "a dir")
	if f := dir.Files; len(f) != 1 || f[0].Name != "page #1.html" || f[0].Size != 10 || f[0].Dir || f[0].Modified == 0 {
		t.Errorf("a directory: %+v, %v", dir, err)
	}
	if got := ReadAll(c.Download(ctx, task, "a dir/page #1.html")); got != "<script>\x00\xff" {
		t.Errorf("a file: %q", got)
	}
	for _, name := range []string{"none", "a dir", "outside", strings.Repeat("../", 20) + "bin/sh", "$(echo stdout)"} {
		if got := ReadAll(c.Download(ctx, task, name)); !strings.HasPrefix(got, "error: The sandbox has no file") {
			t.Errorf("%s: %.200q", name, got)
		}
	}
}

func checkCommands(ctx context.Context, t *testing.T, c *client.Client, task client.TaskRef) {
	input := strings.Repeat("\x00\xff\r\n", 1<<19)
	var stdout, stderr bytes.Buffer
	code, err := c.Exec(ctx, task, core.Process{Stdin: strings.NewReader(input), Stdout: &stdout, Stderr: &stderr,
		Command: []string{"sh", "-c", `cat; echo "$0 ${MARATHON_APP_ID:+has the environment}" >&2; exit 7`, "it;"}})
	if code != 7 || err != nil || stdout.String() != input || stderr.String() != "it; has the environment\n" {
		t.Errorf("code %d, %v, %d of %d bytes, stderr %q", code, err, stdout.Len(), len(input), &stderr)
	}
	if code, err := c.Exec(ctx, task, core.Process{Command: []string{"no-such-program"}}); code == 0 && err == nil {
		t.Error("running a nonexistent program succeeded")
	}
}

func checkTerminal(ctx context.Context, t *testing.T, c *client.Client, task client.TaskRef) {
	stdin, keys := io.Pipe()
	screen, stdout := io.Pipe()
	defer keys.Close()
	sizes := make(chan core.TerminalSize, 1)
	go func() {
		code, err := c.Exec(ctx, task, core.Process{TTY: true, Size: core.TerminalSize{Rows: 11, Columns: 99},
			Resize: sizes, Stdin: stdin, Stdout: stdout,
			Command: []string{"sh", "-c", "trap 'exit 5' INT; while :; do stty size; sleep 0.1; done"}})
		stdout.CloseWithError(errors.Join(fmt.Errorf("code %d", code), stdin.Close(), err))
	}()
	lines := bufio.NewScanner(screen)
	await := func(line string) bool {
		for lines.Scan() {
			if lines.Text() == line {
				break
			}
		}
		return lines.Text() == line
	}
	first := await("11 99")
	sizes <- core.TerminalSize{Rows: 50, Columns: 132}
	second := await("50 132")
	_, _ = io.WriteString(keys, "\x03")
	if await("the end"); !first || !second || lines.Err().Error() != "code 5" {
		t.Errorf("a terminal: first size %v, second %v, after Ctrl-C: %v", first, second, lines.Err())
	}
}

// CheckPodSandbox creates a pod and runs CheckSandbox on its second container, which it addresses by instance ID.
func CheckPodSandbox(t *testing.T, a *API) {
	type object = map[string]any
	container := func(name, script string) object {
		return object{"name": name, "resources": object{"cpus": 0.01, "mem": 32},
			"exec": object{"command": object{"shell": script}}, "lifecycle": object{"killGracePeriodSeconds": 300}}
	}
	// On Kubernetes, the logs of a stopped pod disappear when its last container exits.
	const lingering = `trap "" TERM; until [ -e end ]; do sleep 0.1; done 2>/dev/null`
	a.Must("POST", "/v2/pods", object{"id": "/sandboxes", "scheduling": object{"backoff": object{"backoff": 3000,
		"maxLaunchDelay": 3600}}, "containers": []object{container("one", lingering),
		container("two", SandboxScript)}})
	var pod struct{ Instances []struct{ ID, Status string } }
	Await(t, sandboxTimeout, "the pod runs", func() (bool, string) {
		a.Get("/v2/pods/sandboxes::status", &pod)
		return len(pod.Instances) == 1 && pod.Instances[0].Status == "STABLE", fmt.Sprint(pod)
	})
	log := func(container string) string {
		return ReadAll(a.client.Logs(t.Context(), client.TaskRef{ID: pod.Instances[0].ID, Container: container},
			client.LogOptions{Stream: "stdout", Tail: 1}))
	}
	if first, unknown := log(""), log("three"); first != "" || !strings.HasSuffix(unknown, "containers are: one, two") {
		t.Errorf("the first container: %q; an unknown container: %q", first, unknown)
	}
	CheckSandbox(t, a.client, client.TaskRef{ID: pod.Instances[0].ID, Container: "two"})
	if got := log(""); got != "last words\n" {
		t.Errorf("the container that failed: %q", got)
	}
	_, _ = a.client.Exec(t.Context(), client.TaskRef{ID: pod.Instances[0].ID, Container: "one"},
		core.Process{Command: []string{"sh", "-c", ": > end"}})
}

// CheckClientDisconnect verifies that a command is killed when its client disconnects.
func CheckClientDisconnect(t *testing.T, c *client.Client, task client.TaskRef) {
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	output, stdout := io.Pipe()
	go func() {
		_, err := c.Exec(ctx, task, core.Process{Command: []string{"sh", "-c", "echo $$; exec sleep 1000"},
			Stdout: stdout})
		stdout.CloseWithError(err)
	}()
	pid, err := bufio.NewReader(output).ReadString('\n')
	NoError(t, err)
	hangUp()
	Await(t, sandboxTimeout, "the end of the command", func() (bool, string) {
		code, err := c.Exec(t.Context(), task, core.Process{Command: []string{"sh", "-c", "kill -0 " + pid}})
		return code == 1, fmt.Sprint(code, err)
	})
}
