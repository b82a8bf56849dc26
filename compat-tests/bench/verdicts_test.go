package main

import (
	"encoding/json"
	"errors"
	"io"
	"strings"
	"testing"
)

func TestVerdictSeparatesGoalsFromRegressions(t *testing.T) {
	ratio, rate := goal{target: 0.5}, goal{target: 0.6, isMinimum: true}
	growth, size := goal{name: "update-growth", target: 0.3}, goal{target: 2048, unit: "MiB"}
	latency := goal{target: 2000, unit: "ms"}

	for _, c := range []struct {
		goal        goal
		small, full string
		isFull      bool
		value       float64
		want        string
	}{
		{ratio, "**0.88**", "Not run", false, 0.5, verdictOK},
		{ratio, "**0.88**", "Not run", false, 1.3, verdictMissed},
		{ratio, "**0.88**", "Not run", false, 1.4, verdictFailed},
		{ratio, "**0.88**", "Not run", true, 1.3, verdictMissed},
		{ratio, "0.2", "Not run", false, 0.4, verdictFailed},
		{ratio, "0.2", "Not run", true, 0.4, verdictOK},
		{ratio, "0.2", "**0.9**", true, 1.3, verdictMissed},
		{ratio, "Not run", "Not run", false, 0.7, verdictMissed},
		{ratio, "[Sizing](budgets.md)", "The same", false, 0.8, verdictFailed},
		{rate, "**0.37**", "Not run", false, 0.3, verdictMissed},
		{rate, "**0.37**", "Not run", false, 0.2, verdictFailed},
		{rate, "1.2", "Not run", false, 0.7, verdictFailed},
		{growth, "0.04", "Not run", false, -0.1, verdictOK},
		{growth, "0.04", "Not run", false, 0.2, verdictOK},
		{growth, "**0.71**", "Not run", false, 1, verdictFailed},
		{size, "860 MiB", "1,353 MiB", true, 1600, verdictOK},
		{size, "860 MiB", "1,353 MiB", true, 1800, verdictFailed},
		{latency, "19 ms", "Not run", false, 200, verdictOK},
		{latency, "19 ms", "Not run", false, 600, verdictFailed},
	} {
		baseline := c.goal.baseline(recordedRow{small: c.small, full: c.full}, c.isFull)
		if got := c.goal.judge(c.value, baseline); got != c.want {
			t.Errorf("%+v: the verdict is %s", c, got)
		}
		if text := c.goal.describeResult(c.value, baseline); strings.Contains(text, "**") != c.goal.isMissedBy(c.value) {
			t.Errorf("%+v: the result is %q, want it bold only if it misses the target", c, text)
		}
	}
}

func TestRunFailsOnlyForRegressionsAndRowsWithoutResult(t *testing.T) {
	g := goal{name: "row", target: 0.5}
	for name, c := range map[string]struct {
		run       func(*bench) error
		wantError bool
	}{
		"missed target": {func(b *bench) error { b.record("row", "", 0.9); return nil }, false},
		"not selected":  {func(b *bench) error { b.skip("row", ""); return nil }, false},
		"regression":    {func(b *bench) error { b.record("row", "", 2); return nil }, true},
		"no rounds":     {func(b *bench) error { b.record("row", ""); return nil }, true},
		"no result":     {func(*bench) error { return nil }, true},
		"error":         {func(*bench) error { return errors.New("no server") }, true},
		"late error":    {func(b *bench) error { b.record("row", "", 0.4); return errors.New("no server") }, true},
	} {
		b := &bench{report: &report{goals: map[string]goal{"row": g}, lines: json.NewEncoder(io.Discard),
			recorded: map[string]recordedRow{"row": {small: "**0.88**"}}}}

		b.runSuite(suite{run: c.run, goals: []goal{g}})
		if err := b.summarize(); (err != nil) != c.wantError {
			t.Errorf("%s: summarize() = %v, want an error: %t", name, err, c.wantError)
		}
	}
}

func TestPerformancePageListsEveryGoal(t *testing.T) {
	goals, rows := goalsByName(), parseRecorded(performancePage)
	if len(rows) != len(goals) {
		t.Errorf("the page has %d rows, want %d", len(rows), len(goals))
	}

	for name, g := range goals {
		row := rows[name]
		if target, _ := parseFigure(row.target); row.description != g.description || target != g.target {
			t.Errorf("the row of %s is %+v, want the description and the target of %+v", name, row, g)
		}

		for _, cell := range []string{row.small, row.full} {
			value, isFigure := parseFigure(cell)
			isExplained := cell == "Not run" || cell == "The same" || strings.HasPrefix(cell, "[Sizing]")
			if isFigure == isExplained {
				t.Errorf("cannot read the result %q of %s", cell, name)
			}
			if isFigure && strings.HasPrefix(cell, "**") != g.isMissedBy(value) {
				t.Errorf("the result %q of %s must be bold exactly if it misses the target", cell, name)
			}
		}
	}
}
