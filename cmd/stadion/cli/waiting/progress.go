package waiting

import (
	"cmp"
	"slices"
	"strings"
	"unicode"

	"stadion/core"
)

// Progress describes the current state of an operation that a command is waiting for, or of one of its apps.
type Progress struct {
	Subject core.PathID // the app or pod that Text is about; may be empty
	Text    string
	// State identifies the progress in a log, which gets one line for each state of a subject. It defaults to Text.
	State    string
	Bar      string       // the instances as cells, for terminals; may be empty
	Reason   string       // the server's explanation of the wait
	Fix      *core.Advice // suggested command that solves the problem; may be empty
	Deadline string       // a sentence about the server's deadline; may be empty
	Outlook  string       // further advice, which only the error of a timeout includes
	// Blocker is an app or pod that holds up a drain and needs attention. It may be empty.
	Blocker core.PathID
	// IsSettling is set if all instances are ready and the command is only waiting for the --steady period.
	IsSettling bool

	Rows []*Progress // the progress of each app and pod, which is displayed instead of this summary
}

// DisplayedRows returns Rows, or p itself if it has none.
func (p *Progress) DisplayedRows() []*Progress {
	if len(p.Rows) == 0 {
		return []*Progress{p}
	}
	return p.Rows
}

// String returns the subject, the text and the reason.
func (p *Progress) String() string { return strings.TrimSuffix(p.headline()+". "+p.Reason, ". ") }

// headline returns the text with its subject.
func (p *Progress) headline() string {
	if p.Subject == "" {
		return p.Text
	}
	return string(p.Subject) + ": " + p.Text
}

// withDeadline appends the deadline to a text, and joins all words with single spaces.
func (p *Progress) withDeadline(text string) string {
	return strings.Join(strings.Fields(text+" "+p.Deadline), " ")
}

// urgentFirst orders progress with an explanation first, and progress with only ready instances last.
func urgentFirst(a, b *Progress) int {
	rank := func(p *Progress) int {
		switch {
		case p.Reason != "":
			return 0
		case p.IsSettling:
			return 2
		}
		return 1
	}
	return rank(a) - rank(b)
}

// ProgressLog decides which progress is worth a new line in a log. It holds the printed reasons, without their digits.
type ProgressLog map[progressKey][]string

type progressKey struct {
	subject core.PathID
	state   string
}

// add records a progress, and reports whether it says anything new. Clocks and counters in a reason change all the time, so
// a reason is new only if it has new words.
func (l ProgressLog) add(p *Progress) (isNew bool) {
	key := progressKey{p.Subject, cmp.Or(p.State, p.Text)}
	reason := strings.Join(strings.FieldsFunc(p.Reason, unicode.IsDigit), "")
	if slices.ContainsFunc(l[key], func(printed string) bool { return strings.HasPrefix(printed, reason) }) {
		return false
	}

	l[key] = append(l[key], reason)
	return true
}
