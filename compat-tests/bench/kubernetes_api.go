package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/scheme"
	typed "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
)

// baselineConcurrency is the number of concurrent requests of the baseline client. The server uses the same number.
const baselineConcurrency = 64

// apiServer is a real API server without scheduler, controllers and kubelets.
type apiServer struct{ *typed.CoreV1Client }

// connectKubernetes connects to the API server and creates the given number of nodes, marked as ready since long ago.
func connectKubernetes(nodes int) (k apiServer, err error) {
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		return k, err
	}
	config.QPS, config.ContentType = -1, "application/vnd.kubernetes.protobuf"
	if k.CoreV1Client, err = typed.NewForConfig(config); err != nil {
		return k, err
	}
	capacity := corev1.ResourceList{"cpu": resource.MustParse("1"), "memory": resource.MustParse("4Gi"),
		"pods": resource.MustParse("110"), "ephemeral-storage": resource.MustParse("100Gi")}
	return k, inParallel(nodes, func(n int) error {
		name := fmt.Sprint("node-", n)
		_, err := k.Nodes().Create(context.Background(), &corev1.Node{
			ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{corev1.LabelOSStable: "linux",
				corev1.LabelArchStable: "amd64", corev1.LabelHostname: name, "rack": fmt.Sprint("r", n%10)}},
			Status: corev1.NodeStatus{Capacity: capacity, Allocatable: capacity, Conditions: []corev1.NodeCondition{{
				Type: corev1.NodeReady, Status: corev1.ConditionTrue, LastTransitionTime: metav1.Unix(1, 0)}}},
		}, metav1.CreateOptions{})
		if apierrors.IsAlreadyExists(err) {
			return nil
		}
		return err
	})
}

func inParallel(n int, do func(int) error) error {
	var g errgroup.Group
	g.SetLimit(baselineConcurrency)
	for i := range n {
		g.Go(func() error { return do(i) })
	}
	return g.Wait()
}

// onNewPods calls made for each pod that is created in a namespace, until stop is called.
func (k apiServer) onNewPods(namespace string, onCreate func(*corev1.Pod)) (stop func()) {
	ctx, stop := context.WithCancel(context.Background())
	_, informer := cache.NewInformerWithOptions(cache.InformerOptions{ObjectType: &corev1.Pod{},
		ListerWatcher: cache.NewListWatchFromClient(k.RESTClient(), "pods", namespace, fields.Everything()),
		Handler:       cache.ResourceEventHandlerFuncs{AddFunc: func(o any) { onCreate(o.(*corev1.Pod)) }}})
	go informer.RunWithContext(ctx)
	cache.WaitForCacheSync(ctx.Done(), informer.HasSynced)
	return stop
}

// timeCreation calls launch and returns the time until a watch has reported n pods, and those pods.
func (k apiServer) timeCreation(namespace string, n int, launch func() error) (
	took time.Duration, pods []*corev1.Pod, err error) {
	created := make(chan *corev1.Pod, n)
	defer k.onNewPods(namespace, func(p *corev1.Pod) { created <- p })()
	began, timeout := time.Now(), time.After(waitTimeout)
	for err = launch(); err == nil && len(pods) < n; {
		select {
		case p := <-created:
			pods = append(pods, p)
		case <-timeout:
			err = fmt.Errorf("%d of %d pods after %s", len(pods), n, waitTimeout)
		}
	}
	return time.Since(began), pods, err
}

// createCopies is the baseline client. It creates copies of the pods in a new namespace.
func (k apiServer) createCopies(namespace string, pods []*corev1.Pod) error {
	ctx := context.Background()
	_, err := k.Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}},
		metav1.CreateOptions{})
	if err != nil {
		return err
	}
	return inParallel(len(pods), func(n int) error {
		p := pods[n]
		_, err := k.Pods(namespace).Create(ctx, &corev1.Pod{Spec: p.Spec, ObjectMeta: metav1.ObjectMeta{Name: p.Name,
			Labels: p.Labels, Annotations: p.Annotations, OwnerReferences: p.OwnerReferences}}, metav1.CreateOptions{})
		return err
	})
}

func (k apiServer) deletePods(namespace string) error {
	return k.Pods(namespace).DeleteCollection(context.Background(),
		metav1.DeleteOptions{GracePeriodSeconds: new(int64(0))}, metav1.ListOptions{})
}

// startRunningPodProxy starts a proxy for the API server that writes new pods directly to the API server's etcd, already in
// the running state. Admitting 50,000 pods and simulating their kubelets would take a quarter of an hour. All other
// requests, including lists and watches, reach the real API server. A kubeconfig for the proxy is written to the given
// path. Stopping the proxy deletes all pods and nodes, so that they do not affect the next measurement.
func (k apiServer) startRunningPodProxy(kubeconfig string) (stop func(), err error) {
	etcd, err := clientv3.NewFromURL("http://127.0.0.1:2379")
	if err != nil {
		return nil, err
	}
	proxy := httputil.NewSingleHostReverseProxy(k.RESTClient().Get().AbsPath("/").URL())
	proxy.Transport, proxy.ErrorLog = k.RESTClient().(*rest.RESTClient).Client.Transport, log.New(io.Discard, "", 0)
	mux := http.NewServeMux()
	mux.Handle("/", proxy)
	mux.HandleFunc("POST /api/v1/namespaces/{namespace}/pods", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("dryRun") {
			proxy.ServeHTTP(w, r)
			return
		}

		stored, err := storeRunning(etcd, r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", runtime.ContentTypeProtobuf)
		_, _ = w.Write(stored)
	})
	mux.HandleFunc("DELETE /api/v1/namespaces/{namespace}/pods/{name}", func(w http.ResponseWriter, r *http.Request) {
		const immediately = `{"gracePeriodSeconds": 0}` // No kubelet would finish a graceful deletion.
		r.Body, r.ContentLength = io.NopCloser(strings.NewReader(immediately)), int64(len(immediately))
		r.Header.Set("Content-Type", runtime.ContentTypeJSON)
		proxy.ServeHTTP(w, r)
	})

	web := httptest.NewServer(mux)
	stop = func() {
		web.Close()
		for _, prefix := range []string{"/registry/pods/", "/registry/minions/"} {
			if _, err := etcd.Delete(context.Background(), prefix, clientv3.WithPrefix()); err != nil {
				fmt.Fprintln(os.Stderr, "bench:", err)
			}
		}
		_ = etcd.Close()
	}
	return stop, os.WriteFile(kubeconfig, fmt.Appendf(nil, `{"current-context": "c",
		"contexts": [{"name": "c", "context": {"cluster": "c"}}], "clusters": [{"name": "c", "cluster": {"server": %q}}]}`,
		web.URL), 0o600)
}

func storeRunning(etcd *clientv3.Client, r *http.Request) ([]byte, error) {
	p, codec := &corev1.Pod{}, protobuf.NewSerializer(scheme.Scheme, scheme.Scheme)
	body, err := io.ReadAll(r.Body)
	if err := errors.Join(err, runtime.DecodeInto(codec, body, p)); err != nil {
		return nil, err
	}
	p.APIVersion, p.Kind, p.CreationTimestamp = "v1", "Pod", metav1.Now()
	p.UID = types.UID(fmt.Sprintf("%.18x", sha256.Sum256([]byte(p.Name)))) // stable across retries
	setRunning(p)
	if body, err = runtime.Encode(codec, p); err == nil {
		_, err = etcd.Put(r.Context(), "/registry/pods/"+p.Namespace+"/"+p.Name, string(body))
	}
	return body, err
}

// setRunning fills in as much status as a kubelet would, because the server has to keep or discard all of it.
func setRunning(p *corev1.Pod) {
	now, s := metav1.Now(), &p.Status
	s.Phase, s.StartTime, s.HostIP, s.PodIP = corev1.PodRunning, &now, "10.0.0.1", "10.0.0.1"
	s.HostIPs, s.PodIPs = []corev1.HostIP{{IP: s.HostIP}}, []corev1.PodIP{{IP: s.PodIP}}
	for _, kind := range []corev1.PodConditionType{corev1.PodReadyToStartContainers, corev1.PodInitialized,
		corev1.PodReady, corev1.ContainersReady, corev1.PodScheduled} {
		s.Conditions = append(s.Conditions,
			corev1.PodCondition{Type: kind, Status: corev1.ConditionTrue, LastTransitionTime: now})
	}
	digest := fmt.Sprintf("%.32x", p.UID)
	for _, c := range p.Spec.Containers {
		s.ContainerStatuses = append(s.ContainerStatuses, corev1.ContainerStatus{Name: c.Name, Ready: true, Started: new(true),
			Image: c.Image, ImageID: c.Image + "@sha256:" + digest, ContainerID: "containerd://" + digest, Resources: &c.Resources,
			AllocatedResources: c.Resources.Requests,
			VolumeMounts:       []corev1.VolumeMountStatus{{Name: c.VolumeMounts[0].Name, MountPath: c.WorkingDir}},
			State:              corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: now}}})
	}
}
