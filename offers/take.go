package offers

import "slices"

// diskType is the kind of a disk resource.
type diskType int8

const (
	diskRoot diskType = iota
	diskPath
	diskMount
	diskClaim // provisioned dynamically for any volume
	diskOther // BLOCK and RAW disks, which Stadion does not use
)

func diskKind(r *Resource) diskType {
	if r.Disk == nil || r.Disk.Source == nil {
		return diskRoot
	}

	switch r.Disk.Source.Type {
	case "PATH":
		return diskPath
	case "MOUNT":
		return diskMount
	case "CLAIM":
		return diskClaim
	}
	return diskOther
}

// consumedScalars holds the consumed scalar resources by kind, each in the order of the offer.
type consumedScalars struct{ cpus, mem, disk, gpus []Resource }

// concat returns all consumed scalars, followed by the ports and volumes.
func (p *consumedScalars) concat(ports, volumes []Resource) []Resource {
	return slices.Concat(p.cpus, p.mem, p.disk, p.gpus, ports, volumes)
}

// takeScalars consumes the required scalars greedily, in the order of the offer. Each consumed resource keeps its role,
// reservation and provider. The caller must use rejectReasons to check that the offer has enough resources.
func (t *attempt) takeScalars(f *resourceFilter) consumedScalars {
	want := t.required
	var p consumedScalars
	for i := range t.remaining {
		r := &t.remaining[i]
		if r.Type != Scalar || !f.accepts(r) {
			continue
		}

		switch r.Name {
		case "cpus":
			p.cpus = takeFrom(p.cpus, r, &want.cpus)
		case "mem":
			p.mem = takeFrom(p.mem, r, &want.mem)
		case "gpus":
			p.gpus = takeFrom(p.gpus, r, &want.gpus)
		case "disk":
			if diskKind(r) == diskRoot {
				p.disk = takeFrom(p.disk, r, &want.disk)
			}
		}
	}
	return p
}

func takeFrom(out []Resource, r *Resource, want *int64) []Resource {
	n := min(*want, toMilli(r.Value))
	if n <= 0 {
		return out
	}

	*want -= n
	piece := *r
	piece.Value = fromMilli(n)
	return append(out, piece)
}

// split removes the resources for one task or executor from p and returns them. It cannot run short of resources,
// because p holds the total for all tasks and the executor, and a resource can be divided down to thousandths.
func (p *consumedScalars) split(want scalars) []Resource {
	var out []Resource
	out = splitKind(out, &p.cpus, want.cpus)
	out = splitKind(out, &p.mem, want.mem)
	out = splitKind(out, &p.disk, want.disk)
	return splitKind(out, &p.gpus, want.gpus)
}

func splitKind(out []Resource, from *[]Resource, want int64) []Resource {
	for want > 0 && len(*from) > 0 {
		head := &(*from)[0]
		have := toMilli(head.Value)
		n := min(have, want)

		piece := *head
		piece.Value = fromMilli(n)
		out = append(out, piece)

		want -= n
		if n == have {
			*from = (*from)[1:]
		} else {
			head.Value = fromMilli(have - n)
		}
	}
	return out
}
