package ui

import (
	"fmt"
	"html/template"
	"math"
	"slices"

	"stadion/marathonapi/types"
)

// fullPercent is the utilization from which a resource is highlighted.
const fullPercent = 90

// hasUsage reports whether any listed instance has been measured.
func hasUsage(list types.InstanceList) bool {
	return slices.ContainsFunc(list.Rows, func(i types.InstanceStatus) bool { return i.Usage != nil && i.Usage.Used != nil })
}

// usageMeters renders the table cells with the used CPUs and memory. They are empty if the usage is unknown.
func usageMeters(u *types.Usage) template.HTML {
	if u == nil || u.Used == nil {
		return `<td class="wide-only"></td><td class="wide-only"></td>`
	}
	return usageMeter(types.QuantityCPUs, u.Used.CPUs, u.Requested.CPUs) + usageMeter(types.QuantityMemory, u.Used.Mem, u.Requested.Mem)
}

func usageMeter(q types.Quantity, used, requested float64) template.HTML {
	percent, class := 100, "meter"
	if used < requested {
		percent = int(math.Round(100 * used / requested))
	}
	if percent >= fullPercent {
		class = "meter wait"
	}

	return template.HTML(fmt.Sprintf(`<td class="wide-only"><span class="%s" title="%s"><svg role="img" aria-label="%d%% of the request">`+
		`<rect width="%[3]d%%" height="4"/></svg>%s</span></td>`, class, q.FormatUsage(used, requested), percent, q.Format(used)))
}
