package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
	typedapps "k8s.io/client-go/kubernetes/typed/apps/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
)

const (
	comparedInstances = 10
	deletionsPerRound = 5 // one deletion is too short to compare, because probes run once per second
	comparedNamespace = "compared"
	comparedName      = "web"
	labelRelease      = "release" // pod label that distinguishes the versions of a workload
)

// controller manages the pods of one workload: either a Stadion app or a Deployment.
type controller interface {
	// deploy creates the workload, or starts a rolling update to the given release.
	deploy(release string) error
	// isFinished reports whether the controller considers the last change complete.
	isFinished() (bool, error)
	remove() error
}

// appController manages the pods with a Stadion app.
type appController struct{ *cluster }

func (c appController) deploy(release string) error {
	_, err := c.do(http.MethodPut, "/v2/apps/"+comparedName, map[string]any{"cmd": "exec httpd -f -p 8080 -h /etc",
		"cpus": 0.1, "mem": 32, "instances": comparedInstances, "labels": map[string]string{labelRelease: release},
		"networks":        []any{map[string]any{"mode": "container", "name": "pods"}},
		"container":       map[string]any{"type": "MESOS", "portMappings": []any{map[string]any{"containerPort": 8080}}},
		"healthChecks":    []any{map[string]any{"protocol": "HTTP", "path": "/hosts", "intervalSeconds": 1}},
		"upgradeStrategy": map[string]any{"minimumHealthCapacity": 1, "maximumOverCapacity": 0.2}})
	return err
}

func (c appController) isFinished() (bool, error) { return c.isIdle() }

func (c appController) remove() error {
	_, err := c.do(http.MethodDelete, "/v2/apps/"+comparedName, nil)
	return errors.Join(err, c.await("the app is removed", c.isIdle))
}

// deploymentController manages the pods with a Deployment. Its pods are copies of a pod of the app, so they have the
// same probes and the same stop delay.
type deploymentController struct {
	api       typedapps.DeploymentInterface
	template  corev1.PodSpec
	isCreated bool
}

func newDeploymentController(model *corev1.Pod) (*deploymentController, error) {
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		return nil, err
	}
	config.QPS = -1
	api, err := typedapps.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	c := &deploymentController{api: api.Deployments(comparedNamespace), template: *model.Spec.DeepCopy()}
	c.template.RestartPolicy, c.template.NodeName, c.template.Affinity = corev1.RestartPolicyAlways, "", nil
	return c, nil
}

func (c *deploymentController) deploy(release string) error {
	if c.isCreated {
		patch := fmt.Appendf(nil, `{"spec":{"template":{"metadata":{"labels":{%q:%q}}}}}`, labelRelease, release)
		_, err := c.api.Patch(context.Background(), comparedName, types.MergePatchType, patch, metav1.PatchOptions{})
		return err
	}
	c.isCreated = true
	_, err := c.api.Create(context.Background(), &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: comparedName},
		Spec: appsv1.DeploymentSpec{Replicas: new(int32(comparedInstances)),
			Selector: &metav1.LabelSelector{MatchLabels: map[string]string{"app": comparedName}},
			Template: corev1.PodTemplateSpec{Spec: c.template,
				ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"app": comparedName, labelRelease: release}}},
			Strategy: appsv1.DeploymentStrategy{RollingUpdate: &appsv1.RollingUpdateDeployment{
				MaxSurge: new(intstr.FromString("20%")), MaxUnavailable: new(intstr.FromInt32(0))}}}}, metav1.CreateOptions{})
	return err
}

// isFinished applies the same test as kubectl rollout status.
func (c *deploymentController) isFinished() (bool, error) {
	d, err := c.api.Get(context.Background(), comparedName, metav1.GetOptions{})
	if err != nil {
		return false, err
	}
	s := d.Status
	return s.ObservedGeneration == d.Generation && s.Replicas == comparedInstances &&
		s.UpdatedReplicas == comparedInstances && s.AvailableReplicas == comparedInstances, nil
}

func (c *deploymentController) remove() error {
	return c.api.Delete(context.Background(), comparedName, metav1.DeleteOptions{})
}

// comparison times the operations of both controllers by watching their pods.
type comparison struct {
	*cluster
	api   apiServer
	pods  cache.Store
	model *corev1.Pod // the pod that was deleted last
}

// readyPods returns the ready pods of a release that are not being deleted.
func (c *comparison) readyPods(release string) (ready []*corev1.Pod) {
	for _, o := range c.pods.List() {
		p := o.(*corev1.Pod)
		for _, condition := range p.Status.Conditions {
			if condition.Type == corev1.PodReady && condition.Status == corev1.ConditionTrue &&
				p.DeletionTimestamp == nil && p.Labels[labelRelease] == release {
				ready = append(ready, p)
			}
		}
	}
	return ready
}

// awaitPodCount waits until the terminating pods are gone, so that they do not slow down the next measurement.
func (c *comparison) awaitPodCount(n int) error {
	return c.await("the old pods are gone", func() (bool, error) { return len(c.pods.ListKeys()) == n, nil })
}

// timeRelease returns the seconds until all pods of a release are ready, the controller has finished and the old pods
// have terminated. Only Stadion waits for the old pods by itself.
func (c *comparison) timeRelease(of controller, release string) (float64, error) {
	began := time.Now()
	if err := of.deploy(release); err != nil {
		return 0, err
	}
	err := c.await("the release is ready", func() (bool, error) {
		if len(c.readyPods(release)) < comparedInstances || len(c.pods.ListKeys()) > comparedInstances {
			return false, nil
		}
		return of.isFinished()
	})
	return time.Since(began).Seconds(), err
}

// timeDeletions returns the mean number of seconds from the deletion of a pod until its replacement is ready.
func (c *comparison) timeDeletions(release string) (float64, error) {
	began := time.Now()
	for range deletionsPerRound {
		c.model = c.readyPods(release)[0]
		if err := c.api.Pods(comparedNamespace).Delete(context.Background(), c.model.Name, metav1.DeleteOptions{}); err != nil {
			return 0, err
		}
		err := c.await("the pod is replaced", func() (bool, error) {
			old, exists, err := c.pods.Get(c.model)
			isDeleted := !exists || old.(*corev1.Pod).DeletionTimestamp != nil
			return isDeleted && len(c.readyPods(release)) == comparedInstances, err
		})
		if err != nil {
			return 0, err
		}
	}
	return time.Since(began).Seconds() / deletionsPerRound, nil
}

// timeOperations returns the seconds that a controller needs for a rolling update, a deleted pod and a launch.
func (c *comparison) timeOperations(of controller) (seconds [3]float64, err error) {
	if seconds[2], err = c.timeRelease(of, "1"); err != nil {
		return seconds, err
	}
	if seconds[0], err = c.timeRelease(of, "2"); err != nil {
		return seconds, err
	}
	if seconds[1], err = c.timeDeletions("2"); err != nil {
		return seconds, err
	}
	if err := of.remove(); err != nil {
		return seconds, err
	}
	return seconds, c.awaitPodCount(0)
}

// compareWithDeployment compares an app with a Deployment on a cluster with a real node.
func (b *bench) compareWithDeployment() error {
	k, err := connectKubernetes(0)
	if err != nil {
		return err
	}
	w, err := newCluster(0, "--kubeconfig", os.Getenv("KUBECONFIG"), "--default_engine", "kubernetes",
		"--kubernetes_namespace", comparedNamespace, "--kubernetes_default_image", "busybox", "--etcd_lease_ttl", "60s")
	if err != nil {
		return err
	}
	defer w.close()
	if err := w.awaitEngines(); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	pods, informer := cache.NewInformerWithOptions(cache.InformerOptions{ObjectType: &corev1.Pod{},
		ListerWatcher: cache.NewListWatchFromClient(k.RESTClient(), "pods", comparedNamespace, fields.Everything()),
		Handler:       cache.ResourceEventHandlerFuncs{}})
	go informer.RunWithContext(ctx)
	c := &comparison{cluster: w, api: k, pods: pods}
	var own, baseline [3][]float64
	for range b.rounds {
		ofApp, err := c.timeOperations(appController{w})
		if err != nil {
			return err
		}
		deployment, err := newDeploymentController(c.model)
		if err != nil {
			return err
		}
		ofDeployment, err := c.timeOperations(deployment)
		if err != nil {
			return err
		}
		for n := range own {
			own[n], baseline[n] = append(own[n], ofApp[n]), append(baseline[n], ofDeployment[n])
		}
	}
	for n, name := range []string{"versus-deployment-update", "versus-deployment-replacement", "versus-deployment-launch"} {
		details := fmt.Sprintf("%d instances; %.2f s versus %.2f s", comparedInstances, median(own[n]), median(baseline[n]))
		b.record(name, details, ratios(own[n], baseline[n])...)
	}
	return nil
}
