package kubernetes

import (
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
)

const (
	// annotationVolume holds on a claim what was reserved and created with it, as a claimRecord.
	annotationVolume = "stadion.io/volume"
	// annotationUnwanted is since when a claim is to go because somebody ordered it.
	annotationUnwanted = "stadion.io/unwanted"
	// madeToMeasure is the size of the disk that is offered for volumes, in MiB: a storage class sets the bounds.
	madeToMeasure = 1 << 30
	principal     = "stadion" // of reservations, which nobody but us can make here
)

// claimRecord is what a claim is to Mesos: a volume and what is reserved beside it, for one instance.
type claimRecord struct {
	Reservation string
	Role        string
	Node        string            // on which it was reserved
	Beside      []offers.Resource // cpus, mem, ports and so on, the same on all claims of a reservation
	Volume      offers.Resource
}

// reservation is what a resident instance has in the cluster (K-12). Nothing is set aside on any node: while no pod
// uses the claims, the offers of one node that can mount them show them, with the amounts that the instance needs.
type reservation struct {
	claimRecord
	claims map[string]*corev1.PersistentVolumeClaim // by name
	shown  bool                                     // by an offer that nobody has answered
}

// reserve makes the claims of the reservations that an offer is used for.
func (c *cluster) reserve(node string, ops []offers.Operation) {
	beside := make(map[string][]offers.Resource)
	for i := range ops {
		for _, r := range ops[i].Reserve {
			if r.Disk == nil { // the disks of volumes are made with their claims
				id := reservationID(&r)
				beside[id] = append(beside[id], r)
			}
		}
	}
	for i := range ops {
		for _, v := range ops[i].Create {
			id := reservationID(&v)
			record := claimRecord{Reservation: id, Role: v.Role(), Node: node, Beside: beside[id], Volume: v}
			text, err := json.Marshal(record)
			if err != nil {
				panic(err) // plain values
			}
			c.writer.claim(c.newClaim(&v, string(text)))
		}
		for _, v := range ops[i].Destroy {
			name := claimName(v.Disk.PersistenceID)
			if r := c.reservations[reservationID(&v)]; r != nil && r.claims[name] != nil &&
				r.claims[name].Spec.VolumeName == "" { // there are no data to keep, and it would take the next disk
				c.writer.deleteClaim(name)
			} else {
				c.writer.unwant(name)
			}
		}
	}
}

// reservationID is the instance that something is reserved for.
func reservationID(r *offers.Resource) string {
	_, id := offers.ReservationLabels(r)
	return id
}

func (c *cluster) newClaim(v *offers.Resource, record string) *corev1.PersistentVolumeClaim {
	app, _ := core.Volume{ID: v.Disk.PersistenceID}.Owner()
	out := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: claimName(v.Disk.PersistenceID),
		Namespace: c.cfg.Namespace, Labels: map[string]string{labelFramework: c.framework, labelApp: hash(string(app))},
		Annotations: map[string]string{annotationApp: string(app), annotationVolume: record}}}
	out.Spec.AccessModes = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
	out.Spec.Resources.Requests = corev1.ResourceList{
		corev1.ResourceStorage: *resource.NewQuantity(int64(v.Value*mebibyte), resource.BinarySI)}
	if c.cfg.StorageClass != "" {
		out.Spec.StorageClassName = &c.cfg.StorageClass
	}
	return out
}

// claimSeen records a new or changed claim. A copy that an administrator made under another name is ignored.
func (c *cluster) claimSeen(o *corev1.PersistentVolumeClaim) {
	var record claimRecord
	if err := json.Unmarshal([]byte(o.Annotations[annotationVolume]), &record); err != nil {
		c.cfg.Log.Error("a claim cannot be read and is left alone", zap.String("claim", o.Name), zap.Error(err))
		return
	}
	if disk := record.Volume.Disk; disk == nil || o.Name != claimName(disk.PersistenceID) {
		return
	}
	if since, unwanted := o.Annotations[annotationUnwanted]; unwanted {
		c.claimGone(o)
		at, err := time.Parse(time.RFC3339, since)
		if err == nil {
			c.unwanted[o.Name] = at
		}
		return
	}
	r := c.reservations[record.Reservation]
	if r == nil {
		r = &reservation{claimRecord: record, claims: make(map[string]*corev1.PersistentVolumeClaim)}
		c.reservations[record.Reservation] = r
	}
	if r.claims[o.Name] == nil {
		r.claims[o.Name] = o
		c.showAgain(r)
	}
	r.claims[o.Name] = o
}

// claimGone forgets a claim, and the reservation with its last one.
func (c *cluster) claimGone(o *corev1.PersistentVolumeClaim) {
	delete(c.unwanted, o.Name)
	for id, r := range c.reservations {
		if delete(r.claims, o.Name); len(r.claims) == 0 {
			delete(c.reservations, id)
		}
	}
}

// mount notes whether a pod uses its claims. Reservations that it leaves are offered again, first where it was.
func (c *cluster) mount(p *pod, uses bool) {
	if len(p.claims) == 0 || p.mounting == uses {
		return
	}
	p.mounting = uses
	for _, name := range p.claims {
		if uses {
			c.mounted[name]++
		} else if c.mounted[name]--; c.mounted[name] == 0 {
			delete(c.mounted, name)
		}
	}
	for _, r := range c.reservations {
		if !uses && r.claims[p.claims[0]] != nil {
			r.Node = p.node
			c.showAgain(r)
		}
	}
}

// claimsOf are the claims that a pod mounts.
func claimsOf(o *corev1.Pod) (names []string) {
	for i := range o.Spec.Volumes {
		if claim := o.Spec.Volumes[i].PersistentVolumeClaim; claim != nil {
			names = append(names, claim.ClaimName)
		}
	}
	return names
}

// free: no pod runs with the claims.
func (c *cluster) free(r *reservation) bool {
	for name := range r.claims {
		if c.mounted[name] > 0 {
			return false
		}
	}
	return true
}

// showAgain has a reservation offered, whatever its role has refused so far.
func (c *cluster) showAgain(r *reservation) {
	if n := c.nodeFor(r); n != nil && c.free(r) {
		delete(n.refused, r.Role)
		c.changed[n.agent.ID] = true
	}
}

// nodeFor is the node whose offers show a reservation: the last one if pods can go there, else the first that can mount
// the claims.
func (c *cluster) nodeFor(r *reservation) *node {
	now := time.Now()
	can := func(n *node) bool { return n != nil && n.offerable(now) && c.mounts(n, r) }
	if last := c.nodes[r.Node]; can(last) {
		return last
	}
	for _, name := range slices.Sorted(maps.Keys(c.nodes)) {
		if can(c.nodes[name]) {
			return c.nodes[name]
		}
	}
	return nil
}

// mounts tells whether the disks behind the claims can be mounted on a node. Claims that nothing was made for yet go
// anywhere.
func (c *cluster) mounts(n *node, r *reservation) bool {
	for _, claim := range r.claims {
		disk := c.disks[claim.Spec.VolumeName]
		if disk != nil && volumes.CheckNodeAffinity(disk, n.labels) != nil {
			return false
		}
	}
	return true
}

// show adds to an offer the reservations of its role, as far as there is room for them. Their ports are others where
// somebody else has taken those.
func (c *cluster) show(n *node, role string, free *amounts, taken []int32) (out []offers.Resource,
	shown []*reservation, ports []int32) {
	for _, id := range slices.Sorted(maps.Keys(c.reservations)) {
		r := c.reservations[id]
		needs := amountsOfResources(r.Beside)
		if r.Role != role || r.shown || !c.free(r) || c.nodeFor(r) != n || !free.covers(needs) {
			continue
		}
		*free = free.minus(needs)
		r.shown = true
		shown = append(shown, r)
		for _, x := range r.Beside {
			if x.Name == "ports" {
				x.Ranges = freePorts(c.cfg, x.Ranges, taken)
				for _, g := range x.Ranges {
					taken = append(taken, int32(g.Begin))
				}
				slices.Sort(taken)
			}
			out = append(out, allocated(x, role))
		}
		for _, claim := range slices.Sorted(maps.Keys(r.claims)) {
			var record claimRecord
			if json.Unmarshal([]byte(r.claims[claim].Annotations[annotationVolume]), &record) == nil {
				out = append(out, allocated(record.Volume, role))
			}
		}
	}
	return out, shown, taken
}

func allocated(r offers.Resource, role string) offers.Resource {
	r.AllocationRole = role
	return r
}

// freePorts are as many ports as there were, the same ones where they are free; each is a range of its own.
func freePorts(cfg *Config, were []offers.Range, taken []int32) (out []offers.Range) {
	next := cfg.HostPorts.Begin
	used := func(p uint64) bool {
		_, busy := slices.BinarySearch(taken, int32(p))
		return busy || slices.Contains(out, offers.Range{Begin: p, End: p})
	}
	for _, r := range were {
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

// amountsOfResources is the reverse of node.resources.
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

// sweepClaims deletes the marked claims whose retention period has expired on the API server's clock.
func (c *cluster) sweepClaims(now time.Time) {
	for name, since := range c.unwanted {
		if c.clock.Age(since, now) >= c.cfg.VolumeRetention {
			c.writer.deleteClaim(name)
		}
	}
}

// claim makes a claim. One that exists is of an earlier try: names come from persistence ids.
func (w *writer) claim(o *corev1.PersistentVolumeClaim) {
	w.do("make the claim "+o.Name, func(ctx context.Context) error {
		if err := w.leads(ctx); err != nil {
			return err
		}
		_, err := w.claims().Create(ctx, o, metav1.CreateOptions{})
		if apierrors.IsAlreadyExists(err) {
			return nil
		}
		return err
	})
}

// unwant marks a claim for deletion after the retention period, or deletes it if that period is zero.
func (w *writer) unwant(name string) {
	if w.d.cfg.VolumeRetention == 0 {
		w.deleteClaim(name)
		return
	}
	w.changeClaim("mark the claim ", name, func(ctx context.Context, uid types.UID) error {
		patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"uid": uid,
			"annotations": map[string]string{annotationUnwanted: w.d.clock.At(time.Now()).UTC().Format(time.RFC3339)}}})
		if err != nil {
			return err
		}
		_, err = w.claims().Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{})
		return err
	})
}

func (w *writer) claims() typedcorev1.PersistentVolumeClaimInterface {
	return w.d.api.CoreV1().PersistentVolumeClaims(w.d.cfg.Namespace)
}

func (w *writer) deleteClaim(name string) {
	w.changeClaim("delete the claim ", name, func(ctx context.Context, uid types.UID) error {
		return w.claims().Delete(ctx, name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &uid}})
	})
}

// changeClaim queues a write to a claim. The write runs only if the claim belongs to this installation, and it must use
// the UID as a precondition.
func (w *writer) changeClaim(action, name string, write func(context.Context, types.UID) error) {
	w.do(action+name, func(ctx context.Context) error {
		claim, err := w.claims().Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if claim.Labels[labelFramework] != w.d.framework {
			return errNameTaken("PersistentVolumeClaim", name)
		}
		return write(ctx, claim.UID)
	})
}
