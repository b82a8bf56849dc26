package ui

import (
	"cmp"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

const (
	maxListedJobs   = 50 // below a list of apps
	maxTroubledJobs = 3  // in the card of problems
)

// attention is the card of problems above a list of apps.
type attention struct {
	Tone          core.Tone
	Title, Impact string // Impact is empty if no users are harmed
	Entries       []attentionEntry
	More          []button // links to the problems that have no entry
}

// attentionEntry is an app or a job with its most urgent problem.
type attentionEntry struct {
	ID, URL      string
	Icon, Kind   string // the name of the icon, and its label
	Status, Tone string
	Cause        string
	Buttons      []button // at most one
}

// addJobsAndProblems adds the first jobs that match the search to a list of apps, and without a search the card of problems. The plain
// list of the root group gets no jobs, because all jobs have their own page.
func (p *page) addJobsAndProblems(l *listPage) error {
	var jobs types.JobList
	if err := p.get("/v2/jobs", &jobs, "q", l.Search, "within", string(l.Group), "limit", strconv.Itoa(maxListedJobs)); err != nil {
		return err
	}

	if l.Group != core.Root || l.Search != "" {
		l.Jobs = jobs
	}
	if troubled := jobs.WithProblems(); l.Search == "" && len(l.Attention)+len(troubled) > 0 {
		l.Problems = p.newAttention(l, troubled, max(len(troubled), jobs.Failed))
	}
	return nil
}

// newAttention returns the card for the apps of a list, and for the first of jobCount jobs with problems.
func (p *page) newAttention(l *listPage, jobs []types.JobSummary, jobCount int) *attention {
	card := &attention{Tone: core.ToneHeld}
	var subjects []string
	if l.WithProblems > 0 {
		subjects = append(subjects, format.Count(l.WithProblems, "app"))
	}
	if jobCount > 0 {
		subjects = append(subjects, format.Count(jobCount, "job"))
	}
	card.Title = strings.Join(subjects, " and ") + " " + format.Conjugate(l.WithProblems+jobCount, "need") + " attention"

	harmful := 0
	for _, n := range l.Harmful {
		harmful += n
	}
	if harmful > 0 {
		card.Tone, card.Impact = core.ToneBroken, "Users of "+format.Count(harmful, "app")+" may be affected."
	}

	for _, row := range l.Attention {
		card.Entries = append(card.Entries, p.newAppEntry(row))
	}
	if l.WithProblems > len(l.Attention) {
		card.More = append(card.More, button{Label: "Show all apps with problems", URL: "?q=is:problem&sort=status"})
	}

	for _, job := range jobs[:min(len(jobs), maxTroubledJobs)] {
		card.Entries = append(card.Entries, newJobEntry(job))
	}
	if jobCount > maxTroubledJobs {
		card.More = append(card.More, button{Label: "Show all jobs with problems", URL: "/ui/jobs?within=" + string(l.Group)})
	}
	return card
}

func (p *page) newAppEntry(row types.Row) attentionEntry {
	e := attentionEntry{
		ID: string(row.ID), URL: "/ui/apps" + string(row.ID), Icon: string(row.Workload), Kind: workloadLabels[row.Workload],
		Status: string(row.Status), Tone: string(cmp.Or(row.Tone(), "off")), Cause: row.Sentence,
	}
	if row.WasRolledBack && !row.Status.NeedsAttention() {
		e.Status, e.Tone = string(types.OutcomeRolledBack), string(core.ToneHeld)
	}

	// An urgent problem displaces the advice for a canary, but the canary still waits.
	if advice := cmp.Or(row.Advice, row.Promote); advice != nil {
		if b, mutates := p.adviceButton(*advice); !mutates || p.May("update", row.ID) {
			e.Buttons = []button{b}
		}
	}
	return e
}

func newJobEntry(job types.JobSummary) attentionEntry {
	e := attentionEntry{
		ID: job.ID, URL: escapePath("/ui/jobs/" + string(job.Key())), Icon: "job", Kind: "Job",
		Status: "Waiting", Tone: string(core.ToneHeld), Cause: job.Problems[0].Message,
	}

	switch job.Problems[0].Kind {
	case types.ProblemJobFailed:
		e.Status, e.Tone = "Failed", string(core.ToneBroken)
		e.Cause = cmp.Or(format.Sentence(format.Truncate(job.LastMessage, maxRemarkLength)), e.Cause)
	case types.ProblemJobMissed:
		e.Status = "Missed"
	}
	return e
}
