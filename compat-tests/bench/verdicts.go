package main

import (
	_ "embed"
	"fmt"
	"strconv"
	"strings"
)

// The verdicts on a measurement.
const (
	verdictOK     = "ok"
	verdictMissed = "MISSED" // it misses its target but is no regression, so the run still passes
	verdictFailed = "FAILED" // it is clearly worse than the recorded result, even if it meets its target
	verdictError  = "ERROR"  // it could not run

	verdictSkipped = "skipped" // the settings of the run exclude it
)

// The margins by which a result may be worse than the recorded one.
const (
	tolerance     = 1.5  // factor for times, rates, counts and their ratios
	sizeTolerance = 1.25 // factor for sizes, which do not depend on the load of the machine
	growthMargin  = 0.25 // added to a growth, which is an exponent and can be 0
	// minMarginOfTarget is the smallest margin as a fraction of the target. Noise dominates a time that is far below its target.
	minMarginOfTarget = 0.25
)

// performancePage has the recorded results in its table "Results".
//
//go:embed performance.md
var performancePage string

// recordedRow is a row of that table, with the text of its cells.
type recordedRow struct{ description, small, full, target string }

// parseRecorded returns the rows of the table "Results" by the names of their goals.
func parseRecorded(page string) map[string]recordedRow {
	_, section, _ := strings.Cut(page, "\n## Results\n")
	section, _, _ = strings.Cut(section, "\n#")

	rows := map[string]recordedRow{}
	for line := range strings.Lines(section) {
		cells := strings.Split(strings.Trim(line, "| \n"), " | ")
		if len(cells) == 5 && strings.HasPrefix(cells[0], "`") {
			rows[strings.Trim(cells[0], "`")] = recordedRow{cells[1], cells[2], cells[3], cells[4]}
		}
	}
	return rows
}

// parseFigure returns the number with which a cell such as "**1,353 MiB**" begins. It reports false if there is none.
func parseFigure(cell string) (float64, bool) {
	number, _, _ := strings.Cut(strings.Trim(cell, "*≤≥ "), " ")
	value, err := strconv.ParseFloat(strings.NewReplacer(",", "", "%", "").Replace(number), 64)
	return value, err == nil
}

// baseline returns the value with which a result is compared. That is the recorded result of the same size. Without one, it is
// the target, or the result of the default size if that misses the target.
func (g goal) baseline(row recordedRow, isFull bool) float64 {
	if full, isRecorded := parseFigure(row.full); isFull && isRecorded {
		return full
	}

	small, isRecorded := parseFigure(row.small)
	if isRecorded && (!isFull || g.isMissedBy(small)) {
		return small
	}
	return g.target
}

// limit returns the worst value that is not a regression from a baseline.
func (g goal) limit(baseline float64) float64 {
	switch {
	case g.isMinimum:
		return baseline / tolerance
	case strings.Contains(g.name, "growth"):
		return baseline + growthMargin
	case strings.HasSuffix(g.unit, "B"):
		return baseline * sizeTolerance
	}
	return max(baseline*tolerance, baseline+g.target*minMarginOfTarget)
}

// isWorse reports whether one value is worse than another.
func (g goal) isWorse(value, other float64) bool {
	if g.isMinimum {
		return value < other
	}
	return value > other
}

func (g goal) isMissedBy(value float64) bool { return g.isWorse(value, g.target) }

// judge returns the verdict on a value.
func (g goal) judge(value, baseline float64) string {
	switch {
	case g.isWorse(value, g.limit(baseline)):
		return verdictFailed
	case g.isMissedBy(value):
		return verdictMissed
	}
	return verdictOK
}

// describeResult returns a value with its target and its limit. A value that misses the target is bold, as in performance.md.
func (g goal) describeResult(value, baseline float64) string {
	result := formatQuantity(value, g.unit)
	if g.isMissedBy(value) {
		result = "**" + result + "**"
	}

	bound, side := "at most", "above"
	if g.isMinimum {
		bound, side = "at least", "below"
	}
	return fmt.Sprintf("%s (target: %s %s; fails %s %s)", result, bound, formatQuantity(g.target, g.unit),
		side, formatQuantity(g.limit(baseline), g.unit))
}
