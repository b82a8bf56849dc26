package main

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"

	"stadion/core"
)

const (
	// estateFactor is the ratio of the two sizes in which the operations run.
	estateFactor = 10
	// minGrowthSeconds is the CPU time in the larger estate above which a row's growth counts. Cheaper rows are mostly noise.
	minGrowthSeconds = 0.15
)

// The labels of the rows that a target refers to.
const (
	labelPolledList = "polled list"
	labelWaiting    = "waiting"
	labelGroup      = "group of 200"
	labelValidation = "validation"
	labelUnchanged  = "unchanged release"
	labelWithJobs   = "release with jobs"
	labelOnlyApps   = "release without jobs"
)

// measureOperations runs the table in operations.txt in two estates, prints each row, and checks the targets.
func (b *bench) measureOperations() error {
	c, err := b.runTable(func(s *section) bool { return !s.has(optionEngines) })
	if err != nil {
		return err
	}

	b.recordGrowths("operations-growth", c)
	b.recordOperations(c)
	return nil
}

// measureKubernetesOperations is like measureOperations for estates that run on Kubernetes.
func (b *bench) measureKubernetesOperations() error {
	c, err := b.runTable(func(s *section) bool { return s.has(optionKubernetes) || s.has(optionEngines) })
	if err != nil {
		return err
	}

	b.recordGrowths("kubernetes-operations-growth", c)
	return nil
}

// runTable runs the selected sections in both estates, and prints each row.
func (b *bench) runTable(isSelected func(*section) bool) (timesheets, error) {
	c := timesheets{small: newTimesheet(), large: newTimesheet()}
	sections, err := parseTable(operationsTable)
	if err != nil {
		return c, err
	}
	sections = slices.DeleteFunc(sections, func(s *section) bool { return !isSelected(s) })

	// The first section sets the variables of the others.
	if names := strings.Fields(os.Getenv("BENCH_SECTIONS")); len(names) > 0 {
		names = append(names, sections[0].name)
		sections = slices.DeleteFunc(sections, func(s *section) bool { return !slices.Contains(names, s.name) })
	}

	if err := b.runSections(sections, b.officeApps/estateFactor, c.small, func() {}); err != nil {
		return c, err
	}

	fmt.Printf("CPU ms of the server and the command among %d and %d apps; the other columns describe the larger estate.\n",
		b.officeApps/estateFactor, b.officeApps)
	fmt.Println("   small    large   server growth requests  wall ms write ms")
	printed := 0
	printNewRows := func() {
		c.print(c.large.order[printed:])
		printed = len(c.large.order)
	}
	if err := b.runSections(sections, b.officeApps, c.large, printNewRows); err != nil {
		return c, err
	}

	if failures := c.small.failures + c.large.failures; failures > 0 {
		return c, fmt.Errorf("%d operations have failed", failures)
	}
	return c, nil
}

// runSections runs the sections among the given number of apps, first with simulated tasks and then with real ones.
func (b *bench) runSections(sections []*section, apps int, sheet *timesheet, afterSection func()) error {
	for _, isReal := range []bool{false, true} {
		selected := slices.DeleteFunc(slices.Clone(sections), func(s *section) bool { return s.has(optionReal) != isReal })
		if len(selected) == 0 {
			continue
		}

		o, err := newOffice(apps, isReal)
		if err != nil {
			return fmt.Errorf("create an estate of %d apps: %w", apps, err)
		}
		for _, s := range selected {
			o.runSection(s, b.rounds, sheet)
			afterSection()
		}
		o.close()
	}
	return nil
}

// timesheets holds the samples of both estates.
type timesheets struct{ small, large *timesheet }

func (c timesheets) growth(v variant) float64 {
	return math.Log(c.large.typical(v).cpu()/c.small.typical(v).cpu()) / math.Log(estateFactor)
}

func (c timesheets) print(variants []variant) {
	for _, v := range variants {
		small, large := c.small.typical(v), c.large.typical(v)
		fmt.Printf("%8.1f %8.1f %8.1f %6.2f %8d %8d %8d  %s %s\n", 1000*small.cpu(), 1000*large.cpu(), 1000*large.server.Seconds(),
			c.growth(v), large.requests, large.elapsed.Milliseconds(), large.slowestWrite.Milliseconds(), v.kind, v)
	}
}

// sibling returns the sample of the row with a label, as the user of v has run it in the larger estate.
func (c timesheets) sibling(v variant, label string) sample {
	n := slices.IndexFunc(c.large.order, func(other variant) bool { return other.label == label && other.entrance == v.entrance })
	if n < 0 {
		return sample{}
	}
	return c.large.typical(c.large.order[n])
}

// recordWorst records the row with the highest value. The function rate returns a row's value, and whether the target applies to the row.
func (b *bench) recordWorst(name string, c timesheets, rate func(v variant, s sample) (float64, bool)) {
	worst, details := math.Inf(-1), ""
	for _, v := range c.large.order {
		if value, applies := rate(v, c.large.typical(v)); applies && value > worst {
			worst, details = value, fmt.Sprintf("%d apps; the worst row is %s", b.officeApps, v)
		}
	}

	// Only a run of the whole table at its usual size has rows for every target.
	isPartial := os.Getenv("BENCH_SECTIONS") != "" || os.Getenv("BENCH_APPS") != ""
	switch {
	case details != "":
		b.record(name, details, worst)
	case isPartial:
		b.skip(name, "it applies to none of the rows that ran")
	default:
		b.recordError(name, errors.New("it applies to no row of operations.txt"))
	}
}

// recordGrowths records the worst growth of all rows, and under the name with the suffix "-one" that of the rows about one app.
func (b *bench) recordGrowths(name string, c timesheets) {
	b.recordWorst(name, c, func(v variant, s sample) (float64, bool) { return c.growth(v), s.cpu() > minGrowthSeconds })
	b.recordWorst(name+"-one", c, func(v variant, s sample) (float64, bool) {
		return c.growth(v), v.kind == kindOne && s.cpu() > minGrowthSeconds
	})
}

// recordOperations records the worst row for each target other than the growths.
func (b *bench) recordOperations(c timesheets) {
	b.recordWorst("operations-write-delay", c, func(_ variant, s sample) (float64, bool) {
		baseline := c.sibling(variant{entrance: adminEntrance}, labelOnlyApps).slowestWrite
		return s.slowestWrite.Seconds() / baseline.Seconds(), baseline > 0
	})
	b.recordWorst("list-old-version", c, func(v variant, s sample) (float64, bool) {
		newest := c.large.typical(variant{v.row, v.entrance, core.CompatNewest})
		return s.cpu() / newest.cpu(), v.label == labelPolledList && v.version != core.CompatNewest
	})
	b.recordWorst("waiting-requests", c, func(v variant, s sample) (float64, bool) {
		return float64(s.requests) / s.elapsed.Seconds(), v.label == labelWaiting
	})
	b.recordWorst("group-requests", c, func(v variant, s sample) (float64, bool) {
		return float64(s.requests), v.label == labelGroup
	})
	b.recordWorst("unchanged-release-requests", c, func(v variant, s sample) (float64, bool) {
		return float64(s.requests), v.label == labelUnchanged
	})
	b.recordWorst("unchanged-release-cpu", c, func(v variant, s sample) (float64, bool) {
		return s.cpu() / c.sibling(v, labelValidation).cpu(), v.label == labelUnchanged
	})
	b.recordWorst("release-jobs-cpu", c, func(v variant, s sample) (float64, bool) {
		return s.server.Seconds() / c.sibling(v, labelOnlyApps).server.Seconds(), v.label == labelWithJobs
	})
}
