package kubernetes

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	"stadion/offers"
)

// FirstNodePort is the lowest port that Kubernetes assigns to Services. If a node port and a host port had the same
// number, traffic would silently go to the wrong destination. Dynamic host ports therefore stay below FirstNodePort.
const FirstNodePort = 30000

// nodePorts tracks the node ports of all Services in the cluster.
type nodePorts struct {
	byService map[string][]int32 // by namespace and name; only Services that have node ports
	isKnown   bool               // the Services have been listed
	free      []offers.Range     // ports at or above FirstNodePort that no Service uses; empty unless isKnown
}

// watchNodePorts starts the informer for all Services in the cluster. The driver connects without waiting for this
// informer, because its ClusterRole may lack the permission to list Services. Ports at or above
// FirstNodePort are not offered until the informer has synced.
func (d *Driver) watchNodePorts(wg *sync.WaitGroup) {
	w := &watches{d: d, wg: wg}
	source := cache.NewFilteredListWatchFromClient(d.api.core.RESTClient(), "services", "", func(*metav1.ListOptions) {})
	startInformer(w, source, &corev1.Service{}, trimService,
		func(o *corev1.Service) { d.setNodePorts(o, nodePortsOf(o)) }, func(o *corev1.Service) { d.setNodePorts(o, nil) })

	wg.Go(func() {
		if cache.WaitForCacheSync(d.ctx.Done(), w.synced...) {
			d.enqueue(d.markNodePortsKnown)
		}
	})
}

// trimService reduces a Service to its identity and its node ports.
func trimService(o *corev1.Service) *corev1.Service {
	out := &corev1.Service{ObjectMeta: metav1.ObjectMeta{
		Name:            o.Name,
		Namespace:       o.Namespace,
		ResourceVersion: o.ResourceVersion,
	}}
	for _, port := range nodePortsOf(o) {
		out.Spec.Ports = append(out.Spec.Ports, corev1.ServicePort{NodePort: port})
	}
	return out
}

// nodePortsOf returns the ports that a Service occupies on every node.
func nodePortsOf(o *corev1.Service) (ports []int32) {
	for _, p := range o.Spec.Ports {
		ports = append(ports, p.NodePort)
	}
	return slices.DeleteFunc(append(ports, o.Spec.HealthCheckNodePort), func(port int32) bool { return port == 0 })
}

// setNodePorts records the current node ports of a Service.
func (c *cluster) setNodePorts(o *corev1.Service, ports []int32) {
	key := o.Namespace + "/" + o.Name
	if slices.Equal(c.nodePorts.byService[key], ports) {
		return
	}

	if c.nodePorts.byService == nil {
		c.nodePorts.byService = make(map[string][]int32)
	}
	c.nodePorts.byService[key] = ports
	if len(ports) == 0 {
		delete(c.nodePorts.byService, key)
	}

	if c.nodePorts.isKnown {
		c.updateFreeNodePorts()
	}
}

func (c *cluster) markNodePortsKnown() {
	c.nodePorts.isKnown = true
	c.updateFreeNodePorts()
}

// updateFreeNodePorts recomputes the free ports and offers all nodes again.
func (c *cluster) updateFreeNodePorts() {
	var taken []int32
	for _, ports := range c.nodePorts.byService {
		taken = append(taken, ports...)
	}
	slices.Sort(taken)
	c.nodePorts.free = subtractPorts([]offers.Range{{Begin: FirstNodePort, End: math.MaxUint16}}, taken)

	for _, n := range c.nodes {
		c.rescind(n)
		clear(n.filters)
	}
	c.markAllNodesDirty()
}

// checkNodePorts returns an error if a Service uses one of the pod's host ports as a node port.
func (c *Config) checkNodePorts(ctx context.Context, api *clientset, pod *corev1.Pod) error {
	wanted := slices.DeleteFunc(c.usageOf(pod).ports, func(port int32) bool { return port < FirstNodePort })
	if len(wanted) == 0 {
		return nil
	}

	list, err := api.core.Services("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("host port %d is available only if the server may list and watch all Services: %w", wanted[0], err)
	}

	for i := range list.Items {
		s := &list.Items[i]
		for _, port := range nodePortsOf(s) {
			if slices.Contains(wanted, port) {
				return fmt.Errorf("host port %d is a node port of the Service %s/%s; change one of the two ports", port,
					s.Namespace, s.Name)
			}
		}
	}
	return nil
}
