package offers

// Lack is the amount by which an offer falls short of a need for one resource.
type Lack struct {
	Reason Reason  // InsufficientCpus, InsufficientMemory, InsufficientDisk or InsufficientGpus
	Amount float64 // in CPUs, MiB or GPUs
	Volume int     // index of the persistent volume that lacks disk, or NoVolume
}

// NoVolume is the value of Lack.Volume when the tasks themselves lack the resource.
const NoVolume = -1

// Lacks returns the shortfall of each resource in an offer whose free resources are left. TryMatch reports only the
// reasons. A volume must fit on one disk, so its shortfall is measured against the largest disk of its type.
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
