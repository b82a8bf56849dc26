package logs

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"stadion/core"
)

// A time of day such as 14:05 names no date, and normally means its latest occurrence in the past. As the end of a period, it can also
// lie in the future by these amounts.
const (
	// nearFuture always applies. At 14:00, "until 14:05" means today, but "until 22:00" means yesterday.
	nearFuture = time.Hour
	// farFuture applies if the period would otherwise end before its start. At 14:00, "from 13:00 until 22:00" means today. An end
	// that is even further ahead is rejected, because the user has probably swapped the start and the end.
	farFuture = 12 * time.Hour
)

// ErrInvertedPeriod is returned by ParseEnd for a period that ends before its start.
var ErrInvertedPeriod = errors.New("must name a later time than the start")

var (
	agePattern = regexp.MustCompile(`^(\d{1,5}) ?(s|secs?|seconds?|m|mins?|minutes?|h|hrs?|hours?|d|days?|w|weeks?)( ago)?$`)
	ageUnits   = map[byte]time.Duration{'s': time.Second, 'm': time.Minute, 'h': time.Hour, 'd': 24 * time.Hour, 'w': 7 * 24 * time.Hour}
	// dayPattern matches a lowercase value that names a day without a time. It also matches "now".
	dayPattern = regexp.MustCompile(`^(\d{4}-\d\d-\d\d|[a-z]+)$`)
	// clockSuffix matches a value that ends with a time such as 22:00 or 22:00:30. The submatch is not empty if it has seconds.
	clockSuffix = regexp.MustCompile(`(?:^|[ T])\d\d?:\d\d(:\d\d)?(?:Z|[+-]\d\d:\d\d| UTC)?$`)
)

// ParseTime parses the start of a period. It accepts these forms, and returns zero for an empty value:
//
//	now
//	10m, 2 days ago                    an age
//	2026-01-31, 2026-01-31T12:00:00Z   a date, with an optional time and zone
//	31 Jan 12:00:00 UTC                the form in which notes print a time
//	22:00, tuesday, yesterday 22:00    the latest such time in the past
//
// A time without a zone is in the given location.
func ParseTime(value string, now core.Timestamp, location *time.Location) (core.Timestamp, error) {
	return parseTime(value, now, location, 0)
}

// ParseEnd parses the end of a period, in the forms that ParseTime accepts. The start may be zero. The end is inclusive, so 22:00
// returns 22:00:59.999, and a day returns its last moment. ParseEnd returns ErrInvertedPeriod if the end is before the start.
func ParseEnd(value string, start, now core.Timestamp, location *time.Location) (core.Timestamp, error) {
	var remainder time.Duration // of the minute or second that the value names
	if m := clockSuffix.FindStringSubmatch(strings.TrimSpace(value)); m != nil {
		remainder = time.Minute - time.Millisecond
		if m[1] != "" {
			remainder = time.Second - time.Millisecond
		}
	}

	word := strings.ToLower(strings.TrimSpace(value))
	isDay := word != "now" && dayPattern.MatchString(word)

	for _, ahead := range []time.Duration{nearFuture, farFuture} {
		end, err := parseTime(value, now, location, ahead)
		if err != nil || end == 0 {
			return 0, err
		}

		// A day can have 23 or 25 hours.
		if isDay {
			end = core.NewTimestamp(end.Time().In(location).AddDate(0, 0, 1).Add(-time.Millisecond))
		}
		if end = end.Add(remainder); end >= start {
			return end, nil
		}
	}
	return 0, ErrInvertedPeriod
}

// parseTime implements ParseTime. A value without a date can resolve to a time that is up to ahead after now.
func parseTime(value string, now core.Timestamp, location *time.Location, ahead time.Duration) (core.Timestamp, error) {
	value = strings.Join(strings.Fields(value), " ")
	lower := strings.ToLower(value)
	switch lower {
	case "":
		return 0, nil
	case "now":
		return now, nil
	}

	age, _ := time.ParseDuration(value) // The age is zero if the value has another form.
	if m := agePattern.FindStringSubmatch(lower); m != nil {
		count, _ := strconv.Atoi(m[1])
		unit := ageUnits[m[2][0]]
		maxCount := int(now.Time().Sub(time.Unix(0, 0)) / unit) // A higher count could overflow the duration.
		age = time.Duration(min(count, maxCount)) * unit
	}
	if age > 0 {
		return now.Add(-age), nil
	}

	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, strings.Replace(value, " ", "T", 1), location); err == nil {
			return core.NewTimestamp(t), nil
		}
	}

	// The value has no year. A date in the future means the previous year.
	for _, year := range []int{now.Time().Year(), now.Time().Year() - 1} {
		t, err := time.Parse("2006 2 Jan 15:04:05 UTC", strconv.Itoa(year)+" "+value)
		if err == nil && !t.After(now.Time().Add(ahead)) {
			return core.NewTimestamp(t), nil
		}
	}

	if t, ok := parseRecentTime(lower, now.Time().In(location), ahead); ok {
		return core.NewTimestamp(t), nil
	}
	return 0, fmt.Errorf("must be a duration such as 10m or 2d, a day such as Tuesday, "+
		"or a time such as 22:00 or 2026-01-31T12:00:00Z, not %q", value)
}

// parseRecentTime parses a day such as "yesterday" or "tuesday", a time of day such as "22:00", or both. It returns the latest
// such time that is at most ahead after now. A day without a time means its start.
func parseRecentTime(value string, now time.Time, ahead time.Duration) (time.Time, bool) {
	day, clock, hasBoth := strings.Cut(value, " ")
	switch {
	case hasBoth:
	case strings.Contains(value, ":"):
		day, clock = "", value
	default:
		clock = "00:00"
	}

	if strings.Count(clock, ":") == 1 {
		clock += ":00"
	}
	at, err := time.Parse(time.TimeOnly, clock)
	if err != nil {
		return time.Time{}, false
	}

	// Try the days from tomorrow backward. Seven days ago is needed for "tuesday 22:00" on a Tuesday morning.
	for daysAgo := -1; daysAgo <= 7; daysAgo++ {
		t := time.Date(now.Year(), now.Month(), now.Day()-daysAgo, at.Hour(), at.Minute(), at.Second(), at.Nanosecond(), now.Location())
		weekday := strings.ToLower(t.Weekday().String())

		// The end of a period may be any time today if the user says so.
		if ahead > 0 && day == "today" && daysAgo == 0 {
			return t, true
		}

		isWeekday := day == weekday || day == weekday[:3]
		isRelativeDay := (day == "today" && daysAgo == 0) || (day == "yesterday" && daysAgo == 1)
		if (day == "" || isWeekday || isRelativeDay) && !t.After(now.Add(ahead)) {
			return t, true
		}
	}
	return time.Time{}, false
}
