package calendar

import (
	"errors"
	"strings"
	"time"

	cron "github.com/netresearch/go-cron"

	"stadion/core/lazyregexp"
)

// maxExpressionBytes limits the length of a cron expression in bytes. It is enough to list every value of every field.
const maxExpressionBytes = 1024

// searchYears is the number of years that the cron library searches ahead for a matching time. It is enough to reach
// the last year that an expression may name.
const searchYears = 100

// These are the positions of the fields that need special handling.
const (
	hourField    = 1
	monthField   = 3
	weekdayField = 4
	yearField    = 5
)

var (
	parser = cron.MustNewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Year | cron.Extended |
		cron.StrictDays | cron.LenientSteps).WithMaxSearchYears(searchYears)
	monthReplacer = strings.NewReplacer("JAN", "1", "FEB", "2", "MAR", "3", "APR", "4", "MAY", "5", "JUN", "6", "JUL", "7",
		"AUG", "8", "SEP", "9", "OCT", "10", "NOV", "11", "DEC", "12")
	weekdayReplacer = strings.NewReplacer("SUN-SUN", "0", "0-SUN", "0", "-SUN", "-7", "SUN", "0", "MON", "1", "TUE", "2",
		"WED", "3", "THU", "4", "FRI", "5", "SAT", "6")
	// malformedNamePattern matches malformed names of months and weekdays. Without this check, JANJAN would become 11.
	malformedNamePattern = lazyregexp.New(`(?i)[a-z\d][a-z]{2}[a-km-z]|[a-z]{3}\d|\*-`)
	lastWeekdayPattern   = lazyregexp.New(`(\d)L`)
	fieldsPattern        = lazyregexp.New(`^[\d*/#LW-]+([, ][\d*/#LW-]+)*$`)
	yearsPattern         = lazyregexp.New(`^((\*|(19[7-9]|20\d)\d(-(19[7-9]|20\d)\d)?)(/\d+)?(,|$))+$`)
	expressions          cache[*expression]
)

// expression is a cron expression without its zone.
type expression struct {
	normalized string
	schedule   cron.Schedule
	everyHour  bool
}

// Cron is a cron expression that is evaluated in the local time of a zone.
type Cron struct {
	*expression
	zone *time.Location
}

// ParseCron parses an expression with the fields minute, hour, day of month, month, day of week and an optional year.
// As in Metronome, a day must match both day fields if both are restricted.
func ParseCron(expr string, zone *time.Location) (*Cron, error) {
	e, err := expressions.get(expr, parseExpression)
	if err != nil {
		return nil, err
	}
	return &Cron{e, zone}, nil
}

func parseExpression(expr string) (*expression, error) {
	fields := strings.Fields(strings.ToUpper(expr))
	hasAllFields := len(fields) == yearField || len(fields) == yearField+1
	if len(expr) > maxExpressionBytes || !hasAllFields {
		return nil, errors.New("expected the fields minute, hour, day of month, month, day of week and an optional year")
	}

	normalizeFields(fields)
	e := &expression{normalized: strings.Join(fields, " "), everyHour: fields[hourField][0] == '*'}
	if !fieldsPattern.MatchString(e.normalized) || malformedNamePattern.MatchString(expr) {
		return nil, errors.New("fields may contain only numbers, names of months and days, and * , - / # L W")
	}

	if len(fields) == yearField {
		fields = append(fields, "*")
	}
	if !yearsPattern.MatchString(fields[yearField]) {
		return nil, errors.New("the sixth field must be a year from 1970 to 2099")
	}

	fields[yearField] = boundYearSteps(fields[yearField])
	fields[weekdayField] = lastWeekdayPattern.ReplaceAllString(fields[weekdayField], "$1#L")
	var err error
	e.schedule, err = parser.Parse("TZ=UTC " + strings.Join(fields, " "))
	return e, err
}

func normalizeFields(fields []string) {
	fields[monthField] = monthReplacer.Replace(fields[monthField])
	fields[weekdayField] = weekdayReplacer.Replace(fields[weekdayField])

	for n, field := range fields {
		items := strings.Split(field, ",")
		for k, item := range items {
			switch {
			case item == "*/1" || item == "/1":
				items[k] = "*"
			case strings.HasPrefix(item, "/"):
				items[k] = "*" + item
			case item == "7" && n == weekdayField:
				items[k] = "0"
			}
		}
		fields[n] = strings.Join(items, ",")
	}
}

// boundYearSteps limits open-ended steps in the year field, such as */2, to Metronome's range of 1970 to 2099. The
// library would otherwise iterate from year 1 to about year two billion.
func boundYearSteps(field string) string {
	items := strings.Split(field, ",")
	for k, item := range items {
		if from, step, ok := strings.Cut(item, "/"); ok && !strings.Contains(from, "-") {
			items[k] = strings.Replace(from, "*", "1970", 1) + "-2099/" + step
		}
	}
	return strings.Join(items, ",")
}

// String returns the normalized expression.
func (c *Cron) String() string { return c.normalized }

// Next implements Calendar. It divides time into periods in which the zone's UTC offset is constant, and searches these
// periods in order.
func (c *Cron) Next(after time.Time) time.Time {
	for at := after.In(c.zone); ; {
		start, end := at.ZoneBounds()
		// For dates past the end of its zone tables, Go reports the last period of a leap year as ending one day early.
		// Add the missing day.
		if !end.IsZero() && !end.After(at) {
			end = end.Add(24 * time.Hour)
		}

		next := c.nextInPeriod(after, start, offsetAt(at))
		if next.IsZero() || end.IsZero() || next.Before(end) {
			return next
		}
		at = end
		after = end.Add(-time.Nanosecond)
	}
}

// nextInPeriod returns the next scheduled time, assuming that the offset that took effect at start never changes.
func (c *Cron) nextInPeriod(after, start time.Time, offset time.Duration) time.Time {
	if c.everyHour || start.IsZero() {
		return c.nextAtOffset(after, offset)
	}

	previousOffset := offsetAt(start.Add(-time.Second))
	transitionEnd := start.Add((offset - previousOffset).Abs())
	if !after.Before(transitionEnd) {
		return c.nextAtOffset(after, offset)
	}

	// If the clock has gone back, the repeated times have already had their turn.
	if offset < previousOffset {
		return c.nextAtOffset(transitionEnd.Add(-time.Nanosecond), offset)
	}

	// If it has gone forward, a skipped time is scheduled at the previous offset.
	next := c.nextAtOffset(after, offset)
	skipped := c.nextAtOffset(after, previousOffset)
	isInGap := !skipped.IsZero() && skipped.Before(transitionEnd)
	if isInGap && (next.IsZero() || skipped.Before(next)) {
		return skipped
	}
	return next
}

func (c *Cron) nextAtOffset(after time.Time, offset time.Duration) time.Time {
	wall := c.schedule.Next(after.UTC().Add(offset).Truncate(time.Minute).Add(time.Minute - time.Second))
	if wall.IsZero() {
		return wall
	}
	return wall.Add(-offset)
}
