package calendar

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"stadion/core/lazyregexp"
)

const (
	day       = 24 * time.Hour
	month     = 2629746 * time.Second // the average length
	maxPeriod = 2400 * month
	lastYear  = 9999 // the last year that the API can represent
)

// Period is an ISO 8601 duration. The length of Months and Days depends on the date, whereas Elapsed is a fixed amount
// of time.
type Period struct {
	Months, Days int
	Elapsed      time.Duration
}

var periodPattern = lazyregexp.New(
	`^P(?:(\d+)Y)?(?:(\d+)M)?(?:(\d+)W)?(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d+)?)S)?)?$`)

// ParsePeriod parses a duration such as P1DT12H. "P" alone is a duration of zero. It returns an error if the duration
// exceeds 10,000 years, or if its hours, minutes and seconds exceed 200 years.
func ParsePeriod(s string) (Period, error) {
	m := periodPattern.FindStringSubmatch(strings.ReplaceAll(strings.ToUpper(s), ",", "."))
	if m == nil {
		return Period{}, fmt.Errorf("%q is not a valid duration; use a form like PT30M or P1D", s)
	}

	var fields [7]float64
	for k := range fields {
		fields[k], _ = strconv.ParseFloat(m[k+1], 64) // an absent field yields 0 and an overflow yields +Inf
	}

	months := 12*fields[0] + fields[1]
	days := 7*fields[2] + fields[3]
	seconds := 3600*fields[4] + 60*fields[5] + fields[6]
	if months*month.Seconds()+days*day.Seconds() > 12*(lastYear+1)*month.Seconds() || seconds > maxPeriod.Seconds() {
		return Period{}, fmt.Errorf("%q is too long; use a period of at most 200 years", s)
	}
	return Period{int(months), int(days), time.Duration(seconds * float64(time.Second)).Round(time.Millisecond)}, nil
}

// Duration returns the length of the period, assuming days and months of average length. It is capped at 200 years.
func (p Period) Duration() time.Duration {
	if float64(p.Months)*month.Seconds()+float64(p.Days)*day.Seconds()+p.Elapsed.Seconds() > maxPeriod.Seconds() {
		return maxPeriod
	}
	return time.Duration(p.Months)*month + time.Duration(p.Days)*day + p.Elapsed
}

// Forever is the Count of an interval that repeats without end.
const Forever = -1

// StartLayout is the format in which Chronos writes the start of an interval.
const StartLayout = "2006-01-02T15:04:05.000Z07:00"

// Interval is an ISO 8601 repeating interval, written R<count>/<start>/<period>.
type Interval struct {
	Count int
	// IsBounded makes Next return only the first Count times, as in Chronos 2. Otherwise, Count limits the number of
	// runs, as in Chronos 3, and the caller must enforce it.
	IsBounded bool
	Start     time.Time // in the zone of the interval
	wall      time.Time // the date and time of the start as written, stored as UTC
	period    Period
}

var intervalPattern = lazyregexp.New(`^R(\d{0,18})/([^/]*)/([^/]*)$`)

// ParseInterval parses a repeating interval. If zone is not nil, the start is read as a local time in that zone and its
// own offset is ignored. An empty start means now.
func ParseInterval(s string, zone *time.Location, now time.Time) (*Interval, error) {
	m := intervalPattern.FindStringSubmatch(s)
	if m == nil {
		return nil, errors.New("expected R<count>/<start>/<period>, for example R/2030-01-05T07:00:00Z/PT1H")
	}

	i := &Interval{Count: Forever, Start: now.UTC()}
	if n, err := strconv.Atoi(m[1]); err == nil {
		i.Count = n
	}

	var err error
	if i.period, err = ParsePeriod(m[3]); err != nil {
		return nil, err
	}
	if d := i.period.Duration(); d < time.Second && strings.ContainsAny(m[3], "123456789") {
		return nil, errors.New("the period must be at least a second")
	}

	if m[2] != "" {
		if i.Start, err = parseStart(m[2]); err != nil {
			return nil, err
		}
	} else if zone != nil {
		i.Start = now.In(zone)
	}
	i.wall = i.Start.UTC().Add(offsetAt(i.Start))
	if m[2] != "" && zone != nil {
		i.Start = fromWallClock(i.wall, zone)
	}

	if year := i.Start.UTC().Year(); year < 0 || year > lastYear {
		return nil, fmt.Errorf("the start must be in the years 0 to %d (UTC)", lastYear)
	}
	return i, nil
}

// fromWallClock interprets the date and time of wall as a local time in the zone. If that local time occurs twice, the
// result is the first occurrence. If a clock change skips it, the result is postponed by the length of the gap.
func fromWallClock(wall time.Time, zone *time.Location) time.Time {
	before, after := offsetAt(wall.Add(-day).In(zone)), offsetAt(wall.Add(day).In(zone))
	atOldOffset, atNewOffset := wall.Add(-before).In(zone), wall.Add(-after).In(zone)
	if offsetAt(atOldOffset) != before && offsetAt(atNewOffset) == after {
		return atNewOffset
	}
	return atOldOffset
}

// Occurrence returns the k-th scheduled time, counted from 0. A negative k extends the interval into the past.
// The time is computed from the start instead of from the previous scheduled
// time. A monthly schedule that starts on 31 January therefore runs on 28 February and then on 31 March.
func (i *Interval) Occurrence(k int) time.Time {
	t, p := i.Start, i.period
	if k != 0 && p.Months+p.Days > 0 {
		wall := i.wall.AddDate(0, k*p.Months, 0)
		if wall.Day() != i.wall.Day() { // the month is too short for this day, so use its last day
			wall = wall.AddDate(0, 0, -wall.Day())
		}
		t = fromWallClock(wall.AddDate(0, 0, k*p.Days), t.Location())
	}
	return time.UnixMilli(t.UnixMilli() + int64(k)*p.Elapsed.Milliseconds()).In(t.Location())
}

// CountUntil returns the number of scheduled times up to and including t, regardless of Count.
func (i *Interval) CountUntil(t time.Time) int {
	if t.Before(i.Start) {
		return 0
	}
	length := i.period.Duration()
	if length == 0 {
		return 1
	}

	k := max(0, int(t.Sub(i.Start)/length)-1)
	for !i.Occurrence(k).After(t) {
		k++
	}
	return k
}

// Next implements Calendar in constant time. The result is in the interval's zone.
func (i *Interval) Next(after time.Time) time.Time {
	k := i.CountUntil(after)
	next := i.Occurrence(k)
	isExhausted := i.IsBounded && i.Count != Forever && k >= i.Count
	if !next.After(after) || next.Year() > lastYear || isExhausted {
		return time.Time{}
	}
	return next
}
