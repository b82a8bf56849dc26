package export

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/inspect"
	"stadion/offers/kubernetes"
	"stadion/offers/kubernetes/translate"
)

const (
	// handoverManager is the field manager of the command. It differs from fieldManager, so that the server does not
	// regard the exported objects as its own.
	handoverManager = "stadion-export"
	// parallelHandovers is the number of apps that are handed over at the same time.
	parallelHandovers = 5
)

// HandoverMember is an app, pod or job to hand over. All its instances must run on Kubernetes.
type HandoverMember struct {
	Item
	Instances int // number of launched instances
	// Volumes holds the persistence IDs of each instance by container path. Running instances come first.
	Volumes []map[string]string
	Routing json.RawMessage // see inspect.HandoverRecord
}

// HandoverServer is the Stadion server that runs the members. It must be safe for concurrent use.
type HandoverServer interface {
	// Handovers returns the handovers that the leader knows.
	Handovers(ctx context.Context) ([]inspect.Handover, error)
	// IsIdle reports whether a job has no active run and no run that is due within the next seconds.
	IsIdle(ctx context.Context, job core.JobKey) (bool, error)
	// CheckUnchanged returns an error if the definition or the volumes are no longer those that were exported.
	CheckUnchanged(ctx context.Context, member *HandoverMember) error
	// Delete deletes the definition. A *core.Error of the kind Conflict, Forbidden or Invalid means that it still exists.
	Delete(ctx context.Context, member *HandoverMember) error
}

// HandoverOptions holds the settings of a handover.
type HandoverOptions struct {
	// Settings applies to the written manifests. NamespacePerGroup must be false.
	Settings
	Server    HandoverServer
	Directory string // receives the manifests, as in ToDirectory
	// ReadProvider reads the value of a secret that is not in the cluster yet.
	ReadProvider func(offers.SecretSource) ([]byte, error)
	OnMesos      []core.PathID // the apps, pods and jobs that run on Mesos
	Timeout      time.Duration // maximum time for the pods of one member to stop or to become ready
	Log          io.Writer     // receives the progress; must be safe for concurrent use
}

// handover is the command's side of the handover of one member.
type handover struct {
	*manifest
	options *HandoverOptions
	api     typedcorev1.CoreV1Interface
	dynamic dynamic.Interface
	member  *HandoverMember
	record  inspect.HandoverRecord

	workloads []*unstructured.Unstructured // the objects that run the pods, after the Secret that they need
	routing   []*unstructured.Unstructured // all other objects that do not exist yet
	guard     *guard
}

// HandOver hands apps, pods and jobs over to the cluster of Config.Kubeconfig, and deletes them from Stadion. It checks
// all members before it changes anything. Each member is then handed over on its own, and the jobs come last. After a
// failure, no further member is started. HandOver returns the number of members that have left Stadion.
func HandOver(ctx context.Context, c *kubernetes.Config, members []HandoverMember, options *HandoverOptions) (int, error) {
	ctx = c.WithLogger(ctx)
	all, err := planHandovers(ctx, c, members, options)
	if err != nil {
		return 0, err
	}
	if err := all[0].storeDNSRules(ctx); err != nil {
		return 0, err
	}

	// A slot of errs stays errNotStarted if an earlier member has failed.
	errs := slices.Repeat([]error{errNotStarted}, len(all))
	proceed, stop := context.WithCancel(ctx)
	defer stop()
	for _, isJob := range []bool{false, true} {
		var running errgroup.Group
		running.SetLimit(parallelHandovers)
		for n, h := range all {
			if (h.job != nil) != isJob {
				continue
			}
			running.Go(func() error {
				if proceed.Err() == nil {
					errs[n] = h.run(ctx)
				}
				if errs[n] != nil {
					stop()
				}
				return nil
			})
		}
		_ = running.Wait() // the errors are in errs
	}

	done := 0
	for n, err := range errs {
		if err == nil {
			done++
		} else {
			errs[n] = fmt.Errorf("%s: %w", all[n].spec.SpecID(), err)
		}
	}
	return done, errors.Join(errs...)
}

var errNotStarted = errors.New("the handover was not started, so it stays with Stadion")

// planHandovers builds the manifests of the members, and returns an error that lists all obstacles.
func planHandovers(ctx context.Context, c *kubernetes.Config, members []HandoverMember, options *HandoverOptions) ([]*handover, error) {
	rest, err := c.RESTConfig()
	if err != nil {
		return nil, err
	}

	rest.UserAgent = handoverManager
	rest.Timeout = time.Minute
	api, err := typedcorev1.NewForConfig(rest)
	if err != nil {
		return nil, fmt.Errorf("create Kubernetes client: %w", err)
	}
	dynamicAPI, err := dynamic.NewForConfig(rest)
	if err != nil {
		return nil, fmt.Errorf("create Kubernetes client: %w", err)
	}

	var specs []Item
	kept := make(map[core.PathID][]keptVolumes)
	for _, member := range members {
		specs = append(specs, member.Item)
		kept[member.Spec.SpecID()], err = readKeptVolumes(ctx, c, api, member.Volumes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", member.Spec.SpecID(), err)
		}
	}

	exportOptions := options.Settings
	exportOptions.HandedOver, err = readCompletedHandovers(ctx, c, api)
	if err != nil {
		return nil, err
	}
	e, err := newExport(&c.Options, specs, &exportOptions, kept)
	if err != nil {
		return nil, err
	}

	var all []*handover
	var problems []error
	for n, m := range e.manifests {
		h := &handover{manifest: m, options: options, api: api, dynamic: dynamicAPI, member: &members[n]}
		if err := h.plan(ctx); err != nil {
			problems = append(problems, fmt.Errorf("%s: %w", m.spec.SpecID(), err))
		}
		all = append(all, h)
	}
	return all, errors.Join(problems...)
}

// readCompletedHandovers reads the earlier handovers from the cluster. The server lists only those that the user may view,
// but the cluster's DNS rules must keep the names of all of them.
func readCompletedHandovers(ctx context.Context, c *kubernetes.Config, api typedcorev1.CoreV1Interface) ([]inspect.Handover, error) {
	list, err := api.Services(c.Namespace).List(ctx,
		metav1.ListOptions{LabelSelector: kubernetes.LabelHandover + "=" + kubernetes.RoleForwarder})
	if err != nil {
		return nil, fmt.Errorf("list the earlier handovers: %w", err)
	}

	forwarders := make(map[string]*corev1.Service)
	for n := range list.Items {
		forwarders[list.Items[n].Name] = &list.Items[n]
	}

	var completed []inspect.Handover
	for _, h := range kubernetes.FindHandovers(forwarders) {
		if h.IsCommitted() {
			completed = append(completed, h.Describe(nil))
		}
	}
	slices.SortFunc(completed, func(a, b inspect.Handover) int { return cmp.Compare(a.ID, b.ID) })
	return completed, nil
}

// readKeptVolumes reads the claims of the given persistent volumes.
func readKeptVolumes(ctx context.Context, c *kubernetes.Config, api typedcorev1.CoreV1Interface,
	instances []map[string]string) ([]keptVolumes, error) {
	var all []keptVolumes
	for _, ids := range instances {
		volumes := make(keptVolumes)
		for path, id := range ids {
			claim, err := api.PersistentVolumeClaims(c.Namespace).Get(ctx, translate.ClaimName(id), metav1.GetOptions{})
			if err != nil {
				return nil, fmt.Errorf("read the claim of the volume %s: %w", path, err)
			}
			_, err = kubernetes.ClaimRecordOf(claim)
			if err != nil { // A later release may keep the data in another directory.
				return nil, fmt.Errorf("the claim %s has an unknown layout; use the release that the servers run", claim.Name)
			}
			volumes[path] = claim
		}
		all = append(all, volumes)
	}
	return all, nil
}

// plan builds the record and the objects to create, and lets the cluster validate them.
func (h *handover) plan(ctx context.Context) error {
	if len(h.objects) == 0 {
		return fmt.Errorf("it has no manifest: %s", strings.Join(h.notExported, "; "))
	}
	if obstacles := h.findObstacles(); len(obstacles) > 0 {
		return errors.New(strings.Join(obstacles, "; "))
	}

	h.record = h.newRecord()
	// The objects of an interrupted handover would look like name conflicts.
	err := h.awaitGuardDeletion(ctx, "Waiting until the server has undone an earlier handover")
	if err != nil {
		return fmt.Errorf("another handover is in progress: %w", err)
	}

	for _, object := range h.objects {
		if err := h.planObject(ctx, object); err != nil {
			return err
		}
	}
	return nil
}

// findObstacles returns the reasons why the member or its callers would stop working.
func (h *handover) findObstacles() []string {
	obstacles := slices.Clone(h.obstacles)
	for _, caller := range h.all() {
		ports := h.calledPorts(caller.mentions)
		if len(ports) > 0 && slices.Contains(h.options.OnMesos, caller.spec.SpecID()) {
			obstacles = append(obstacles, fmt.Sprintf("%s calls its host port %d from Mesos, and the exported pods have no host "+
				"ports; move that caller to Kubernetes first", caller.spec.SpecID(), ports[0]))
		}
	}
	if slices.ContainsFunc(h.routes, func(r Route) bool { return r.TargetPort != 0 }) {
		obstacles = append(obstacles, "the gateway cannot forward a route with a fixed port number; select the port by its index")
	}
	return obstacles
}

func (h *handover) newRecord() inspect.HandoverRecord {
	record := inspect.HandoverRecord{ID: h.spec.SpecID(), Routing: h.member.Routing}
	for _, called := range h.mentions {
		if called.port != 0 {
			record.Calls = append(record.Calls, fmt.Sprintf("%s:%d", called.name, called.port))
		}
	}

	if h.job != nil {
		record.Job = h.job.Key
		return record
	}

	record.StopsFirst = h.mustStopFirst()
	if h.hasService {
		record.Service = h.serviceName
		record.DNSRules = h.dnsRules()
	}

	for _, volumes := range h.kept {
		for _, path := range slices.Sorted(maps.Keys(volumes)) {
			record.Claims = append(record.Claims, volumes[path].Name)
		}
	}
	return record
}

// mustStopFirst reports whether the exported pods must not run beside Stadion's pods. Unlike in a move between engines,
// the two kinds of pods can meet on one node, where they would compete for its ports and files.
func (m *manifest) mustStopFirst() bool {
	if core.StopsBeforeMoving(m.spec) {
		return true
	}

	neverOverlaps := m.spec.UpgradePolicy().MaximumOverCapacity == 0
	return neverOverlaps && writesToNode(&m.template.Spec)
}

// writesToNode reports whether a container of a pod has write access to a directory of its node.
func writesToNode(pod *corev1.PodSpec) bool {
	for i := range pod.Containers {
		for _, mount := range pod.Containers[i].VolumeMounts {
			isHostPath := func(v corev1.Volume) bool { return v.Name == mount.Name && v.HostPath != nil }
			if !mount.ReadOnly && slices.ContainsFunc(pod.Volumes, isHostPath) {
				return true
			}
		}
	}
	return false
}

// planObject adds an exported object to the objects to create, unless it may exist already and does.
func (h *handover) planObject(ctx context.Context, object any) error {
	o, err := toUnstructured(object)
	if err != nil {
		return err
	}

	existing, err := h.resourceOf(o).Get(ctx, o.GetName(), metav1.GetOptions{})
	if err == nil {
		return h.checkExisting(o, existing)
	}
	kind := o.GetKind()
	if !apierrors.IsNotFound(err) {
		return fmt.Errorf("read the %s %s: %w", kind, o.GetName(), err)
	}

	switch kind {
	case "Secret":
		o, err = h.secretWithValues(ctx)
		if err != nil {
			return err
		}
		h.workloads = slices.Insert(h.workloads, 0, o)
	case "Deployment", "StatefulSet":
		// An autoscaled workload has no count, and would have to take all traffic with one pod.
		if _, hasCount, _ := unstructured.NestedInt64(o.Object, "spec", "replicas"); !hasCount {
			if err := unstructured.SetNestedField(o.Object, int64(h.member.Instances), "spec", "replicas"); err != nil {
				return err
			}
		}
		h.workloads = append(h.workloads, o)
	case "DaemonSet", "CronJob":
		h.workloads = append(h.workloads, o)
	default:
		h.routing = append(h.routing, o)
	}

	_, err = h.resourceOf(o).Create(ctx, o, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
	if err != nil {
		return fmt.Errorf("the cluster rejects the %s %s: %w", kind, o.GetName(), err)
	}
	return nil
}

// checkExisting returns an error unless the existing object may take the place of the exported object o.
func (h *handover) checkExisting(o, existing *unstructured.Unstructured) error {
	kind := o.GetKind()
	labels := existing.GetLabels()
	isManagedForApp := labels[translate.LabelFramework] != "" && labels[translate.LabelApp] == h.serviceSelector()[translate.LabelApp]

	switch {
	case kind == "Service" && isManagedForApp:
		return nil // The app's Service is changed and not replaced, so that it keeps its address.
	case kind == "Secret":
		return h.checkPreparedSecret(existing)
	case kind == "Ingress" && labels[translate.LabelAppName] == h.name:
		return nil // The operator has prepared the object.
	default:
		return fmt.Errorf("the %s %s already exists; delete or rename it", kind, o.GetName())
	}
}

// checkPreparedSecret checks a Secret that the operator has created. A job does not run during its handover, so a missing
// value would otherwise go unnoticed.
func (h *handover) checkPreparedSecret(secret *unstructured.Unstructured) error {
	for _, key := range slices.Sorted(maps.Keys(h.secretKeys)) {
		_, exists, _ := unstructured.NestedString(secret.Object, "data", key)
		if !exists {
			return fmt.Errorf("the Secret %s exists but lacks the key %s; add the value, or delete the Secret", secret.GetName(), key)
		}
	}
	return nil
}

// secretWithValues returns the exported Secret. It prefers the values that the app's running pods have received.
func (h *handover) secretWithValues(ctx context.Context) (*unstructured.Unstructured, error) {
	current, err := h.api.Secrets(h.Namespace).Get(ctx, translate.AppSecretName(h.spec.SpecID()), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		current = &corev1.Secret{}
	} else if err != nil {
		return nil, fmt.Errorf("read the app's Secret: %w", err)
	}

	secret, err := h.newSecret(func(source offers.SecretSource) ([]byte, error) {
		if value, exists := current.Data[translate.ShortHash(source.String())]; exists {
			return value, nil
		}
		return h.options.ReadProvider(source)
	})
	if err != nil {
		return nil, err
	}
	return toUnstructured(secret)
}

// resourceOf returns the client for the kind of an object.
func (h *handover) resourceOf(o *unstructured.Unstructured) dynamic.ResourceInterface {
	resource, _ := meta.UnsafeGuessKindToResource(o.GroupVersionKind()) // The guess is right for all exported kinds.
	return h.dynamic.Resource(resource).Namespace(h.Namespace)
}

// storeDNSRules writes the DNS rules to the directory and to the cluster. They have no effect until the operator
// copies them to the Corefile.
func (h *handover) storeDNSRules(ctx context.Context) error {
	err := h.writeDNSFile(h.options.Directory)
	if err != nil {
		return err
	}

	api := h.api.ConfigMaps(h.Namespace)
	rules := h.dnsConfigMap()
	_, err = api.Update(ctx, rules, metav1.UpdateOptions{})
	if apierrors.IsNotFound(err) {
		_, err = api.Create(ctx, rules, metav1.CreateOptions{})
	}
	if apierrors.IsAlreadyExists(err) { // Another handover has started at the same time.
		_, err = api.Update(ctx, rules, metav1.UpdateOptions{})
	}
	if err != nil {
		return fmt.Errorf("write the ConfigMap %s: %w", dnsConfigMapName, err)
	}
	return nil
}
