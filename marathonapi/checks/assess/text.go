package assess

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"stadion/core/format"
	"stadion/marathonapi/types"
)

// WriteText writes an assessment for a terminal: a table of verdicts, the findings, and a summary. It includes the
// findings of the severity "note" only if withNotes is set.
func WriteText(w io.Writer, a *types.Assessment, withNotes bool) error {
	var out bytes.Buffer
	table := tabwriter.NewWriter(&out, 0, 0, 2, ' ', 0)
	setup := describeSetup(a)
	header := "ID\tKIND\tVERDICT\tFINDINGS"
	if len(setup) > 0 {
		header += "\tREQUIRED SETUP"
	}
	fmt.Fprintln(table, header)

	for _, item := range a.Items {
		names := findingNames(item, withNotes)
		var steps []string
		for _, step := range item.Requires {
			steps = append(steps, step.Name)
		}

		cells := []string{item.ID, item.Kind, string(item.Verdict), cmp.Or(strings.Join(names, ", "), "-")}
		if len(setup) > 0 {
			cells = append(cells, cmp.Or(strings.Join(steps, ", "), "-"))
		}
		fmt.Fprintln(table, strings.Join(cells, "\t"))
	}
	if err := table.Flush(); err != nil {
		return err
	}

	writeFindings(&out, a.Items, withNotes)
	writeList(&out, "Required setup (the verdicts hold only after these steps):", setup)
	writeList(&out, "Commands that prepare the cluster (replace NODE and VALUE):", a.Commands)
	writeList(&out, "Assumptions:", a.Assumptions)
	fmt.Fprintf(&out, "\n%s\n", summarize(a))

	_, err := out.WriteTo(w)
	return err
}

// maxExplanations is the number of definitions after which a kind of finding needs no further example.
const maxExplanations = 10

// writeFindings explains the findings of the items. It skips an item whose kinds of findings have all been explained
// maxExplanations times, because the repetitions in a large cluster would hide the rare findings.
func writeFindings(out *bytes.Buffer, items []types.AssessedItem, withNotes bool) {
	explained := map[string]int{}
	skipped := 0
	for _, item := range items {
		names := findingNames(item, withNotes)
		if len(names) == 0 {
			continue
		}
		if !slices.ContainsFunc(names, func(name string) bool { return explained[name] < maxExplanations }) {
			skipped++
			continue
		}

		for _, name := range names {
			explained[name]++
		}
		heading := item.ID
		if item.Source != "" && item.Source != item.ID {
			heading += " (" + item.Source + ")"
		}
		fmt.Fprintf(out, "\n%s: %s\n%s", heading, item.Verdict, FormatFindings(item, withNotes))
	}

	if skipped > 0 {
		fmt.Fprintf(out, "\nThe same kinds of findings apply to %s. For all details, run \"stadion assess --output html\".\n",
			format.Count(skipped, "more definition"))
	}
}

// findingNames returns the kinds of an item's findings without repetitions.
func findingNames(item types.AssessedItem, withNotes bool) (names []string) {
	for _, f := range selectFindings(item, withNotes) {
		if !slices.Contains(names, f.Name) {
			names = append(names, f.Name)
		}
	}
	return names
}

func writeList(out *bytes.Buffer, heading string, lines []string) {
	if len(lines) > 0 {
		fmt.Fprintf(out, "\n%s\n  %s\n", heading, strings.Join(lines, "\n  "))
	}
}

func selectFindings(item types.AssessedItem, withNotes bool) []types.Finding {
	return slices.DeleteFunc(slices.Clone(item.Findings), func(f types.Finding) bool { return f.Severity == note && !withNotes })
}

// FormatFindings returns the findings of an item as indented lines, or "" if there are none. It includes the findings
// of the severity "note" only if withNotes is set.
func FormatFindings(item types.AssessedItem, withNotes bool) string {
	var out strings.Builder
	for _, f := range selectFindings(item, withNotes) {
		fmt.Fprintf(&out, "  %s: %s", f.Severity, f.Name)
		if f.Field != "" {
			fmt.Fprintf(&out, " (%s)", f.Field)
		}
		fmt.Fprintf(&out, "\n    %s\n    %s\n", f.Reason, f.Remedy)
		for _, command := range f.Commands {
			fmt.Fprintf(&out, "      %s\n", command)
		}
	}
	return out.String()
}

// FormatNotes returns the notes of several items, with one line for each kind. It returns "" if there are none.
func FormatNotes(items []types.AssessedItem) string {
	var notes []string
	for _, c := range checks {
		var ids []string
		for _, item := range items {
			if slices.ContainsFunc(item.Findings, func(f types.Finding) bool { return f.Name == c.name && f.Severity == note }) {
				ids = append(ids, item.ID)
			}
		}
		if len(ids) > 0 {
			notes = append(notes, fmt.Sprintf("%s (%s): %s", c.name, format.List(ids, maxListed), meanings[c.name]))
		}
	}

	var out bytes.Buffer
	writeList(&out, `Notes ("stadion assess --notes" shows the details):`, notes)
	return out.String()
}

// FormatSetup returns one line for each setup step that the items require, or "" if there are none.
func FormatSetup(items []types.AssessedItem) string {
	var out bytes.Buffer
	writeList(&out, "Required setup (the verdicts hold only after these steps):", describeSetup(&types.Assessment{Items: items}))
	return out.String()
}

// summarize returns the totals, and the number of definitions that move only after setup steps.
func summarize(a *types.Assessment) string {
	t := a.Totals
	text := fmt.Sprintf("Assessed %s: %d %s (%d%%), %d %s attention, %d cannot move.", format.Count(len(a.Items), "definition"),
		t.Moves, format.Conjugate(t.Moves, "move"), 100*t.Moves/max(len(a.Items), 1),
		t.NeedsAttention, format.Conjugate(t.NeedsAttention, "need"), t.CannotMove)

	conditional := 0
	for _, item := range a.Items {
		if item.Verdict == types.Moves && len(item.Requires) > 0 {
			conditional++
		}
	}
	if conditional > 0 {
		text += fmt.Sprintf(" Of those that move, %d %s setup first.", conditional, format.Conjugate(conditional, "require"))
	}
	return text
}
