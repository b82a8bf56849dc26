package export

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"stadion/core"
	"stadion/offers/inspect"
	"stadion/offers/kubernetes"
	"stadion/offers/kubernetes/translate"
)

const (
	handoverPollInterval = 250 * time.Millisecond
	// steadyTime is how long pods without a health check must run before they count as ready.
	steadyTime = 15 * time.Second
	// proxyDelay is the time that kube-proxy gets to open the new ports of the Services. A node rejects connections to
	// them until then, and Kubernetes does not report when all nodes are done.
	proxyDelay = 10 * time.Second
	// outcomeTimeout limits the wait until the server has committed or undone a handover.
	outcomeTimeout = 3 * time.Minute
)

// directoryMutex serializes the changes of the kustomizations, which several handovers share.
var directoryMutex sync.Mutex

// run hands one member over. Unless it returns nil, the error says whether the member stays with Stadion.
func (h *handover) run(ctx context.Context) error {
	var err error
	h.guard, err = createGuard(ctx, h.api.Services(h.Namespace), &h.record)
	if err != nil {
		return fmt.Errorf("it stays with Stadion: %w", err)
	}

	uninterrupted := context.WithoutCancel(ctx)
	if err := h.awaitServer(ctx); err != nil {
		// The guard owns nothing yet, and there may be no server that would delete it.
		cleanupErr := kubernetes.DeleteObject(uninterrupted, h.guard.service, h.guard.api.Delete)
		return fmt.Errorf("it stays with Stadion: %w", errors.Join(err, cleanupErr))
	}

	guarded, cancel := context.WithCancelCause(ctx)
	var renewing sync.WaitGroup
	renewing.Go(func() { cancel(h.guard.keepRenewing(guarded)) })
	err = h.prepare(guarded)
	cancel(nil)
	renewing.Wait()

	if err != nil {
		return h.undo(uninterrupted, err)
	}
	return h.commit(uninterrupted)
}

// awaitServer waits until the leader has seen the guard, and therefore leaves the member's objects alone.
func (h *handover) awaitServer(ctx context.Context) error {
	forwarder := kubernetes.HandoverServiceName(kubernetes.RoleForwarder, &h.record)
	return pollUntil(ctx, kubernetes.GuardTimeout/2, func() (string, error) {
		list, err := h.options.Server.Handovers(ctx)
		if err != nil {
			return err.Error(), nil
		}
		if slices.ContainsFunc(list, func(o inspect.Handover) bool { return o.Forwarder == forwarder }) {
			return "", nil
		}
		return "the server does not see the handover; check that --kubeconfig names the server's cluster", nil
	})
}

// prepare performs all steps before the commit point.
func (h *handover) prepare(ctx context.Context) error {
	// Pods get traffic only after they have proven to work. If the old pods must stop first, the traffic moves to the
	// Service while they still serve, so that the outage is only as long as a restart.
	steps := []func(context.Context) error{h.startWorkloads, h.moveTraffic, h.awaitReadyPods}
	if h.record.StopsFirst {
		steps = []func(context.Context) error{h.moveTraffic, h.stopOwnPods, h.startWorkloads}
	} else if h.job != nil {
		steps = []func(context.Context) error{h.moveTraffic, h.awaitIdleJob, h.startWorkloads}
	}

	// A member of a large group may have waited for a long time, so it is also checked before anything is stopped.
	for _, step := range slices.Concat([]func(context.Context) error{h.checkUnchanged}, steps) {
		if err := step(ctx); err != nil {
			return err
		}
	}
	if err := h.checkUnchanged(ctx); err != nil {
		return err
	}

	// The manifests are written as late as possible, because a tool that applies them would start the app twice.
	directoryMutex.Lock()
	defer directoryMutex.Unlock()
	return h.writeFile(h.options.Directory)
}

func (h *handover) checkUnchanged(ctx context.Context) error {
	return h.options.Server.CheckUnchanged(ctx, h.member)
}

// commit deletes the definition from Stadion, and waits until the server has completed the handover.
func (h *handover) commit(ctx context.Context) error {
	err := h.guard.renew(ctx, kubernetes.PhaseCommitting)
	if err != nil {
		return h.undo(ctx, errors.Join(err, h.removeManifests()))
	}

	// The deletion must not arrive after the server has removed the exported objects, even if this process is suspended now.
	request, cancel := context.WithDeadline(ctx, h.guard.lastRenewal().Add(kubernetes.GuardTimeout/2))
	defer cancel()
	deleteErr := h.options.Server.Delete(request, h.member)
	if isRejectedDeletion(deleteErr) {
		return h.undo(ctx, errors.Join(deleteErr, h.removeManifests()))
	}

	// After any other error, only the server knows whether the definition is deleted.
	err = h.awaitGuardDeletion(ctx, "Deleting it from Stadion")
	if err != nil {
		return fmt.Errorf("the server will complete the handover if it no longer has the definition, and undo it otherwise: %w",
			errors.Join(deleteErr, err))
	}

	_, err = h.guard.api.Get(ctx, kubernetes.HandoverServiceName(kubernetes.RoleForwarder, &h.record), metav1.GetOptions{})
	if apierrors.IsNotFound(err) && deleteErr != nil {
		return fmt.Errorf("it stays with Stadion: %w", errors.Join(deleteErr, h.removeManifests()))
	}
	if err != nil {
		return fmt.Errorf("read the outcome of the handover: %w", err)
	}

	h.report("It runs without Stadion")
	for _, text := range h.notExported {
		h.report("Not exported: %s", oneLine(text))
	}
	return nil
}

// isRejectedDeletion reports whether an error of HandoverServer.Delete proves that the definition still exists.
func isRejectedDeletion(err error) bool {
	e, ok := errors.AsType[*core.Error](err)
	if !ok {
		return false
	}
	return e.Kind == core.Conflict || e.Kind == core.Forbidden || e.Kind == core.Invalid
}

// undo cancels the handover, waits until the server has removed the exported objects, and returns the cause.
func (h *handover) undo(ctx context.Context, cause error) error {
	_ = h.guard.renew(ctx, kubernetes.PhaseCanceled) // If this fails, the guard expires.
	err := h.awaitGuardDeletion(ctx, "Undoing the handover")
	if err != nil {
		return fmt.Errorf("it stays with Stadion, which has yet to remove the exported objects: %w", errors.Join(cause, err))
	}
	return fmt.Errorf("it stays with Stadion: %w", cause)
}

func (h *handover) removeManifests() error {
	directoryMutex.Lock()
	defer directoryMutex.Unlock()
	return h.removeFile(h.options.Directory)
}

// awaitGuardDeletion waits until the member has no guard. It reports the message if it has to wait.
func (h *handover) awaitGuardDeletion(ctx context.Context, message string) error {
	name := kubernetes.HandoverServiceName(kubernetes.RoleGuard, &h.record)
	report := sync.OnceFunc(func() { h.report("%s", message) })
	return pollUntil(ctx, outcomeTimeout, func() (string, error) {
		_, err := h.api.Services(h.Namespace).Get(ctx, name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			return "", nil
		}
		if err != nil && !kubernetes.IsTransient(err) {
			return "", err
		}
		report()
		return "the Service " + name + " still exists", nil
	})
}

// create creates objects that the guard owns.
func (h *handover) create(ctx context.Context, objects ...*unstructured.Unstructured) error {
	for _, o := range objects {
		if hasExpired(h.guard.lastRenewal()) {
			return errGuardExpired
		}

		o.SetOwnerReferences(h.guard.ownerReferences())
		_, err := h.resourceOf(o).Create(ctx, o, metav1.CreateOptions{})
		if err != nil {
			return fmt.Errorf("create the %s %s: %w", o.GetKind(), o.GetName(), err)
		}
	}
	return nil
}

// startWorkloads creates the workloads and waits until their pods are ready.
func (h *handover) startWorkloads(ctx context.Context) error {
	if err := h.create(ctx, h.workloads...); err != nil {
		return err
	}
	if h.job != nil || h.member.Instances == 0 {
		return nil
	}

	h.report("Starting the exported pods")
	if err := h.awaitReadyPods(ctx); err != nil {
		return err
	}
	if slices.ContainsFunc(h.template.Spec.Containers, func(c corev1.Container) bool { return c.ReadinessProbe != nil }) {
		return nil
	}

	h.report("Watching the pods for %s, because there is no health check", steadyTime)
	if err := sleep(ctx, steadyTime); err != nil {
		return err
	}
	return h.awaitReadyPods(ctx)
}

// moveTraffic adds the exported pods to the app's Services, and points the gateways to the forwarder.
func (h *handover) moveTraffic(ctx context.Context) error {
	if err := h.openOwnServices(ctx); err != nil {
		return err
	}

	forwarder, err := h.newForwarder()
	if err != nil {
		return err
	}
	if err := h.create(ctx, append(h.routing, forwarder)...); err != nil {
		return err
	}
	if len(h.ports) == 0 || h.member.Instances == 0 {
		return nil
	}

	h.report("Moving the traffic")
	if err := sleep(ctx, proxyDelay); err != nil {
		return err
	}
	if err := h.guard.renew(ctx, kubernetes.PhaseForwarding); err != nil {
		return err
	}
	return sleep(ctx, kubernetes.TrafficDelay)
}

// openOwnServices gives the Services that Stadion maintains for the app the selector and the ports of the export.
func (h *handover) openOwnServices(ctx context.Context) error {
	if !h.hasService {
		return nil
	}

	list, err := h.guard.api.List(ctx, metav1.ListOptions{LabelSelector: h.ownSelector()})
	if err != nil {
		return fmt.Errorf("list the app's Services: %w", err)
	}

	// The whole selector is replaced, because the exported pods have none of the labels that only Stadion sets.
	patch, err := json.Marshal([]map[string]any{
		{"op": "add", "path": "/spec/selector", "value": h.serviceSelector()},
		{"op": "add", "path": "/spec/ports", "value": h.ports},
	})
	if err != nil {
		return err
	}

	for n := range list.Items {
		_, err = h.guard.api.Patch(ctx, list.Items[n].Name, types.JSONPatchType, patch, metav1.PatchOptions{})
		if err != nil {
			return fmt.Errorf("change the Service %s: %w", list.Items[n].Name, err)
		}
	}
	return nil
}

// ownSelector selects the objects that Stadion has created for the app.
func (h *handover) ownSelector() string {
	return translate.LabelFramework + "," + translate.LabelApp + "=" + h.serviceSelector()[translate.LabelApp]
}

// newForwarder returns the forwarder. Its node ports take the place of the app's host ports for the gateways outside
// the cluster, which have no route to pods or cluster IPs.
func (h *handover) newForwarder() (*unstructured.Unstructured, error) {
	s, err := kubernetes.NewHandoverService(kubernetes.RoleForwarder, &h.record)
	if err != nil {
		return nil, err
	}
	if len(h.ports) == 0 {
		return toUnstructured(s)
	}

	s.Spec = corev1.ServiceSpec{Type: corev1.ServiceTypeNodePort, Selector: h.serviceSelector()}
	for _, p := range firstPortPerTarget(h.ports) {
		s.Spec.Ports = append(s.Spec.Ports, corev1.ServicePort{
			Name:       p.TargetPort.StrVal,
			Protocol:   *p.Protocol,
			Port:       *p.Port,
			TargetPort: *p.TargetPort,
		})
	}
	if len(s.Spec.Ports) == 0 { // The app listens only on ports that it does not declare.
		s.Spec.Ports = []corev1.ServicePort{{Name: "undeclared", Port: *h.ports[0].Port}}
	}
	return toUnstructured(s)
}

// stopOwnPods deletes Stadion's pods and waits until they have exited. The server does not replace them while the guard
// exists.
func (h *handover) stopOwnPods(ctx context.Context) error {
	h.report("Stopping Stadion's pods, because the app must not run twice")
	pods := h.api.Pods(h.Namespace)
	return pollUntil(ctx, h.options.Timeout, func() (string, error) {
		list, err := pods.List(ctx, metav1.ListOptions{LabelSelector: h.ownSelector()})
		if err != nil {
			return err.Error(), nil
		}
		if hasExpired(h.guard.lastRenewal()) { // The pods may be those that Stadion has started again.
			return "", errGuardExpired
		}

		pending := ""
		for n := range list.Items {
			p := &list.Items[n]
			if kubernetes.IsTerminated(p) {
				continue
			}
			pending = "the pod " + p.Name + " is still running"
			if p.DeletionTimestamp == nil {
				err = errors.Join(err, kubernetes.DeleteObject(ctx, p, pods.Delete))
			}
		}
		return pending, err
	})
}

// awaitIdleJob waits for a gap between two runs, so that no run is lost, stopped or started twice.
func (h *handover) awaitIdleJob(ctx context.Context) error {
	return pollUntil(ctx, h.options.Timeout, func() (string, error) {
		isIdle, err := h.options.Server.IsIdle(ctx, h.job.Key)
		if isIdle || err != nil {
			return "", err
		}
		return "the job has an active run; wait for it, or stop it", nil
	})
}

// awaitReadyPods waits until as many exported pods are ready as Stadion has instances. It fails as soon as a container
// has exited.
func (h *handover) awaitReadyPods(ctx context.Context) error {
	return pollUntil(ctx, h.options.Timeout, func() (string, error) {
		selector := labelInstance + "=" + h.name + "," + translate.LabelApp + "=" + h.serviceSelector()[translate.LabelApp]
		list, err := h.api.Pods(h.Namespace).List(ctx, metav1.ListOptions{LabelSelector: selector})
		if err != nil {
			return err.Error(), nil
		}

		ready := 0
		reason := ""
		for n := range list.Items {
			p := &list.Items[n]
			if err := checkNoExit(p); err != nil {
				return "", err
			}
			if why := whyNotReady(p); why != "" {
				reason = fmt.Sprintf("the pod %s is not ready: %s", p.Name, why)
			} else {
				ready++
			}
		}

		if ready >= h.member.Instances {
			return "", nil
		}
		if reason == "" {
			reason = "Kubernetes has not created the other pods; see kubectl events -n " + h.Namespace
		}
		return fmt.Sprintf("%d of %d pods are ready, and %s", ready, h.member.Instances, reason), nil
	})
}

// checkNoExit returns an error if a container of a pod has exited.
func checkNoExit(p *corev1.Pod) error {
	for n := range p.Status.ContainerStatuses {
		status := &p.Status.ContainerStatuses[n]
		for _, exit := range []*corev1.ContainerStateTerminated{status.State.Terminated, status.LastTerminationState.Terminated} {
			if exit != nil {
				return fmt.Errorf("the exported pod %s has exited with code %d: %s", p.Name, exit.ExitCode,
					oneLine(exit.Reason+" "+exit.Message))
			}
		}
	}
	return nil
}

// whyNotReady returns the cluster's explanation why a pod does not serve, or "" if it does.
func whyNotReady(p *corev1.Pod) string {
	reasons := []string{string(p.Status.Phase)}
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue && p.DeletionTimestamp == nil {
			return ""
		}
		if c.Type == corev1.PodScheduled {
			reasons = append(reasons, c.Message)
		}
	}

	for _, status := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		if waiting := status.State.Waiting; waiting != nil {
			reasons = append(reasons, waiting.Reason, waiting.Message)
		}
	}
	return "its state is " + oneLine(strings.Join(reasons, " "))
}

func (h *handover) report(format string, args ...any) {
	_, _ = fmt.Fprintf(h.options.Log, "%s: %s\n", h.spec.SpecID(), fmt.Sprintf(format, args...))
}

// pollUntil polls until check returns an error or no longer describes anything as pending. After the timeout, it returns the
// last description as an error.
func pollUntil(ctx context.Context, timeout time.Duration, check func() (pending string, err error)) error {
	deadline := time.Now().Add(timeout)
	for {
		pending, err := check()
		if err != nil || pending == "" {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("timed out after %s: %s", timeout, pending)
		}
		if err := sleep(ctx, handoverPollInterval); err != nil {
			return err
		}
	}
}
