package cli

import (
	"stadion/cmd/stadion/cli/terminal"
	"stadion/marathonapi/types"
)

// printPlannedApps prints the versions, the counts, the minimum and the step of each app in a plan for several apps.
func printPlannedApps(out *terminal.Stream, plan *types.Plan) {
	apps := plan.ShownApps()
	if len(apps) == 0 {
		return
	}

	t := &terminal.Table{Header: "STEP APP VERSION INSTANCES AVAILABLE"}
	for _, app := range apps {
		t.AddRow(app.DescribeStep(), app.ID, app.DescribeVersions(), app.DescribeInstances(), app.DescribeMinimum())
	}
	out.PrintTable(t)

	if omitted := plan.DescribeOmittedApps(); omitted != "" {
		out.PrintLine("… %s", omitted)
	}
}
