package logs

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"stadion/core/lazyregexp"
)

const (
	// maxHeaderBytes is the length of the beginning of a line that is searched for a timestamp.
	maxHeaderBytes = 200
	// maxZoneOffset is how far a timestamp without a time zone can be ahead of UTC. A time that is further in the future must be part
	// of the line's message, and is ignored.
	maxZoneOffset = 15 * time.Hour
)

// stamp is the time at which a line was logged. The zero value means that the time is unknown.
type stamp struct {
	time.Time
	isZoneAssumed bool // the line names no known time zone, so UTC is assumed
	isCoarse      bool // the line gives only whole seconds
}

const (
	clockPattern = `(?P<hour>\d\d):(?P<minute>\d\d):(?P<second>\d\d)(?:[.,](?P<fraction>\d{1,9}))?`
	zonePattern  = `(?: ?(?P<zone>Z\b|[+-]\d\d(?::?\d\d)?\b|[A-Z]{3,4}\b))?`
	monthPattern = `(?P<month>[A-Z][a-z]{2})`
	// leadPattern matches a level and a bracket before a timestamp, as in `[INFO] `, `I, [` and `level=info ts="`.
	leadPattern = `^(?:\[?(?i:trace|debug|info|notice|warn|warning|error|fatal|critical) *[\]:]? *|[DIWEF], |level=\w+ |<\d+>\d? ?)?` +
		`(?:(?:time|ts|t|timestamp)="?)?\[?`
)

// timeFormats lists the recognized forms of timestamps.
var timeFormats = []*lazyregexp.Regexp{
	// RFC 3339, Go, Postgres, MySQL, Java, Python, Ruby, logfmt and the error log of nginx
	lazyregexp.New(leadPattern + `(?P<year>\d{4})[-/](?P<month>\d\d)[-/](?P<day>\d\d)(?:T| | - )` + clockPattern + zonePattern),
	// The access logs of nginx, Apache, HAProxy and Python's http.server
	lazyregexp.New(`^(?:\S+ ){0,4}\[(?P<day>\d\d)/` + monthPattern + `/(?P<year>\d{4})[: ]` + clockPattern + zonePattern),
	// glog and klog
	lazyregexp.New(`^[IWEF](?P<year>\d{4})?(?P<month>\d\d)(?P<day>\d\d) ` + clockPattern),
	// syslog, date(1) and the error log of Apache
	lazyregexp.New(leadPattern + `(?:[A-Z][a-z]{2} )?` + monthPattern + ` +(?P<day>\d\d?) ` + clockPattern + zonePattern +
		`(?: (?P<year>20\d\d)\b)?`),
	// Redis, Tomcat, PHP and RFC 1123
	lazyregexp.New(`^(?:\d+:[A-Z] |\[|[A-Z][a-z]{2}, )?(?P<day>\d\d)[ -]` + monthPattern + `[ -](?P<year>\d{4}) ` +
		clockPattern + zonePattern),
}

// zoneHours holds the offsets of common abbreviations. It omits ambiguous ones, such as CST and IST.
var zoneHours = map[string]int{
	"Z": 0, "UTC": 0, "GMT": 0, "WET": 0, "WEST": 1, "CET": 1, "CEST": 2, "EET": 2, "EEST": 3, "MSK": 3, "JST": 9, "KST": 9,
	"AEST": 10, "AEDT": 11, "EDT": -4, "EST": -5, "MDT": -6, "MST": -7, "PDT": -7, "PST": -8,
}

// timeFields lists the fields in which logging libraries write the time, as paths of gjson.
var timeFields = []string{"time", "timestamp", "ts", `\@timestamp`, `\@t`, "t.$date", "t", "asctime", "datetime", "date", "Timestamp",
	"timeMillis", "time_iso8601", "time_local"}

var colorPattern = lazyregexp.New(`\x1b\[[0-9;]*m`)

// parseStamp returns the timestamp at the beginning of a line, or the one in a field if the line is a JSON object. If the timestamp has
// no year, parseStamp chooses the latest year that does not put it in the future.
func parseStamp(line string, now time.Time) stamp {
	var s stamp
	if strings.HasPrefix(line, "{") {
		s = parseJSONStamp(line, now)
	} else {
		s = parseTextStamp(line, now)
	}

	if s.After(now.Add(maxZoneOffset)) {
		return stamp{}
	}
	return s
}

func parseJSONStamp(line string, now time.Time) stamp {
	for _, name := range timeFields {
		value := gjson.Get(line, name)
		if !value.Exists() {
			continue
		}

		// The pattern for access logs expects an opening bracket before the timestamp, and most other patterns allow one.
		if s := cmp.Or(parseEpoch(value.Str), parseEpoch(value.Raw), parseTextStamp("["+value.Str, now)); !s.IsZero() {
			return s
		}
	}
	return stamp{}
}

// parseEpoch parses a Unix time in seconds, milliseconds, microseconds or nanoseconds. The number of digits gives the unit.
func parseEpoch(number string) stamp {
	if value, err := strconv.ParseFloat(number, 64); err == nil && strings.ContainsAny(number, "eE") {
		number = strconv.FormatFloat(value, 'f', -1, 64)
	}

	const secondDigits, nanosecondDigits = 10, 19
	whole, fraction, _ := strings.Cut(number, ".")
	if len(whole) < secondDigits || (len(whole)-secondDigits)%3 != 0 {
		return stamp{}
	}

	nanoseconds, err := strconv.ParseUint((whole + fraction + "000000000")[:nanosecondDigits], 10, 63)
	if err != nil {
		return stamp{}
	}
	return stamp{Time: time.Unix(0, int64(nanoseconds)).UTC(), isCoarse: len(number) == secondDigits}
}

func parseTextStamp(line string, now time.Time) stamp {
	header := line[:min(len(line), maxHeaderBytes)]
	if strings.Count(header, ":") < 2 {
		return stamp{}
	}
	if strings.Contains(header, "\x1b") {
		header = colorPattern.ReplaceAllString(header, "")
	}

	for _, format := range timeFormats {
		if match := format.FindStringSubmatch(header); match != nil {
			return newStamp(format, match, now)
		}
	}
	return stamp{}
}

// newStamp builds a stamp from the named groups of a match.
func newStamp(format *lazyregexp.Regexp, match []string, now time.Time) stamp {
	group := func(name string) string {
		if n := format.Compiled().SubexpIndex(name); n > 0 {
			return match[n]
		}
		return ""
	}
	number := func(name string) int {
		n, _ := strconv.Atoi(group(name)) // A group that is missing counts as zero.
		return n
	}

	month := time.Month(number("month"))
	if named, err := time.Parse("Jan", group("month")); err == nil {
		month = named.Month()
	}
	if month < time.January || month > time.December {
		return stamp{}
	}

	offset, hasZone := parseZone(group("zone"))
	nanoseconds, _ := strconv.Atoi((group("fraction") + "000000000")[:9])
	inYear := func(year int) time.Time {
		return time.Date(year, month, number("day"), number("hour"), number("minute"), number("second"), nanoseconds, time.UTC).Add(-offset)
	}

	latest := now.Add(maxZoneOffset)
	t := inYear(cmp.Or(number("year"), latest.Year()))
	if number("year") == 0 && t.After(latest) {
		t = inYear(latest.Year() - 1)
	}
	return stamp{Time: t, isZoneAssumed: !hasZone, isCoarse: group("fraction") == ""}
}

// parseZone returns the offset of a zone such as Z, CET, +02 or -07:00.
func parseZone(zone string) (offset time.Duration, ok bool) {
	if hours, isNamed := zoneHours[zone]; isNamed {
		return time.Duration(hours) * time.Hour, true
	}

	t, err := time.Parse("-0700", (strings.ReplaceAll(zone, ":", "") + "00000")[:5])
	_, seconds := t.Zone()
	return time.Duration(seconds) * time.Second, err == nil
}
