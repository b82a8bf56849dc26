package ui

import (
	"fmt"
	"math"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

// usagePanel is the template data for the measured usage of an app, a pod or an instance.
type usagePanel struct {
	Charts []chart
	Note   string // explains unknown or incomplete usage
}

func formatCores(cores float64) string { return format.Number(math.Round(cores*100) / 100) }

func formatMemory(mib float64) string { return format.Size(math.Round(mib)) }

// usageCell formats the usage of an instance for a table. It returns "" if the instance is not running.
func usageCell(u *types.Usage) string {
	switch {
	case u == nil:
		return ""
	case u.Used == nil:
		return "unknown"
	}
	return formatCores(u.Used.CPUs) + " CPUs, " + formatMemory(u.Used.Mem)
}

// loadUsage returns the usage of an app or pod, or of one of its instances if instance is set. It returns nil if there
// is nothing to show. It also returns nil if the request fails, which is normal when an app has been deleted and its
// instances are still stopping.
func (p *page) loadUsage(id core.PathID, instance core.InstanceID) *usagePanel {
	usage, err := p.api.Usage(p.r.Context(), id, client.UsageQuery{History: true, Instance: instance, Limit: 1})
	switch {
	case err != nil:
		return nil
	case instance == "":
		return newUsagePanel(usage.All, usage.History, p.Cluster.Now)
	case len(usage.Instances) == 0:
		return nil
	}
	return newUsagePanel(usage.Instances[0].Usage, usage.Instances[0].History, p.Cluster.Now)
}

// newUsagePanel returns the charts for CPU and memory, or nil if nothing is running and there is no history.
func newUsagePanel(u types.Usage, history []types.UsageSample, now core.Timestamp) *usagePanel {
	if u.Running == 0 && len(history) == 0 {
		return nil
	}

	panel := &usagePanel{Note: u.Reason}
	if u.Measured > 0 && u.Measured < u.Running {
		panel.Note = fmt.Sprintf("These values cover %d of %d instances. %s", u.Measured, u.Running, u.Reason)
	}

	for _, resource := range []struct {
		name            string
		value           func(types.Amount) float64
		scale           scale
		formatRequested func(float64) string
	}{
		{"CPUs", func(a types.Amount) float64 { return a.CPUs }, cpuScale, format.Number},
		{"Memory", func(a types.Amount) float64 { return a.Mem }, memoryScale, format.Size},
	} {
		var points []point
		for _, s := range history {
			points = append(points, point{minutesSince(s.At, now), resource.value(s.Amount)})
		}

		requested := resource.value(u.Requested)
		c := newChart(resource.name, points, requested, resource.scale)
		switch {
		case u.Used != nil:
			used := resource.value(*u.Used)
			c.Current = resource.scale.format(used) + " of " + resource.formatRequested(requested)
			c.includeInPeak(used, points, resource.scale)
		case u.Running == 0:
			c.Current = "not running"
		default:
			c.Current = "unknown"
		}
		panel.Charts = append(panel.Charts, c)
	}
	return panel
}

// resourceUse is the usage of one resource by a row of the app list.
type resourceUse struct {
	Unit      string // shown where the column header is hidden
	Used      string // empty if the usage is unknown
	Requested string
	Percent   int // at most 100
}

// resourceUses returns the CPU and memory usage of a row. The requested amounts cover the measured instances, or all
// desired instances if there is no measurement.
func resourceUses(row types.Row) []resourceUse {
	u := row.Usage
	if u == nil || u.Used == nil {
		return []resourceUse{{Unit: "CPUs", Requested: format.Number(row.CPUs)}, {Requested: format.Size(row.Mem)}}
	}

	percent := func(used, requested float64) int {
		if used >= requested {
			return 100
		}
		return int(math.Round(100 * used / requested))
	}
	return []resourceUse{
		{"CPUs", formatCores(u.Used.CPUs), format.Number(u.Requested.CPUs), percent(u.Used.CPUs, u.Requested.CPUs)},
		{"", formatMemory(u.Used.Mem), format.Size(u.Requested.Mem), percent(u.Used.Mem, u.Requested.Mem)},
	}
}
