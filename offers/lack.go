package offers

// Lack is a resource of which an offer has too little for a need.
type Lack struct {
	Reason Reason  // InsufficientCpus, InsufficientMemory, InsufficientDisk or InsufficientGpus
	Amount float64 // cpus, MiB or GPUs
	Volume int     // which of the persistent volumes of the spec lacks disk, or NoVolume
}

// NoVolume is the Volume of a lack of the tasks themselves.
const NoVolume = -1

// Lacks tells how much an offer whose free resources are given lacks of each resource, where TryMatch names only the
// reasons. A volume lies on one disk, so it lacks what the largest disk of its type has too little.
func Lacks(cfg *Config, offer *Offer, left []Resource, need *Need) (list []Lack) {
	t := attempt{cfg: cfg, offer: offer, left: left, need: need, c: Compile(cfg, need.Spec), inst: need.Instance}
	t.prepare()
	f := t.filter()
	add := func(why Reason, want, have int64, volume int) {
		if want > have {
			list = append(list, Lack{why, fromMilli(want - have), volume})
		}
	}
	free, _, _ := t.sum(&f)
	add(InsufficientCpus, t.want.cpus, free.cpus, NoVolume)
	add(InsufficientMemory, t.want.mem, free.mem, NoVolume)
	add(InsufficientGpus, t.want.gpus, free.gpus, NoVolume)
	add(InsufficientDisk, t.want.disk, free.disk, NoVolume)
	if t.inst.Reservation != nil {
		return list
	}
	scratch := t.take(&f)
	disks, _ := t.takeVolumes(&f, &scratch)
	for n := range disks {
		add(InsufficientDisk, t.c.volumes[n].size, milli(disks[n].Value), n)
	}
	return list
}
