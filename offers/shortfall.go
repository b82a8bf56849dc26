package offers

// Shortfall is the amount of one resource that an offer lacks for a waiting instance.
type Shortfall struct {
	Reason Reason  // InsufficientCpus, InsufficientMemory, InsufficientDisk or InsufficientGpus
	Amount float64 // in CPUs, MiB or GPUs
	Volume int     // index of the persistent volume that lacks disk, or NoVolume
}

// NoVolume is the value of Shortfall.Volume if the missing resource is needed by the tasks and not by a volume.
const NoVolume = -1

// Shortfalls returns how much of each resource an offer lacks, given the offer's remaining resources. It complements
// TryMatch, which reports the reasons but not the amounts. A volume must fit on one disk, so its shortfall is measured
// against the largest offered disk of the volume's type.
func Shortfalls(cfg *Config, offer *Offer, remaining []Resource, need *Need) (list []Shortfall) {
	t := attempt{cfg: cfg, offer: offer, remaining: remaining, need: need, c: need.Compiled, inst: need.Instance}
	if t.c == nil || t.c.spec != need.Spec {
		t.c = Compile(cfg, need.Spec)
	}
	t.prepare()
	f := t.filter()

	add := func(reason Reason, want, have int64, volume int) {
		if want > have {
			list = append(list, Shortfall{reason, fromMilli(want - have), volume})
		}
	}

	free, _, _ := t.sumAccepted(&f)
	required := t.requiredWithOverhead()
	add(InsufficientCpus, required.cpus, free.cpus, NoVolume)
	add(InsufficientMemory, required.mem, free.mem, NoVolume)
	add(InsufficientGpus, required.gpus, free.gpus, NoVolume)
	add(InsufficientDisk, required.disk, free.disk, NoVolume)

	if t.inst.Reservation != nil {
		return list
	}
	scratch := t.takeScalars(&f)
	disks, _ := t.takeVolumes(&f, &scratch)
	for n := range disks {
		add(InsufficientDisk, t.c.volumes[n].size, toMilli(disks[n].Value), n)
	}
	return list
}
