package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	volumes "k8s.io/component-helpers/storage/volume"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/translate"
)

const (
	// annotationVolume holds the claimRecord of a claim that keeps its files in dataDirectory, as JSON.
	annotationVolume = "stadion.io/volume-in-directory"
	// annotationDestroyed holds the time at which a user destroyed the volume of a claim that could not be deleted yet.
	annotationDestroyed = "stadion.io/unwanted"
	// claimDiskSize is the size of the disk that is offered for persistent volumes, in MiB. It is effectively
	// unlimited, because the storage class sets the real limits.
	claimDiskSize = 1 << 30
	principal     = "stadion" // principal of all reservations; only Stadion reserves on Kubernetes
)

// claimRecord describes a PersistentVolumeClaim in Mesos terms. It holds one volume of an instance and the resources
// that are reserved together with that volume.
type claimRecord struct {
	Reservation string
	Role        string
	Node        string            // node on which the volume was reserved
	Beside      []offers.Resource // other reserved resources, such as cpus; equal for all claims of a reservation
	Volume      offers.Resource
}

// encode returns the value of annotationVolume.
func (r claimRecord) encode() string {
	data, err := json.Marshal(r)
	if err != nil {
		panic(err) // cannot fail for plain values
	}
	return string(data)
}

// reservation represents the claims of a resident instance. Unlike a Mesos reservation, it sets no capacity aside.
// While no pod uses the claims, the driver picks one node that can mount them. Offers for that node then include the
// instance's volumes and its other resources as if they were reserved.
type reservation struct {
	claimRecord
	claims  map[string]*corev1.PersistentVolumeClaim // by name
	offered bool                                     // included in an outstanding offer
	spare   []offers.Resource                        // reserved on Node in addition to Beside; see resize.go

	isDiscarded bool // the scheduler only keeps the data until a date; see core.Instance.IsDiscarded
	isDestroyed bool // the claims are being deleted

	namedAfter core.PathID // the app for which this term has checked the labels of the claims

	// These fields are updated by reviewReservations.
	scope    *offers.Scope // of its instance; nil if it is not known
	assigned *node         // the last result of nodeFor
}

// app returns the ID of the app or pod that the reservation belongs to.
func (r *reservation) app() core.PathID {
	id, _ := core.InstanceOfReservation(r.Reservation)
	return id.Spec()
}

// isOfferable reports whether the claims of a reservation may be offered. A reservation that no instance can use would only take the
// room of others, and Kubernetes starts no pod on a terminating claim.
func (r *reservation) isOfferable() bool {
	for _, claim := range r.claims {
		if claim.DeletionTimestamp != nil {
			return false
		}
	}
	return !r.isDiscarded && !r.isDestroyed
}

// applyVolumeOperations carries out the RESERVE, CREATE and DESTROY operations of an accepted offer by creating and
// deleting claims.
func (c *cluster) applyVolumeOperations(node string, ops []offers.Operation) {
	c.applyResizes(node, ops)

	reservedWith := make(map[string][]offers.Resource)
	for i := range ops {
		for _, r := range ops[i].Reserve {
			if r.Disk == nil { // the disk of a volume is recorded with its own claim
				id := reservationID(&r)
				reservedWith[id] = append(reservedWith[id], r)
			}
		}
	}

	for i := range ops {
		for _, v := range ops[i].Create {
			id := reservationID(&v)
			record := claimRecord{Reservation: id, Role: v.Role(), Node: node, Beside: reservedWith[id], Volume: v}
			c.writer.createClaim(c.newClaim(&v, record.encode()))
		}

		for _, v := range ops[i].Destroy {
			if r := c.reservations[reservationID(&v)]; r != nil {
				r.isDestroyed = true
			}
			c.writer.deleteClaim(translate.ClaimName(v.Disk.PersistenceID))
		}
	}
}

// reservationID returns the ID of the reservation that a resource belongs to.
func reservationID(r *offers.Resource) string {
	_, id := offers.ReservationLabels(r)
	return id
}

func (c *cluster) newClaim(v *offers.Resource, record string) *corev1.PersistentVolumeClaim {
	app, _ := core.Volume{ID: v.Disk.PersistenceID}.Owner()
	out := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{
		Name:        translate.ClaimName(v.Disk.PersistenceID),
		Namespace:   c.cfg.Namespace,
		Labels:      map[string]string{translate.LabelFramework: c.framework, translate.LabelApp: translate.ShortHash(string(app))},
		Annotations: map[string]string{translate.AnnotationApp: string(app), annotationVolume: record},
	}}
	maps.Copy(out.Labels, translate.RecommendedLabels(app))

	out.Spec.AccessModes = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
	out.Spec.Resources.Requests = corev1.ResourceList{
		corev1.ResourceStorage: *resource.NewQuantity(int64(v.Value*mebibyte), resource.BinarySI)}
	if c.cfg.StorageClass != "" {
		out.Spec.StorageClassName = &c.cfg.StorageClass
	}
	return out
}

// onClaimUpdate records a new or changed claim of the namespace. If an administrator has copied a claim under another name, the
// copy belongs to no reservation.
func (c *cluster) onClaimUpdate(claim *corev1.PersistentVolumeClaim) {
	// The watch may have missed the deletion of an earlier claim with this name.
	old := c.namespaceClaims[claim.Name]
	if old != nil && (old.UID != claim.UID || !c.isOwnClaim(claim)) {
		c.onClaimDelete(old)
	}

	c.namespaceClaims[claim.Name] = claim
	if !c.isOwnClaim(claim) {
		return
	}

	record, err := claimRecordOf(claim)
	if err != nil {
		c.cfg.Log.Error("ignoring a PersistentVolumeClaim with an invalid annotation",
			zap.String("claim", claim.Name), zap.Error(err))
		return
	}
	if disk := record.Volume.Disk; disk == nil || claim.Name != translate.ClaimName(disk.PersistenceID) {
		return
	}

	r := c.reservations[record.Reservation]
	if r == nil {
		r = &reservation{claimRecord: record, claims: make(map[string]*corev1.PersistentVolumeClaim)}
		c.reservations[record.Reservation] = r
	}

	if r.claims[claim.Name] == nil {
		r.claims[claim.Name] = claim
		c.reofferReservation(r)
	}
	r.claims[claim.Name] = claim
}

// isOwnClaim reports whether a claim has the label of this installation and a record.
func (c *cluster) isOwnClaim(claim *corev1.PersistentVolumeClaim) bool {
	return claim.Labels[translate.LabelFramework] == c.framework && claim.Annotations[annotationVolume] != ""
}

// onClaimDelete forgets a claim, and forgets its reservation if that was the last claim.
func (c *cluster) onClaimDelete(claim *corev1.PersistentVolumeClaim) {
	delete(c.namespaceClaims, claim.Name)
	for id, r := range c.reservations {
		delete(r.claims, claim.Name)
		if len(r.claims) == 0 {
			delete(c.reservations, id)
		}
	}
}

// setClaimsInUse records whether a pod uses its claims. When the pod releases the claims, their reservation is offered
// again, preferably on the same node.
func (c *cluster) setClaimsInUse(p *pod, inUse bool) {
	if len(p.claims) == 0 || p.usesClaims == inUse {
		return
	}

	p.usesClaims = inUse
	for _, name := range p.claims {
		if inUse {
			c.claimUsers[name]++
			continue
		}
		c.claimUsers[name]--
		if c.claimUsers[name] == 0 {
			delete(c.claimUsers, name)
		}
	}

	for _, r := range c.reservations {
		if !inUse && r.claims[p.claims[0]] != nil {
			r.Node = p.node
			c.reofferReservation(r)
		}
	}
}

// isUnused reports whether no pod uses the claims of a reservation.
func (c *cluster) isUnused(r *reservation) bool {
	for name := range r.claims {
		if c.claimUsers[name] > 0 {
			return false
		}
	}
	return true
}

// reofferReservation causes a free reservation to be offered, even if its role has declined the node.
func (c *cluster) reofferReservation(r *reservation) {
	if n := c.nodeFor(r); n != nil && c.isUnused(r) {
		delete(n.filters, r.Role)
		c.dirtyNodes[n.agent.ID] = true
	}
}

// reviewReservations moves each free reservation to another node if that has become the better one.
func (c *cluster) reviewReservations() {
	for _, r := range c.reservations {
		if !c.isUnused(r) {
			r.scope, r.assigned = nil, nil
			continue
		}

		id, _ := core.InstanceOfReservation(r.Reservation)
		r.scope = c.cfg.scopeOf(id, nil)
		if n := c.nodeFor(r); n != r.assigned && !r.offered {
			r.assigned = n
			c.reofferReservation(r)
		}
	}
}

// nodeFor returns the node whose offers include a reservation, or nil if no node can mount its claims. It prefers a node
// that has room and satisfies the constraints. Among equal nodes, it prefers the one on which the reservation was last used.
func (c *cluster) nodeFor(r *reservation) (fallback *node) {
	policy := c.cfg.PolicyOf(r.app())
	needs := c.needsOf(r)
	canStart := func(n *node) bool {
		if n == nil || !n.isOfferable() || policy.Excludes(n.agent) {
			return false
		}
		if len(policy.Untolerated(n.taintsFor(r.Role))) > 0 || !c.canMount(n, r) {
			return false
		}

		fallback = cmp.Or(fallback, n)
		isAllowed := r.scope == nil || r.scope.AcceptsAgent(n.agent)
		return isAllowed && n.available().covers(needs)
	}

	if last := c.nodes[r.Node]; canStart(last) {
		return last
	}
	for _, name := range slices.Sorted(maps.Keys(c.nodes)) {
		if canStart(c.nodes[name]) {
			return c.nodes[name]
		}
	}
	return fallback
}

// needsOf returns the resources that the pod of a reservation occupies.
func (c *cluster) needsOf(r *reservation) amounts {
	needs := amountsOfResources(r.Beside).withPolicy(c.cfg.Patches.PolicyOf(r.app()))
	needs.pods = 1
	return needs
}

// canMount reports whether a node can mount the volumes that are bound to the reservation's claims. An unbound claim
// fits any node.
func (c *cluster) canMount(n *node, r *reservation) bool {
	for _, claim := range r.claims {
		disk := c.persistentVolumes[claim.Spec.VolumeName]
		if disk != nil && volumes.CheckNodeAffinity(disk, n.labels) != nil {
			return false
		}
	}
	return true
}

// offerReservations returns the resources of the role's reservations that fit on the node, and subtracts these
// resources from *free. If another pod has taken a reserved port, an unused port is offered instead.
func (c *cluster) offerReservations(n *node, role string, free *amounts, taken []int32) (out []offers.Resource,
	offered []*reservation, ports []int32) {
	for _, id := range slices.Sorted(maps.Keys(c.reservations)) {
		r := c.reservations[id]
		needs := c.needsOf(r)
		isAvailable := r.Role == role && !r.offered && r.isOfferable() && c.isUnused(r)
		fitsNode := isAvailable && c.nodeFor(r) == n && free.covers(needs)
		if !fitsNode {
			continue
		}

		*free = free.minus(needs)
		r.offered = true
		offered = append(offered, r)

		for _, res := range r.Beside {
			if res.Name == "ports" {
				res.Ranges = replaceTakenPorts(c.cfg, res.Ranges, taken)
				for _, g := range res.Ranges {
					taken = append(taken, int32(g.Begin))
				}
				slices.Sort(taken)
			}
			out = append(out, withAllocationRole(res, role))
		}

		for _, claim := range slices.Sorted(maps.Keys(r.claims)) {
			record, err := claimRecordOf(r.claims[claim])
			if err == nil {
				out = append(out, withAllocationRole(record.Volume, role))
			}
		}
	}

	return out, offered, taken
}

func withAllocationRole(r offers.Resource, role string) offers.Resource {
	r.AllocationRole = role
	return r
}

// replaceTakenPorts returns the reserved ports, with each taken port replaced by a free one. Each port is a separate
// range.
func replaceTakenPorts(cfg *Config, reserved []offers.Range, taken []int32) (out []offers.Range) {
	next := cfg.HostPorts.Begin
	used := func(p uint64) bool {
		_, busy := slices.BinarySearch(taken, int32(p))
		return busy || slices.Contains(out, offers.Range{Begin: p, End: p})
	}

	for _, r := range reserved {
		for p := r.Begin; p <= r.End; p++ {
			port := p
			for used(port) && next <= cfg.HostPorts.End {
				port = next
				next++
			}
			out = append(out, offers.Range{Begin: port, End: port})
		}
	}
	return out
}

// amountsOfResources converts a list of offered resources to amounts. It is the reverse of node.offerResources.
func amountsOfResources(list []offers.Resource) (a amounts) {
	for _, r := range list {
		switch r.Name {
		case "cpus":
			a.cpus += int64(r.Value * 1000)
		case "mem":
			a.memory += int64(r.Value * mebibyte)
		case "disk":
			a.disk += int64(r.Value * mebibyte)
		case "gpus":
			a.gpus += int64(r.Value)
		}
	}
	return a
}

// sweepClaims repeats the deletion of destroyed claims, which a pod of another owner may have prevented.
func (c *cluster) sweepClaims() {
	for _, r := range c.reservations {
		for name, claim := range r.claims {
			if r.isDestroyed && claim.DeletionTimestamp == nil {
				c.writer.deleteClaim(name)
			}
		}
	}
}

// createClaim queues the creation of a claim. An AlreadyExists error counts as success. The claim's name is derived
// from the persistence ID, so an existing claim must come from an earlier attempt.
func (w *writer) createClaim(claim *corev1.PersistentVolumeClaim) {
	w.enqueue("create claim "+claim.Name, func(ctx context.Context) error {
		err := w.d.writeAsLeader(ctx, func(ctx context.Context) error {
			_, err := w.claims().Create(ctx, claim, metav1.CreateOptions{})
			return err
		})
		w.d.recordWrite(core.PathID(claim.Annotations[translate.AnnotationApp]), writeClaim, err)
		if apierrors.IsAlreadyExists(err) || isRejection(err) {
			return nil // After a rejection, the reservation times out, and the scheduler requests another claim.
		}
		return err
	})
}

// foreignUserOf returns the name of an active pod of another owner that mounts a claim, or "" if there is none.
func (w *writer) foreignUserOf(ctx context.Context, claim string) (string, error) {
	foreign := metav1.ListOptions{LabelSelector: translate.LabelFramework + "!=" + w.d.framework}
	pods, err := w.d.api.core.Pods(w.d.cfg.Namespace).List(ctx, foreign)
	if err != nil {
		return "", err
	}

	for i := range pods.Items {
		p := &pods.Items[i]
		if !isTerminated(p) && slices.Contains(translate.ClaimsOf(p), claim) {
			return p.Name, nil
		}
	}
	return "", nil
}

func (w *writer) claims() typedcorev1.PersistentVolumeClaimInterface {
	return w.d.api.core.PersistentVolumeClaims(w.d.cfg.Namespace)
}

// deleteClaim queues the deletion of a claim. If another owner's pod uses the claim, it is only marked, so that the next leader
// learns of the request too. Kubernetes would delay the deletion as well, but nobody could cancel it.
func (w *writer) deleteClaim(name string) {
	w.changeClaim("delete claim ", name, func(ctx context.Context, uid types.UID) error {
		user, err := w.foreignUserOf(ctx, name)
		if err != nil {
			return err
		}

		if user != "" {
			w.d.cfg.Log.Warn("keeping a destroyed volume while a pod uses it", zap.String("claim", name), zap.String("pod", user))
			return w.annotateClaim(ctx, name, uid, annotationDestroyed, new(w.d.clock.At(time.Now()).UTC().Format(time.RFC3339)))
		}

		return w.claims().Delete(ctx, name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &uid}})
	})
}

// changeClaim queues a write to a claim. The write function runs only if the claim belongs to this installation. The
// function receives the claim's UID and must make that UID a precondition of its request.
func (w *writer) changeClaim(action, name string, write func(context.Context, types.UID) error) {
	change := func(ctx context.Context) error {
		claim, err := w.claims().Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if claim.Labels[translate.LabelFramework] != w.d.framework {
			return errNameTaken("PersistentVolumeClaim", name)
		}

		return write(ctx, claim.UID)
	}

	w.enqueue(action+name, func(ctx context.Context) error {
		err := w.d.writeAsLeader(ctx, change)
		if isRejection(err) && !isRetryable(err) {
			// The next sweep or offer repeats the decision. A retry could destroy a volume that has been rescued since.
			w.d.cfg.Log.Warn("failed to change a volume", zap.String("claim", name), zap.Error(err))
			return nil
		}
		return err
	})
}
