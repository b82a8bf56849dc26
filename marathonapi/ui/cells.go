package ui

import (
	"cmp"
	"fmt"
	"html/template"
	"math"
	"slices"
	"strings"

	"stadion/core"
)

// The maximum number of cells in a bar.
const (
	maxCellsInRow  = 8
	maxCellsInList = 16
	maxCellsOnPage = 48
)

// segment is one part of a bar. It represents segment.count items and is drawn with the CSS class in segment.class. If
// the segment has a name, the name appears in the bar's label.
type segment struct {
	count       int
	class, name string
}

// allocateCells returns the number of cells for each segment. Each item normally gets one cell. If that would exceed
// the limit, the segments are scaled down proportionally. A nonempty segment gets at least one cell.
func allocateCells(segments []segment, limit int) []int {
	total, drawn := 0, 0
	for _, a := range segments {
		total += max(0, a.count)
	}

	cells := make([]int, len(segments))
	for k, a := range segments {
		if a.count > 0 {
			cells[k] = max(1, a.count*min(limit, total)/total)
			drawn += cells[k]
		}
	}

	// Rounding may leave too many or too few cells. The largest segment absorbs the difference.
	wanted := min(limit, total)
	for drawn != wanted {
		step := cmp.Compare(wanted, drawn)
		cells[slices.Index(cells, slices.Max(cells))] += step
		drawn += step
	}
	return cells
}

func drawBar(class string, limit int, segments ...segment) template.HTML {
	var cells strings.Builder
	var labels []string
	for k, n := range allocateCells(segments, limit) {
		cells.WriteString(strings.Repeat(`<i class="`+segments[k].class+`"></i>`, n))
		if n > 0 && segments[k].name != "" {
			labels = append(labels, fmt.Sprint(segments[k].count, " ", segments[k].name))
		}
	}

	label := template.HTMLEscapeString(cmp.Or(strings.Join(labels, ", "), "none"))
	return template.HTML(`<span class="` + class + `" role="img" aria-label="` + label + `" title="` + label + `">` +
		cells.String() + `</span>`)
}

func tallyCells(t core.Tally) template.HTML {
	return drawBar("cells", maxCellsInRow, segment{t.Serving, "ok", "available"}, segment{t.Starting, "move", "starting"},
		segment{t.Waiting, "wait", "waiting"}, segment{t.Failing, "bad", "broken"})
}

func ratioCells(n, total int) template.HTML {
	return drawBar("cells", maxCellsInList, segment{n, "ok", fmt.Sprint("of ", total)}, segment{count: total - n})
}

// loadCells draws the utilization of a resource. It highlights a utilization of 90% or more, because new instances may
// then have to wait.
func loadCells(used, total float64) template.HTML {
	if total <= 0 {
		return ""
	}

	percent := min(100, int(math.Ceil(100*used/total)))
	class := "old"
	if percent >= fullPercent {
		class = "full"
	}
	return drawBar("cells", maxCellsInList, segment{percent, class, "% used"}, segment{count: 100 - percent})
}
