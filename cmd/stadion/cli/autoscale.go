package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/marathonapi/types"
)

var autoscaleCommand = command{use: "autoscale", short: "Inspect the autoscaling of apps",
	long: `To autoscale an app, give it a label with a range of instances and a target:

  stadion set /shop/web 'labels.STADION_AUTOSCALE=2-20 cpu=70%'`,
	subcommands: []command{
		{use: "status [ID]", short: "Show the actual and recommended instance counts", run: (*invocation).showAutoscalers,
			hasOutput: true, complete: completeApps},
	}}

// showAutoscalers lists the autoscaled apps at or below an ID.
func (c *invocation) showAutoscalers(args []string) error {
	d, err := c.resolveExisting(cmp.Or(optionalArg(args, 0), "/"))
	if err != nil {
		return err
	}

	list, err := c.api.Autoscalers(c.ctx)
	if err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(a types.Autoscaler) bool { return !a.ID.IsWithin(d.ID) })

	t := &terminal.Table{Header: "APP RANGE INSTANCES RECOMMENDED WHY"}
	for _, a := range list {
		t.AddRow(a.ID, fmt.Sprintf("%d-%d", a.Min, a.Max), a.Instances, formatRecommended(a), a.Reason)
	}
	return c.printList(types.AutoscalerList{Autoscalers: list}, t,
		"No autoscaled apps found. To autoscale an app, set its label STADION_AUTOSCALE.")
}

func formatRecommended(a types.Autoscaler) string {
	if a.Recommended == 0 {
		return "-"
	}
	return strconv.Itoa(a.Recommended)
}

// printAutoscaler prints the state of an app's autoscaling and the last decision. It prints nothing if a is nil.
func (c *invocation) printAutoscaler(a *types.Autoscaler) {
	if a == nil {
		return
	}

	t := &terminal.Table{}
	t.AddRow("Autoscaling", fmt.Sprintf("%d to %d instances. %s", a.Min, a.Max, a.Reason))
	t.AddRow("Recommended", formatRecommended(*a))
	if d := a.LastDecision; d != nil {
		verb := "Scaled"
		if d.DryRun {
			verb = "Would scale"
		}
		t.AddRow("Last decision", fmt.Sprintf("%s from %d to %d, %s. %s", verb, d.From, d.To, c.formatAge(d.At), d.Reason))
	}
	c.out.PrintSection(t)
}
