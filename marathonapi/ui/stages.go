package ui

import (
	"cmp"
	"html/template"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

// stage is the progress bar of one step of a release.
type stage struct {
	types.ReleaseStep // with the name that users see
	IsCurrent         bool

	active int    // the instances that are in this step now
	class  string // the CSS class of their cells
	isOld  bool   // Done counts the old instances that remain
}

// Cells draws the instances that have completed the step, followed by those that are in it.
func (s stage) Cells() template.HTML {
	if s.isOld {
		return drawBar("cells", maxCellsInList, segment{s.Done, "old", "available"}, segment{count: s.Total - s.Done})
	}

	active := min(s.active, s.Total-s.Done)
	return drawBar("cells", maxCellsInList, segment{s.Done, "ok", "done"}, segment{active, s.class, activeNames[s.class]},
		segment{count: s.Total - s.Done - active})
}

var activeNames = map[string]string{"move": "in progress", "wait": "waiting", "bad": "failed"}

// newStages returns the steps of an app's unfinished release. The tone is that of the release.
func newStages(a *appPage, steps []types.ReleaseStep, tone core.Tone) (stages []stage) {
	previous := 0
	for _, step := range steps {
		s := stage{ReleaseStep: step, class: string(core.ToneProgress)}
		s.Name = nameStep(a, step.Name)
		switch step.Name {
		case types.StepStart:
			s.active = max(0, a.newTally().Starting-countUnready(steps))
		case types.StepPassChecks, types.StepStayHealthy:
			s.active = max(0, previous-step.Done)
		}
		stages, previous = append(stages, s), step.Done
	}

	// The release waits for the first step that has instances in it, or else for the first unfinished step.
	current := slices.IndexFunc(stages, func(s stage) bool { return s.active > 0 })
	if current < 0 {
		current = slices.IndexFunc(stages, func(s stage) bool { return s.Done < s.Total })
	}
	if current >= 0 {
		s := &stages[current]
		s.IsCurrent = true
		if tone != core.ToneProgress {
			s.active, s.class = max(s.active, 1), string(tone)
		}
	}

	// An instance with a persistent volume must stop before its successor can start.
	if last := len(steps) - 1; a.Resident && last > 0 && steps[last].Name == types.StepStopOld {
		stages = slices.Concat(stages[last:], stages[:last])
	}
	return stages
}

// countUnready returns the number of new instances that run, but have not passed their checks.
func countUnready(steps []types.ReleaseStep) (count int) {
	for _, step := range steps {
		switch step.Name {
		case types.StepStart:
			count += step.Done
		case types.StepPassChecks:
			count -= step.Done
		}
	}
	return count
}

// newTally counts the instances of the current version.
func (a *appPage) newTally() core.Tally {
	if len(a.Versions) == 0 {
		return a.Tally
	}
	return a.Versions[len(a.Versions)-1].Tally
}

func nameStep(a *appPage, name string) string {
	switch {
	case name == types.StepStopOld && len(a.Versions) == 2:
		return "Stop " + versionNumber(a.Versions[0].Version)
	case name == types.StepStayHealthy && a.Release != nil:
		if seconds := cmp.Or(a.Release.Policy, a.Release.HaltPolicy).HealthySeconds; seconds > 0 {
			return "Stay healthy " + format.Duration(time.Duration(seconds)*time.Second)
		}
	}
	return capitalize(name)
}
