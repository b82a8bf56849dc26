package assess

import (
	"cmp"
	_ "embed" // for the template
	"fmt"
	"html/template"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"stadion/core/format"
	"stadion/marathonapi/types"
)

//go:embed report.html
var reportTemplate string

// WriteHTML writes an assessment as one HTML page without scripts or external resources. The page shows the given date,
// and names files without their directories.
func WriteHTML(w io.Writer, a *types.Assessment, date time.Time) error {
	indexByID := make(map[string]int)
	for n, item := range a.Items {
		// If several definitions have the same ID, links prefer a definition that needs attention or cannot move.
		if earlier, isDuplicate := indexByID[item.ID]; !isDuplicate || a.Items[earlier].Verdict == types.Moves {
			indexByID[item.ID] = n
		}
	}

	page, err := template.New("report").Funcs(template.FuncMap{
		"meaning": func(name string) string { return meanings[name] },
		"short":   shortener(a).Replace,
		"advice":  func(ids []string) string { return waveAdvice[a.Items[indexByID[ids[0]]].Verdict] },
		"class":   verdictClass,
		"anchor":  func(id string) int { return indexByID[id] },
		"classOf": func(id string) string { return verdictClass(a.Items[indexByID[id]].Verdict) },
	}).Parse(reportTemplate)
	if err != nil {
		return err
	}

	return page.Execute(w, struct {
		*types.Assessment
		Date    string
		Summary string
		Setup   []string
		Counts  []findingCount
		Graph   drawing
	}{a, date.Format("2 January 2006, 15:04 MST"), summarize(a), describeSetup(a), countFindings(a), drawGraph(a, indexByID)})
}

// waveAdvice describes a wave by the verdict of its first member.
var waveAdvice = map[types.Verdict]string{
	types.Moves:          "Move with stadion move.",
	types.NeedsAttention: "Resolve the findings, and then move with stadion move.",
	types.CannotMove:     "Stop in a maintenance window, and move with stadion volume move.",
}

// shortener returns a replacer that removes the directories from the paths of the assessed files.
func shortener(a *types.Assessment) *strings.Replacer {
	var pairs []string
	for _, item := range a.Items {
		if item.Source != "" && !strings.Contains(item.Source, "://") {
			pairs = append(pairs, item.Source, filepath.Base(item.Source))
		}
	}
	return strings.NewReplacer(pairs...)
}

func verdictClass(v types.Verdict) string {
	return map[types.Verdict]string{types.Moves: "moves", types.NeedsAttention: "attention", types.CannotMove: "blocker"}[v]
}

// findingCount is the number of items that have a finding with a particular name and severity.
type findingCount struct {
	Name     string
	Severity types.Severity
	Items    int
}

// countFindings counts the items by finding, with the most severe and most frequent findings first.
func countFindings(a *types.Assessment) (list []findingCount) {
	counts := make(map[findingCount]int)
	for _, item := range a.Items {
		isCounted := make(map[string]bool)
		for _, f := range item.Findings {
			if !isCounted[f.Name] {
				isCounted[f.Name] = true
				counts[findingCount{Name: f.Name, Severity: f.Severity}]++
			}
		}
	}

	for key, n := range counts {
		list = append(list, findingCount{key.Name, key.Severity, n})
	}
	slices.SortFunc(list, func(a, b findingCount) int {
		return cmp.Or(severityRank[a.Severity]-severityRank[b.Severity], b.Items-a.Items, strings.Compare(a.Name, b.Name))
	})
	return list
}

// The dimensions of the call graph, in pixels.
const (
	boxWidth, boxHeight    = 250, 26
	columnWidth, rowHeight = 330, 36
	graphMargin            = 4
	maxBoxLabel            = 32 // in characters
)

// drawing is the call graph as SVG elements. Callers are to the left of the items that they call.
type drawing struct {
	Width, Height int
	Boxes         []box
	Arrows        []string // SVG paths
}

type box struct {
	X, Y      int
	ID, Label string
}

// drawGraph lays out the items that have callers or callees. Each connected part of the graph gets its own rows.
func drawGraph(a *types.Assessment, indexByID map[string]int) (d drawing) {
	calls, neighbors := make(map[string][]string), make(map[string][]string)
	for _, item := range a.Items {
		for _, callee := range item.Calls {
			if _, isAssessed := indexByID[callee]; isAssessed && callee != item.ID {
				calls[item.ID] = append(calls[item.ID], callee)
				neighbors[item.ID] = append(neighbors[item.ID], callee)
				neighbors[callee] = append(neighbors[callee], item.ID)
			}
		}
	}

	boxes := make(map[string]box)
	firstRow := 0
	for _, start := range slices.Sorted(maps.Keys(neighbors)) {
		if _, isPlaced := boxes[start]; isPlaced {
			continue
		}

		part := connectedPart(start, neighbors)
		depths, columns := callDepths(part, calls)
		rows := make([]int, columns)
		for _, id := range part {
			column := columns - 1 - depths[id]
			boxes[id] = box{
				X:     graphMargin + column*columnWidth,
				Y:     graphMargin + (firstRow+rows[column])*rowHeight,
				ID:    id,
				Label: format.Truncate(id, maxBoxLabel),
			}
			rows[column]++
			d.Boxes = append(d.Boxes, boxes[id])
			d.Width = max(d.Width, boxes[id].X+boxWidth+graphMargin)
		}
		firstRow += slices.Max(rows)
	}
	d.Height = firstRow * rowHeight

	for _, from := range d.Boxes {
		for _, callee := range calls[from.ID] {
			const bend = (columnWidth - boxWidth) / 2
			x1, y1 := from.X+boxWidth, from.Y+boxHeight/2
			x2, y2 := boxes[callee].X, boxes[callee].Y+boxHeight/2
			d.Arrows = append(d.Arrows, fmt.Sprintf("M%d %d C%d %d %d %d %d %d", x1, y1, x1+bend, y1, x2-bend, y2, x2, y2))
		}
	}
	return d
}

// connectedPart returns the sorted IDs that are connected to start, including start.
func connectedPart(start string, neighbors map[string][]string) []string {
	part := []string{start}
	isFound := map[string]bool{start: true}
	for n := 0; n < len(part); n++ {
		for _, id := range neighbors[part[n]] {
			if !isFound[id] {
				isFound[id] = true
				part = append(part, id)
			}
		}
	}
	return sortedSet(part)
}

// callDepths returns, for each ID, the length of the longest chain of calls that starts there. It also returns the
// number of distinct lengths. A call that closes a cycle is not followed.
func callDepths(ids []string, calls map[string][]string) (depths map[string]int, levels int) {
	depths = make(map[string]int)

	var visit func(id string) int
	visit = func(id string) int {
		if depth, isVisited := depths[id]; isVisited {
			return depth
		}
		depths[id] = -1
		depth := 0
		for _, callee := range calls[id] {
			depth = max(depth, visit(callee)+1)
		}
		depths[id] = depth
		return depth
	}

	for _, id := range ids {
		levels = max(levels, visit(id)+1)
	}
	return depths, levels
}
