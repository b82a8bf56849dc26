package ui

import (
	"cmp"
	"fmt"
	"html/template"
	"math"
	"slices"
	"strings"

	"stadion/core/explain"
)

// How many cells draw an amount at most (U-13).
const (
	cellsInList = 16
	cellsOnPage = 48
)

// amount is so many things of one kind: class is their look, name what they are called; none: not told.
type amount struct {
	n           int
	class, name string
}

// shares gives each amount its cells: one for each thing, or where they are too many the same share; and never none.
func shares(amounts []amount, most int) []int {
	total, drawn := 0, 0
	for _, a := range amounts {
		total += max(0, a.n)
	}
	cells := make([]int, len(amounts))
	for k, a := range amounts {
		if a.n > 0 {
			cells[k] = max(1, a.n*min(most, total)/total)
			drawn += cells[k]
		}
	}
	for ; drawn != min(most, total); drawn += cmp.Compare(min(most, total), drawn) {
		cells[slices.Index(cells, slices.Max(cells))] += cmp.Compare(min(most, total), drawn)
	}
	return cells
}

func draw(class string, most int, amounts ...amount) template.HTML {
	var cells strings.Builder
	var told []string
	for k, n := range shares(amounts, most) {
		cells.WriteString(strings.Repeat(`<i class="`+amounts[k].class+`"></i>`, n))
		if n > 0 && amounts[k].name != "" {
			told = append(told, fmt.Sprint(amounts[k].n, " ", amounts[k].name))
		}
	}
	label := template.HTMLEscapeString(cmp.Or(strings.Join(told, ", "), "none"))
	return template.HTML(`<span class="` + class + `" role="img" aria-label="` + label + `" title="` + label + `">` +
		cells.String() + `</span>`)
}

func amountsOf(t explain.Tally, serving string) []amount {
	return []amount{{t.Serving, serving, "serving"}, {t.Starting, "move", "starting"}, {t.Waiting, "wait", "waiting"},
		{t.Bad, "bad", "broken"}}
}

func tallyCells(t explain.Tally) template.HTML {
	return draw("cells", cellsInList, amountsOf(t, "ok")...)
}

// progressCells draw the new or the old instances of a deployment, and the places of those that are not there.
func progressCells(t explain.Tally, wanted int, serving string) template.HTML {
	return draw("cells big", cellsOnPage, append(amountsOf(t, serving), amount{n: wanted - t.Total()})...)
}

func shareCells(n, of int) template.HTML {
	return draw("cells", cellsInList, amount{n, "ok", fmt.Sprint("of ", of)}, amount{n: of - n})
}

// loadCells draw how much of a resource is used; what is nearly full makes others wait.
func loadCells(used, total float64) template.HTML {
	if total <= 0 {
		return ""
	}
	percent, class := min(100, int(math.Ceil(100*used/total))), "old"
	if percent >= 90 {
		class = "full"
	}
	return draw("cells", cellsInList, amount{percent, class, "% used"}, amount{n: 100 - percent})
}
