package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/translate"
)

var dryRunOptions = metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}

// DryRunner returns a function that submits the objects of a definition to the API server as a dry run. Quotas, policies and
// webhooks can then reject them before anything is deployed. The function returns the reasons for all rejections as its
// error, and is safe for concurrent use.
func (c Config) DryRunner() func(context.Context, core.RunSpec) error {
	connect := sync.OnceValues(func() (*clientset, error) { return c.newClient(writeTimeout) })
	return func(ctx context.Context, spec core.RunSpec) error {
		api, err := connect()
		if err != nil {
			return err
		}

		ctx = c.WithLogger(ctx)
		pod, err := c.dryRunPod(ctx, api, spec)
		if err != nil || pod == nil {
			return err
		}

		objects := c.sampleObjects(api, spec, pod)
		failures := make([]error, len(objects))
		var wg sync.WaitGroup
		for n, o := range objects {
			wg.Go(func() { failures[n] = o.dryRun(ctx, c.Namespace, spec.SpecID()) })
		}
		wg.Wait()

		return errors.Join(append(failures, c.checkNodePorts(ctx, api, pod))...)
	}
}

// dryRunPod returns a definition's pod as admission control has changed it. The pod is nil if the spec fits no node on any
// engine, which is reported elsewhere.
func (c *Config) dryRunPod(ctx context.Context, api *clientset, spec core.RunSpec) (*corev1.Pod, error) {
	op := c.SampleLaunch(spec)
	if op == nil {
		return nil, nil
	}
	pod, err := c.BuildPod(translate.SampleName, translate.SampleName, op)
	if err != nil {
		return nil, err
	}

	admitted, err := submitDryRun(ctx, api, pod)
	adapted := c.adaptToBaseline(err)
	if adapted != nil {
		return adapted.dryRunPod(ctx, api, spec)
	}
	if err != nil {
		return nil, dryRunError("pod", err)
	}
	return admitted, nil
}

// submitDryRun creates a pod as a dry run. It gives the pod an owner, because some policies reject pods without one.
func submitDryRun(ctx context.Context, api *clientset, pod *corev1.Pod) (*corev1.Pod, error) {
	pod.OwnerReferences = []metav1.OwnerReference{{
		APIVersion: "v1",
		Kind:       "PodTemplate",
		Name:       translate.SampleName,
		UID:        translate.SampleUUID,
		Controller: new(true),
	}}

	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	return api.core.Pods(pod.Namespace).Create(ctx, pod, dryRunOptions)
}

// sampleObject is an object that the driver would create beside a pod.
type sampleObject struct {
	api    rest.Interface
	kind   string
	object any
}

// sampleObjects returns the objects that accompany the sample pod of a definition.
func (c *Config) sampleObjects(api *clientset, spec core.RunSpec, pod *corev1.Pod) []sampleObject {
	d := &Driver{cfg: *c, cluster: cluster{cfg: c, framework: translate.SampleName}}
	id := spec.SpecID()
	v1 := api.core.RESTClient()
	meta := metav1.ObjectMeta{Name: translate.ObjectName(id, string(id))}
	meta.Labels, meta.Annotations = d.appMetadata(id, 0)

	objects := []sampleObject{{v1, "PodTemplate", &corev1.PodTemplate{ObjectMeta: meta, Template: corev1.PodTemplateSpec{Spec: pod.Spec}}}}
	if budget := newAppObjects(d).budget(spec); budget != nil {
		objects = append(objects, sampleObject{api.policy.RESTClient(), "PodDisruptionBudget", budget})
	}

	if core.WantsService(spec) && len(translate.PortsOfService(spec)) > 0 {
		name := d.planServices([]core.RunSpec{spec}, nil)[0].name
		slice := &discoveryv1.EndpointSlice{ObjectMeta: meta, AddressType: discoveryv1.AddressTypeIPv4}
		objects = append(objects, sampleObject{v1, "Service", d.buildService(name, spec)},
			sampleObject{api.discovery.RESTClient(), "EndpointSlice", slice})
	}

	for _, v := range core.PersistentVolumes(spec) {
		claim := d.newClaim(&offers.Resource{Value: float64(v.Size), Disk: &offers.DiskInfo{}}, "")
		claim.ObjectMeta = meta
		objects = append(objects, sampleObject{v1, "PersistentVolumeClaim", claim})
	}

	if c.Secrets != nil && len(maps.Collect(c.Secrets.ReadSources(offers.SecretsOf(spec)))) > 0 {
		meta.Name = translate.AppSecretName(id)
		objects = append(objects, sampleObject{v1, "Secret", &corev1.Secret{ObjectMeta: meta}})
	}
	return objects
}

// dryRun returns the reason why the API server rejects the object, unless the app already has an object of that kind.
func (o sampleObject) dryRun(ctx context.Context, namespace string, app core.PathID) error {
	body, err := json.Marshal(o.object)
	if err != nil {
		return err
	}

	resource := strings.ToLower(o.kind) + "s"
	err = o.api.Post().Namespace(namespace).Resource(resource).Param("dryRun", metav1.DryRunAll).
		SetHeader("Content-Type", runtime.ContentTypeJSON).Body(body).Do(ctx).Error()
	if err == nil || apierrors.IsAlreadyExists(err) {
		return nil
	}

	existing, listErr := o.api.Get().Namespace(namespace).Resource(resource).
		Param("labelSelector", translate.LabelApp+"="+translate.ShortHash(string(app))).Do(ctx).Get()
	if listErr == nil && apimeta.LenList(existing) > 0 {
		return nil
	}
	return dryRunError(o.kind, err)
}

// dryRunError returns the error for a failed dry run of an object.
func dryRunError(kind string, err error) error {
	if _, isUnreachable := errors.AsType[*url.Error](err); isUnreachable {
		return fmt.Errorf("the definition was not checked, because the Kubernetes API server is unreachable: %w", err)
	}
	return fmt.Errorf("the Kubernetes API server rejected the %s: %w", kind, err)
}
