package ui

import (
	"math"

	"stadion/core/format"
	"stadion/marathonapi/types"
)

// usageCell formats the usage of an instance for a table. It returns "" if the instance is not running.
func usageCell(u *types.Usage) string {
	switch {
	case u == nil:
		return ""
	case u.Used == nil:
		return "unknown"
	}
	return types.QuantityCPUs.Format(u.Used.CPUs) + " CPUs, " + types.QuantityMemory.Format(u.Used.Mem)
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
		{"CPUs", types.QuantityCPUs.Format(u.Used.CPUs), format.Number(u.Requested.CPUs), percent(u.Used.CPUs, u.Requested.CPUs)},
		{"", types.QuantityMemory.Format(u.Used.Mem), format.Size(u.Requested.Mem), percent(u.Used.Mem, u.Requested.Mem)},
	}
}
