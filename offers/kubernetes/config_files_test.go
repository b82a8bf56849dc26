package kubernetes

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"path"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/tools/cache"

	"stadion/core"
	"stadion/offers/kubernetes/spectest"
	"stadion/offers/kubernetes/translate"
)

// appWithScript returns an app that succeeds only if it can run its configuration file, which contains a password.
func appWithScript(t *testing.T) core.RunSpec {
	return spectest.Parse(t, []byte(`{"cmd":"./start","networks":[{"mode":"host"}],"cpus":0.01,"mem":16,
		"container":{"type":"MESOS","volumes":[{"containerPath":"start","content":"#!/bin/sh\nPASSWORD=hunter2\n"}]}}`))
}

// fileCluster is an API server that accepts every write, unless it has a status for the resource.
type fileCluster struct {
	*writer
	pod      *corev1.Pod // waits for its creation
	statuses map[string]int
	bodies   map[string]string // by method and resource
}

func newFileCluster(t *testing.T, statuses map[string]int) *fileCluster {
	f := &fileCluster{statuses: statuses, bodies: map[string]string{}}
	c := fixedResponseConfig(t, "", http.Header{}, nil)
	c.wrapTransport = func(http.RoundTripper) http.RoundTripper { return roundTripFunc(f.respond) }
	c.Extend = func(context.Context) (time.Time, error) { return time.Now().Add(time.Hour), nil }
	restConfig, err := c.restConfig()
	if err != nil {
		t.Fatal(err)
	}

	d := New(*c, nil)
	d.api, d.framework = mustClientset(restConfig), "fw"
	d.writer, d.objects = newWriter(d), newAppObjects(d)
	f.writer = d.writer

	spec := appWithScript(t)
	if f.pod, err = c.BuildPod(d.framework, "node1", launch(t, c, spec)); err != nil {
		t.Fatal(err)
	}

	owner := &corev1.PodTemplate{}
	owner.Name, owner.Namespace, owner.UID = translate.ObjectName(spec.SpecID(), string(spec.SpecID())), c.Namespace, "owner-uid"
	owner.Labels, owner.Annotations = d.appMetadata(spec.SpecID(), 0)
	d.objects.templates = cache.NewStore(cache.MetaNamespaceKeyFunc)
	if err := d.objects.templates.Add(owner); err != nil {
		t.Fatal(err)
	}

	f.create(f.pod, 0)
	return f
}

func (f *fileCluster) respond(r *http.Request) (*http.Response, error) {
	resource := path.Base(r.URL.Path)
	if r.Method != http.MethodPost {
		resource = path.Base(path.Dir(r.URL.Path))
	}
	body, err := io.ReadAll(r.Body)
	f.bodies[r.Method+" "+resource] = string(body)

	status := http.StatusOK
	var response any = &metav1.PartialObjectMetadata{ObjectMeta: metav1.ObjectMeta{
		Name: f.pod.Name, UID: "new-uid", Annotations: map[string]string{translate.AnnotationApp: "/prod/shop"}}}
	if f.statuses[resource] != 0 {
		status, response = f.statuses[resource], struct{}{}
	}

	encoded, _ := json.Marshal(response)
	return &http.Response{StatusCode: status, Request: r, Header: http.Header{"Content-Type": {"application/json"}},
		Body: io.NopCloser(strings.NewReader(string(encoded)))}, err
}

// runQueuedRequests sends the requests that the creation has queued.
func (f *fileCluster) runQueuedRequests(t *testing.T) {
	for desc := range f.requests {
		if err := f.runRequest(desc); err != nil {
			t.Fatal(err)
		}
	}
}

func TestConfigFilesAreInASecretOfThePod(t *testing.T) {
	f := newFileCluster(t, nil)
	if err := f.createOne(f.pod.Name); err != nil {
		t.Fatal(err)
	}
	f.runQueuedRequests(t)

	if pod := f.bodies["POST pods"]; strings.Contains(pod, "hunter2") || !strings.Contains(pod, fileSecretName(f.pod.Name)) {
		t.Errorf("the pod is %q, want only a reference to its Secret", pod)
	}
	if secret := f.bodies["POST secrets"]; !strings.Contains(secret, "hunter2") {
		t.Errorf("the Secret is %q, want the file", secret)
	}
	if patch := f.bodies["PATCH secrets"]; !strings.Contains(patch, `"kind":"Pod","name":"`+f.pod.Name+`","uid":"new-uid"`) {
		t.Errorf("the patch of the Secret is %q, want the pod as its owner", patch)
	}
}

func TestPodWithConfigFilesStartsIfSecretsAreForbidden(t *testing.T) {
	f := newFileCluster(t, map[string]int{"secrets": http.StatusForbidden})
	if err := f.createOne(f.pod.Name); err != nil {
		t.Fatal(err)
	}
	if pod := f.bodies["POST pods"]; !strings.Contains(pod, "hunter2") || len(f.requests) > 0 {
		t.Errorf("the pod is %q with %d further requests, want its annotation and none", pod, len(f.requests))
	}
}

func TestConfigFilesWaitOutAFailingAPIServer(t *testing.T) {
	f := newFileCluster(t, map[string]int{"secrets": http.StatusInternalServerError})
	if err := f.createOne(f.pod.Name); err == nil || f.bodies["POST pods"] != "" {
		t.Errorf("createOne() = %v with the pod %q, want a retry and no pod", err, f.bodies["POST pods"])
	}
}

func TestConfigFilesOfACanceledPodAreDeleted(t *testing.T) {
	f := newFileCluster(t, map[string]int{"pods": http.StatusForbidden})
	if err := f.createOne(f.pod.Name); err == nil {
		t.Fatal("createOne() = nil, want a retry")
	}

	f.delete(f.pod.Name, "", nil)
	if err := f.createOne(f.pod.Name); err != nil {
		t.Fatal(err)
	}
	f.runQueuedRequests(t)
	if _, isDeleted := f.bodies["DELETE secrets"]; !isDeleted {
		t.Errorf("the requests are %q, want the deletion of the Secret", f.bodies)
	}
}

// A quota rejects the creation of a Secret that exists already, if that Secret has filled it.
func TestRetriedPodKeepsItsSecret(t *testing.T) {
	f := newFileCluster(t, map[string]int{"pods": http.StatusInternalServerError})
	if err := f.createOne(f.pod.Name); err == nil {
		t.Fatal("createOne() = nil, want a retry")
	}

	f.statuses = map[string]int{"secrets": http.StatusForbidden}
	if err := f.createOne(f.pod.Name); err != nil {
		t.Fatal(err)
	}
	f.runQueuedRequests(t)

	if pod := f.bodies["POST pods"]; strings.Contains(pod, "hunter2") {
		t.Errorf("the pod is %.600q, want only a reference to the Secret of the first attempt", pod)
	}
	if patch := f.bodies["PATCH secrets"]; !strings.Contains(patch, `"kind":"Pod"`) {
		t.Errorf("the patch of the Secret is %q, want the pod as its owner", patch)
	}
}

// A real kubelet provides the file with its mode, and Kubernetes deletes the Secret with the pod.
func TestRealConfigFiles(t *testing.T) {
	t.Parallel()
	d := newRealDriver(t, nil)
	pod := translate.PodName(d.launchUntil(core.TaskFinished, appWithScript(t), nil))
	secrets := d.api.core.Secrets(d.cfg.Namespace)
	if _, err := secrets.Get(t.Context(), fileSecretName(pod), metav1.GetOptions{}); err != nil {
		t.Fatal(err)
	}

	// The driver deletes a pod once its last status is acknowledged, which this test never does.
	if err := d.api.core.Pods(d.cfg.Namespace).Delete(t.Context(), pod, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	err := wait.PollUntilContextTimeout(t.Context(), 100*time.Millisecond, 2*time.Minute, true, func(ctx context.Context) (bool, error) {
		_, err := secrets.Get(ctx, fileSecretName(pod), metav1.GetOptions{})
		return apierrors.IsNotFound(err), nil
	})
	if err != nil {
		t.Errorf("the Secret has outlived its pod: %v", err)
	}
}
