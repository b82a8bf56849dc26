package cli

import (
	"strings"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/marathonapi/types"
)

// statusCell returns a table cell with the status of an app, pod or group, whose color follows the harm to its users.
func statusCell(r types.Row) terminal.TonedCell {
	return terminal.TonedCell{Text: string(r.Status), Tone: r.Tone()}
}

// instanceBar draws a bar of serving, starting, missing and failing instances. The wanted argument is the target
// instance count.
func instanceBar(tally core.Tally, wanted int) string {
	total := max(tally.Total(), wanted)
	return terminal.Bar("■", tally.Serving, total) + terminal.Bar("◧", tally.Starting, total) +
		terminal.Bar("□", total-tally.Total()+tally.Waiting, total) + terminal.Bar("✗", tally.Failing, total)
}

// joinWords joins the non-empty strings with single spaces.
func joinWords(parts ...string) string {
	return strings.Join(strings.Fields(strings.Join(parts, " ")), " ")
}

// shortID returns the first eight characters of a deployment ID, which is the form shown to users.
func shortID(deployment string) string { return deployment[:min(len(deployment), 8)] }
