package calendar

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"stadion/core/lazyregexp"
)

// These patterns match the formats of Joda's ISODateTimeFormat.dateTimeParser, which Chronos uses for the start of a
// schedule.
var (
	calendarDate = lazyregexp.New(`^(\d{1,4})(?:-(\d\d?)(?:-(\d\d?))?)?$`)
	ordinalDate  = lazyregexp.New(`^(\d{4})-(\d{3})$`)
	weekDate     = lazyregexp.New(`^(\d{4})-W(\d\d?)(?:-([1-7]))?$`)
	timeOfDay    = lazyregexp.New(`^([01]?\d|2[0-3])(?::([0-5]?\d)(?::([0-5]?\d))?)?(?:[.,](\d+))?$`)
	// timeOffset matches a trailing UTC offset. If the start has no time of day, an offset is allowed only after a
	// fullDate. After a partial date, a negative offset could be mistaken for the month or day.
	timeOffset = lazyregexp.New(`(?:Z|([+-])([01]\d|2[0-3])(?::?([0-5]\d))?(?::00)?)$`)
	fullDate   = lazyregexp.New(`^\d+-\d+-\d+`)
)

// parseStart parses the start of a repeating interval. The start consists of a date, a time of day with the prefix "T",
// or both, and may end with a UTC offset. The default date is 1970-01-01, the default time is midnight, and the default
// offset is UTC.
func parseStart(s string) (time.Time, error) {
	date, clock, hasClock := strings.Cut(strings.ToUpper(s), "T")
	if day := fullDate.FindString(date); !hasClock && day != "" {
		date, clock = day, date[len(day):]
	}

	zone := time.UTC
	if m := timeOffset.FindStringSubmatch(clock); m != nil {
		zone = time.FixedZone("", offsetSeconds(m[1], m[2], m[3]))
		clock = strings.TrimSuffix(clock, m[0])
	}

	day, isDate := parseDate(date, zone)
	elapsed, isClock := parseTimeOfDay(clock)
	lacksSeparator := !hasClock && clock != ""
	isWellFormed := date+clock != "" && !lacksSeparator
	if !isDate || !isClock || !isWellFormed {
		return time.Time{}, fmt.Errorf("%q is not a valid start; use a form like 2030-01-05T07:00:00Z", s)
	}
	return day.Add(elapsed).Truncate(time.Millisecond), nil
}

// parseDate parses an ISO 8601 calendar date, ordinal date or week date, and returns the start of that day.
func parseDate(s string, zone *time.Location) (_ time.Time, ok bool) {
	if s == "" {
		return time.Date(1970, time.January, 1, 0, 0, 0, 0, zone), true
	}
	if m := calendarDate.FindStringSubmatch(s); m != nil {
		month, day := time.Month(atoiOr(m[2], 1)), atoiOr(m[3], 1)
		t := time.Date(atoiOr(m[1], 0), month, day, 0, 0, 0, 0, zone)
		return t, t.Month() == month && t.Day() == day
	}
	if m := ordinalDate.FindStringSubmatch(s); m != nil {
		t := time.Date(atoiOr(m[1], 0), time.January, atoiOr(m[2], 0), 0, 0, 0, 0, zone)
		return t, t.YearDay() == atoiOr(m[2], 0)
	}
	if m := weekDate.FindStringSubmatch(s); m != nil {
		inFirstWeek := time.Date(atoiOr(m[1], 0), time.January, 4, 0, 0, 0, 0, zone)
		sinceMonday := (int(inFirstWeek.Weekday()) + 6) % 7
		t := inFirstWeek.AddDate(0, 0, 7*(atoiOr(m[2], 0)-1)+atoiOr(m[3], 1)-1-sinceMonday)
		_, week := t.ISOWeek()
		return t, week == atoiOr(m[2], 0)
	}
	return time.Time{}, false
}

// parseTimeOfDay returns the time since midnight. A decimal fraction applies to the last field, so 05.5 means 05:30.
func parseTimeOfDay(s string) (elapsed time.Duration, ok bool) {
	m := timeOfDay.FindStringSubmatch(s)
	if m == nil {
		return 0, s == ""
	}

	var lastUnit time.Duration
	for n, unit := range []time.Duration{time.Hour, time.Minute, time.Second} {
		if m[n+1] != "" {
			elapsed += time.Duration(atoiOr(m[n+1], 0)) * unit
			lastUnit = unit
		}
	}

	fraction, _ := strconv.ParseFloat("0."+m[4], 64) // the pattern admits only digits
	return elapsed + time.Duration(fraction*float64(lastUnit)).Round(time.Microsecond), true
}
