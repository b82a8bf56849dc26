package calendar

import (
	"fmt"
	"strings"
	"time"
)

// Differences returns a sentence for each reason why Metronome or Chronos may compute other times for the calendar.
func Differences(c Calendar, now time.Time) (sentences []string) {
	const shortestMonthDays = 28
	switch c := c.(type) {
	case *Interval:
		if c.period.Months > 0 && c.wall.Day() > shortestMonthDays {
			sentences = append(sentences, fmt.Sprintf("After a shorter month, Stadion returns to day %d, "+
				"whereas Chronos stays on the earlier day.", c.wall.Day()))
		}
	case *Cron:
		for n, field := range strings.Fields(c.normalized) {
			for item := range strings.SplitSeq(field, ",") {
				if difference := describeItem(n, item); difference != "" {
					sentences = append(sentences, difference)
				}
			}
		}
		if c.meetsClockChange(now) {
			sentences = append(sentences, "When daylight saving time starts or ends, Stadion runs the job once, "+
				"whereas Metronome skips or repeats the run.")
		}
	}
	return sentences
}

// describeItem describes how Metronome misreads one item of a cron field. It returns "" if both programs agree.
func describeItem(field int, item string) string {
	values, step, hasStep := strings.Cut(item, "/")
	from, to, isRange := strings.Cut(values, "-")
	first := atoiOr(from, 0)
	if isRange && first > atoiOr(to, first) {
		return fmt.Sprintf("Stadion uses the whole range %s, whereas Metronome does not wrap around.", values)
	}
	if !hasStep {
		return ""
	}

	switch {
	case field >= weekdayField:
		return fmt.Sprintf("Metronome may count the step %s from another value.", item)
	case !isRange && first >= atoiOr(step, 0):
		return fmt.Sprintf("Stadion starts the step %s at %d, whereas Metronome may also use lower values.", item, first)
	}
	return ""
}

// meetsClockChange reports whether a scheduled time is skipped or repeated by a clock change within the next year.
func (c *Cron) meetsClockChange(now time.Time) bool {
	for at := now.In(c.zone); !c.everyHour; {
		_, end := at.ZoneBounds()
		if !end.After(at) || end.After(now.AddDate(1, 0, 0)) {
			break
		}

		next := c.nextAtOffset(end.Add(-time.Second), min(offsetAt(at), offsetAt(end)))
		if !next.IsZero() && next.Sub(end) < (offsetAt(at)-offsetAt(end)).Abs() {
			return true
		}
		at = end
	}
	return false
}
