package cli

import "stadion/marathonapi/types"

// printPlannedApps prints the versions, the counts, the minimum and the step of each app in a plan for several apps.
func printPlannedApps(out *stream, plan *types.Plan) {
	apps := plan.ShownApps()
	if len(apps) == 0 {
		return
	}

	t := &table{header: "STEP APP VERSION INSTANCES AVAILABLE"}
	for _, app := range apps {
		t.addRow(app.DescribeStep(), app.ID, app.DescribeVersions(), app.DescribeInstances(), app.DescribeMinimum())
	}
	out.printTable(t)

	if omitted := plan.DescribeOmittedApps(); omitted != "" {
		out.printLine("… %s", omitted)
	}
}
