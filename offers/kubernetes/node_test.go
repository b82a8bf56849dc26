package kubernetes

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/yaml"

	"stadion/offers/kubernetes/spectest"
)

// realCluster connects to the cluster started by .ci/kubernetes and prepares the namespace for apps.
func realCluster(t *testing.T) (context.Context, *clientset) {
	t.Helper()
	c, api := DefaultConfig(), realAPI(t)
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	t.Cleanup(cancel)
	_, err := api.core.Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: c.Namespace}},
		metav1.CreateOptions{})
	if err != nil && !errors.IsAlreadyExists(err) {
		t.Fatal(err)
	}
	accounts, err := api.core.ServiceAccounts(c.Namespace).Watch(ctx, metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer accounts.Stop()
	<-accounts.ResultChan() // pods are rejected until a service account exists
	return ctx, api
}

// The API server accepts every golden pod.
func TestPodsAccepted(t *testing.T) {
	ctx, api := realCluster(t)
	files, err := filepath.Glob("translate/testdata/pods/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatalf("no pods: %v", err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var pod corev1.Pod
		if err := yaml.UnmarshalStrict(text, &pod); err != nil {
			t.Fatal(err)
		}
		_, err = api.core.Pods(pod.Namespace).Create(ctx, &pod, metav1.CreateOptions{
			DryRun: []string{metav1.DryRunAll}, FieldValidation: metav1.FieldValidationStrict})
		if err != nil {
			t.Errorf("%s: %v", filepath.Base(file), err)
		}
	}
}

// await watches a pod, starting from the given version, until wanted returns true.
func await(ctx context.Context, t *testing.T, api *clientset, pod *corev1.Pod,
	wanted func(watch.EventType, *corev1.Pod) bool) *corev1.Pod {
	t.Helper()
	changes, err := api.core.Pods(pod.Namespace).Watch(ctx, metav1.ListOptions{
		FieldSelector: "metadata.name=" + pod.Name, ResourceVersion: pod.ResourceVersion})
	if err != nil {
		t.Fatal(err)
	}
	defer changes.Stop()
	for change := range changes.ResultChan() {
		seen, ok := change.Object.(*corev1.Pod)
		if !ok {
			t.Fatalf("watch: %v", change.Object)
		}
		if wanted(change.Type, seen) {
			return seen
		}
		pod = seen
	}
	t.Fatalf("the pod is still %v", pod.Status)
	return nil
}

// translated returns the pod for a definition, using the only image that the node has.
func translated(t *testing.T, text string) *corev1.Pod {
	t.Helper()
	c := testConfig()
	c.DefaultImage, c.HelperImage, c.ImagePullSecrets = "busybox", "busybox", nil
	pod, err := c.BuildPod("fw", "node1", launch(t, c, spectest.Parse(t, []byte(text))))
	if err != nil {
		t.Fatal(err)
	}
	return pod
}

// run creates a pod and waits until wanted returns true. The pod is deleted when the test finishes.
func run(ctx context.Context, t *testing.T, api *clientset, pod *corev1.Pod,
	wanted func(*corev1.Pod) bool) *corev1.Pod {
	t.Helper()
	pods := api.core.Pods(pod.Namespace)
	pod, err := pods.Create(ctx, pod, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := pods.Delete(ctx, pod.Name, metav1.DeleteOptions{GracePeriodSeconds: new(int64(1))}); err != nil {
			t.Fatal(err)
		}
		await(ctx, t, api, pod, func(what watch.EventType, _ *corev1.Pod) bool { return what == watch.Deleted })
	})
	return await(ctx, t, api, pod, func(_ watch.EventType, p *corev1.Pod) bool { return wanted(p) })
}

func isReady(p *corev1.Pod) bool {
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodReady {
			return c.Status == corev1.ConditionTrue
		}
	}
	return false
}

// terminationMessage returns a container's termination message, or nil if the container has not terminated.
func terminationMessage(p *corev1.Pod, container int) *string {
	if len(p.Status.ContainerStatuses) <= container || p.Status.ContainerStatuses[container].State.Terminated == nil {
		return nil
	}
	return &p.Status.ContainerStatuses[container].State.Terminated.Message
}

// TestPodsRun checks that running containers see the settings from their definitions.
func TestPodsRun(t *testing.T) {
	ctx, api := realCluster(t)
	for name, c := range map[string]struct {
		definition string
		want       string // the termination message of the first container
	}{
		"K-26 dollars": {`{"cmd":"printf '%s|' \"$PRICE\" \"$(echo run)\" '$$' '$(HOME)' > /dev/termination-log","networks":[{"mode":"host"}],
			"env":{"PRICE":"5$ $$ $(HOME) ${HOME}"}}`, "5$ $$ $(HOME) ${HOME}|run|$$|$(HOME)|"},
		"K-26 dollars in arguments": {`{"args":["/bin/sh","-c","printf '%s|' \"$@\" > /dev/termination-log","sh","$$","$(HOME)"],"networks":[{"mode":"host"}]}`,
			"$$|$(HOME)|"},
		"K-08 variables of the node": {`{"cmd":"printf '%s|' $MESOS_CONTAINER_IP $LIBPROCESS_IP $PORT0 $MESOS_SLAVE_ID > /dev/termination-log",
			"networks":[{"mode":"host"}],"portDefinitions":[{"port":0}]}`, "10.89.0.1|10.89.0.1|21000|sample|"},
		"K-09 sandbox": {`{"cmd":"echo x > a && echo y > /logs/b && printf '%s|' \"$PWD\" \"$MESOS_SANDBOX\" $(id -u) * logs/* > /dev/termination-log",
			"networks":[{"mode":"host"}],"user":"1000","container":{"type":"MESOS","volumes":[{"containerPath":"/logs","hostPath":"logs","mode":"RW"}]}}`,
			"/mnt/mesos/sandbox|/mnt/mesos/sandbox|1000|a|logs|logs/b|"},
		"K-08 two containers": {`{"containers":[
			{"name":"reader","resources":{"cpus":0.1,"mem":32},"exec":{"command":{"shell":"until cat /in/text > /dev/termination-log && nc 127.0.0.1 5000; do sleep 0.1; done"}},
			 "volumeMounts":[{"name":"shared","mountPath":"/in","readOnly":true}]},
			{"name":"writer","resources":{"cpus":0.1,"mem":32},"exec":{"command":{"shell":"echo hello > out/text && nc -l -p 5000 < out/text"}},
			 "volumeMounts":[{"name":"shared","mountPath":"out"}]}],
			"networks":[{"mode":"container/bridge"}],"volumes":[{"name":"shared"}],"executorResources":{"cpus":0.1,"mem":32,"disk":10}}`, "hello\n"},
	} {
		t.Run(name, func(t *testing.T) {
			pod := run(ctx, t, api, translated(t, c.definition), func(p *corev1.Pod) bool { return terminationMessage(p, 0) != nil })
			if got := *terminationMessage(pod, 0); got != c.want {
				t.Errorf("got %q, expected %q", got, c.want)
			}
		})
	}
}

// K-08: an instance is reachable on its host port in every network mode.
func TestHostPorts(t *testing.T) {
	ctx, api := realCluster(t)
	const serve = `"cmd":"echo hello > index.html; exec httpd -f -p ${LISTEN:-$PORT0}","env":{%s},"healthChecks":[
		{"protocol":"HTTP","path":"index.html","intervalSeconds":1,"timeoutSeconds":5,"gracePeriodSeconds":300,"maxConsecutiveFailures":3}]`
	for name, definition := range map[string]string{
		"host": `{` + fmt.Sprintf(serve, "") + `,"networks":[{"mode":"host"}],"portDefinitions":[{"port":0}]}`,
		"bridge": `{` + fmt.Sprintf(serve, `"LISTEN":"80"`) + `,"networks":[{"mode":"container/bridge"}],"container":{"type":"MESOS","volumes":[],
			"portMappings":[{"containerPort":80,"hostPort":0}]}}`,
	} {
		t.Run(name, func(t *testing.T) {
			run(ctx, t, api, translated(t, definition), isReady)
			answer, err := http.Get("http://10.89.0.1:21000/index.html")
			if err != nil {
				t.Fatal(err)
			}
			defer answer.Body.Close()
			var body bytes.Buffer
			if _, err := body.ReadFrom(answer.Body); err != nil || body.String() != "hello\n" {
				t.Errorf("got %q, %v", body.String(), err)
			}
		})
	}
}

// K-11: a COMMAND check marks a task healthy, and terminates the task after repeated failures.
func TestCommandCheck(t *testing.T) {
	ctx, api := realCluster(t)
	b := newTestbed(t)
	command := fmt.Sprintf("touch '$ok'; until wget -q -O /dev/null %s/fail; do sleep 0.1; done; rm '$ok'; sleep 1000", b.url)
	pod := run(ctx, t, api, translated(t, fmt.Sprintf(`{"cmd":%q,"networks":[{"mode":"host"}],"healthChecks":[
		{"protocol":"COMMAND","command":{"value":"test -e '$ok'"},"intervalSeconds":1,"timeoutSeconds":10,"gracePeriodSeconds":30,
		"maxConsecutiveFailures":2}]}`, command)), isReady)
	if s := pod.Status.ContainerStatuses[0]; s.Started == nil || !*s.Started {
		t.Errorf("ready, but not started: %v", s)
	}

	b.run.Store("fail", true)
	await(ctx, t, api, pod, func(_ watch.EventType, p *corev1.Pod) bool { return p.Status.Phase == corev1.PodFailed })
}

// K-10: the Stadion binary fetches artifacts into the sandbox, where the task can modify them.
func TestFetchInPod(t *testing.T) {
	ctx, api := realCluster(t)
	binary := os.Getenv("STADION_BINARY")
	if binary == "" {
		t.Skip("needs the binary: make build; STADION_BINARY=…/bin/stadion")
	}
	l, err := net.Listen("tcp", "10.89.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "tool"), []byte("#!/bin/sh\necho changed >> text; cat text"),
		0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "text"), []byte("fetched\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.FileServer(http.Dir(dir))}
	go func() { _ = server.Serve(l) }()
	defer server.Close()

	pod := translated(t, fmt.Sprintf(`{"cmd":"./tool > /dev/termination-log","networks":[{"mode":"host"}],"user":"1000",
		"fetch":[{"uri":"http://%[1]s/tool","executable":true},{"uri":"http://%[1]s/text?price=$$"}]}`, l.Addr()))
	fetch := &pod.Spec.InitContainers[0] // the node has no Stadion image
	fetch.Command = []string{"/stadion"}
	fetch.VolumeMounts = append(fetch.VolumeMounts, corev1.VolumeMount{Name: "binary", MountPath: "/stadion"})
	pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: "binary", VolumeSource: corev1.VolumeSource{
		HostPath: &corev1.HostPathVolumeSource{Path: binary}}})
	pod = run(ctx, t, api, pod, func(p *corev1.Pod) bool {
		return p.Status.Phase == corev1.PodFailed || terminationMessage(p, 0) != nil
	})
	if got := *terminationMessage(pod, 0); got != "fetched\nchanged\n" {
		t.Errorf("got %q; %v", got, pod.Status.InitContainerStatuses)
	}
}
