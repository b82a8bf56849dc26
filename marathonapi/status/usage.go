package status

import (
	"cmp"

	"stadion/core"
	"stadion/leader/observed"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/types"
)

// sumDecimals is the precision of totals. It hides the rounding errors of sums, such as 0.30000000000000004.
const sumDecimals = 6

const reasonUsageDisabled = "Usage collection is disabled by --usage_interval 0."

// UsageSource provides the measured resource usage. It must be safe for concurrent use.
type UsageSource interface {
	// Latest returns the latest usage sample of a running instance and the time of that sample. If there is no sample,
	// reason explains why.
	Latest(*core.Instance) (used types.Amount, at core.Timestamp, reason string)
	// IsStarting reports whether the usage of a running instance may include time from before it first became ready.
	IsStarting(*core.Instance) bool
	// Totals returns the totals of the apps and pods that have measured instances. The caller must not modify the map.
	Totals() map[core.PathID]types.MeasuredTotal
}

// SpecUsage returns the usage of an app or pod and a page of its running instances. If an instance ID is given, the
// page contains at most that instance. SpecUsage returns a NotFound error if the app or pod does not exist.
func (r *Reader) SpecUsage(id core.PathID, onlyInstance core.InstanceID) (*types.SpecUsage, error) {
	if _, ok := r.visibleSpec(id); !ok {
		return nil, notFound("There is no app or pod " + string(id) + ".")
	}

	out := &types.SpecUsage{ID: id}
	classifier := explain.NewClassifier(r.View, &r.Offers, id, r.Now)
	var listed []types.InstanceUsage
	for i, verdict := range observed.Verdicts(r.View, id) {
		usage, ok := r.instanceUsage(i)
		if !ok {
			continue
		}

		status := classifier.Status(i)
		isReady := status == core.StatusHealthy || status == core.StatusRunning
		addUsage(&out.All, usage)
		// A withheld canary receives no traffic, so its usage says nothing about the load.
		if isReady && !verdict.IsWithheld {
			addUsage(&out.Ready, usage)
		}
		isPastStarting := isReady || status == core.StatusUnhealthy
		hasStarted := isPastStarting && r.Usage != nil && !r.Usage.IsStarting(i)
		if hasStarted && !verdict.IsWithheld {
			addUsage(&out.Started, usage)
		}

		if onlyInstance == "" || onlyInstance == i.ID {
			listed = append(listed, types.InstanceUsage{ID: i.ID, Host: i.Agent.Host, Ready: isReady, Usage: usage})
		}
	}

	out.Instances, out.Page = paginate(r, listed)
	return out, nil
}

// instanceUsage returns the usage of an instance, or false if the instance is not running.
func (r *Reader) instanceUsage(i *core.Instance) (types.Usage, bool) {
	if i.Condition != core.Running || i.Agent == nil {
		return types.Usage{}, false
	}

	usage := types.Usage{Running: 1, Reason: reasonUsageDisabled}
	if spec, ok := r.View.SpecOf(i); ok {
		requested := core.RequestedResources(spec)
		usage.Requested = types.Amount{CPUs: requested.CPUs, Mem: requested.Mem}.Round(sumDecimals)
	}

	if r.Usage != nil {
		var used types.Amount
		used, usage.At, usage.Reason = r.Usage.Latest(i)
		if usage.Reason == "" {
			usage.Measured = 1
			usage.Used = &used
		}
	}
	return usage, true
}

// embeddedSpecUsage returns the total usage of an app or pod, or nil unless the client has requested usage.
func (r *Reader) embeddedSpecUsage(id core.PathID) *types.Usage {
	if !r.EmbedUsage {
		return nil
	}

	// A list must not visit every instance of a large cluster, so it uses the collected total if that covers all running instances.
	// For one interval after a restart, that total can still describe the previous tasks.
	if r.Usage != nil {
		if t := r.Usage.Totals()[id]; t.Measured > 0 && t.Measured == r.View.Counts(id).Running {
			used := t.Used.Round(sumDecimals)
			return &types.Usage{Running: t.Measured, Measured: t.Measured, Used: &used, Requested: t.Requested.Round(sumDecimals), At: t.At}
		}
	}

	total := &types.Usage{}
	r.addSpecUsage(total, id)
	return total
}

// addSpecUsage adds the usage of the running instances of an app or pod to total.
func (r *Reader) addSpecUsage(total *types.Usage, id core.PathID) {
	for i := range r.View.InstancesOf(id) {
		if usage, ok := r.instanceUsage(i); ok {
			addUsage(total, usage)
		}
	}
}

// addUsage adds the usage in part to total. If any instance has a measurement, total.Requested includes only the
// instances that have one, so that it can be compared with total.Used.
func addUsage(total *types.Usage, part types.Usage) {
	total.Running += part.Running
	total.Reason = cmp.Or(total.Reason, part.Reason)
	switch {
	case part.Used != nil && total.Used == nil:
		total.Used = new(*part.Used)
		total.Requested = part.Requested
		total.At = part.At
	case part.Used != nil:
		*total.Used = total.Used.Plus(*part.Used).Round(sumDecimals)
		total.At = min(total.At, part.At)
		total.Requested = total.Requested.Plus(part.Requested).Round(sumDecimals)
	case total.Used == nil:
		total.Requested = total.Requested.Plus(part.Requested).Round(sumDecimals)
	}
	total.Measured += part.Measured
}

// usedAmount returns the used resources of a row for sorting. Unknown usage is less than any measured usage.
func usedAmount(e *listEntry) types.Amount {
	if e.Usage == nil || e.Usage.Used == nil {
		return types.Amount{CPUs: -1, Mem: -1}
	}
	return *e.Usage.Used
}
