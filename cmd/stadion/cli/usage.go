package cli

import (
	"cmp"
	"fmt"
	"math"
	"net/url"
	"strings"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

// listAppsWithUsage is like listApps, but adds the measured usage. Sorting by "cpus" or "mem" uses the measured usage
// instead of the requested amount.
func (s backend) listAppsWithUsage(search, sort string, limit int) (*types.StatusList, error) {
	if column := strings.TrimPrefix(sort, "-"); column == "cpus" || column == "mem" {
		sort = strings.Replace(sort, column, "used-"+column, 1)
	}
	query := url.Values{"q": {search}, "sort": {sort}, "flat": {"true"}, "embed": {"usage"}}
	return getAllPages(s, "/v2/status/apps", query, limit, types.MaxStatusLimit, func(l *types.StatusList) *[]types.Row { return &l.Rows })
}

// formatUsage returns the table cells for CPU and memory, such as "1.1 of 3". Unknown usage is shown as "? of 3". Both
// cells are "-" if no instance is running or if u is nil, which means that the server does not measure usage.
func formatUsage(u *types.Usage) (cpus, mem string) {
	if u == nil || u.Running == 0 {
		return "-", "-"
	}

	cpus, mem = "?", "?"
	if u.Used != nil {
		cpus = format.Number(math.Round(u.Used.CPUs*100) / 100)
		mem = format.Size(math.Round(u.Used.Mem))
	}
	return cpus + " of " + format.Number(u.Requested.CPUs), mem + " of " + format.Size(u.Requested.Mem)
}

// describeMissingUsage returns a message that states how many instances have unknown usage, and why. It returns "" if
// the usage of all instances is known.
func describeMissingUsage(u *types.Usage) string {
	if u == nil || u.Measured == u.Running {
		return ""
	}
	return fmt.Sprintf("Usage is unknown for %d of %s. %s", u.Running-u.Measured, format.Count(u.Running, "instance"), u.Reason)
}

// printInstanceUsage prints the usage of the running instances among rows, and the reason for any unknown usage.
func (c *invocation) printInstanceUsage(rows []types.InstanceStatus) {
	t := &terminal.Table{Header: "TASK CPUS MEMORY"}
	var total types.Usage
	for _, i := range rows {
		if u := i.Usage; u != nil {
			cpus, mem := formatUsage(u)
			t.AddRow(shortName(i), cpus, mem)
			total.Running += u.Running
			total.Measured += u.Measured
			total.Reason = cmp.Or(total.Reason, u.Reason)
		}
	}

	c.out.PrintSection(t)
	if note := describeMissingUsage(&total); note != "" {
		c.out.PrintLine("%s", note)
	}
}
