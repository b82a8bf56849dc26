package calendar

import (
	"fmt"
	"strconv"
	"sync"
	"time"
	_ "time/tzdata" // images without zone files

	"stadion/core/lazyregexp"
)

// Calendar is an increasing sequence of scheduled times that are at least a second apart. Implementations are
// immutable.
type Calendar interface {
	// Next returns the first scheduled time after the given time, or the zero time if there is none.
	Next(after time.Time) time.Time
}

// Last returns the latest scheduled time in (after, until], or the zero time if there is none. It uses a binary search,
// so its cost is logarithmic in the length of the span.
func Last(c Calendar, after, until time.Time) time.Time {
	isInRange := func(t time.Time) bool { return !t.IsZero() && !t.After(until) }
	last := c.Next(after)
	if !isInRange(last) {
		return time.Time{}
	}

	for high := until; isInRange(c.Next(last)); {
		middle := last.Add(high.Sub(last) / 2)
		if next := c.Next(middle); isInRange(next) {
			last = next
		} else {
			high = middle
		}
	}
	return last
}

// maxCached limits the number of entries in each cache.
const maxCached = 4096

// cache lets jobs with the same zone or expression share one parsed value. It is emptied when it is full.
type cache[V any] struct {
	mu      sync.Mutex
	entries map[string]V
}

func (c *cache[V]) get(key string, load func(string) (V, error)) (V, error) {
	c.mu.Lock()
	v, ok := c.entries[key]
	c.mu.Unlock()
	if ok {
		return v, nil
	}

	v, err := load(key)
	if err != nil {
		return v, err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil || len(c.entries) >= maxCached {
		c.entries = map[string]V{}
	}
	c.entries[key] = v
	return v, nil
}

var zones cache[*time.Location]

// javaZones maps the three-letter zone names that only Java knows to IANA names.
var javaZones = map[string]string{"ACT": "Australia/Darwin", "AET": "Australia/Sydney",
	"AGT": "America/Argentina/Buenos_Aires", "ART": "Africa/Cairo", "AST": "America/Anchorage",
	"BET": "America/Sao_Paulo", "BST": "Asia/Dhaka", "CAT": "Africa/Harare", "CNT": "America/St_Johns",
	"CST": "America/Chicago", "CTT": "Asia/Shanghai", "EAT": "Africa/Addis_Ababa", "ECT": "Europe/Paris",
	"IET": "America/Indiana/Indianapolis", "IST": "Asia/Kolkata", "JST": "Asia/Tokyo", "MIT": "Pacific/Apia",
	"NET": "Asia/Yerevan", "NST": "Pacific/Auckland", "PLT": "Asia/Karachi", "PNT": "America/Phoenix",
	"PRT": "America/Puerto_Rico", "PST": "America/Los_Angeles", "SST": "Pacific/Guadalcanal",
	"VST": "Asia/Ho_Chi_Minh"}

// LoadZone returns the named time zone. The name is an IANA name, one of Java's three-letter names, or an offset such
// as +02:00, GMT+8 or UTC-0330. An empty name means UTC. The host's local zone is rejected because it could differ
// between leaders.
func LoadZone(name string) (*time.Location, error) { return zones.get(name, loadZone) }

// LoadChronosZone returns the time zone that Chronos uses for a name, following java.util.TimeZone.getTimeZone. Unlike
// LoadZone, it accepts an offset only with the prefix GMT. For a name that Chronos does not know, it returns UTC and
// false.
func LoadChronosZone(name string) (zone *time.Location, isKnown bool) {
	zone, err := LoadZone(name)

	offset := offsetPattern.FindStringSubmatch(name)
	isOffsetWithoutGMT := offset != nil && offset[1] != "GMT"
	if err != nil || isOffsetWithoutGMT || name == "Z" {
		return time.UTC, false
	}
	return zone, true
}

var offsetPattern = lazyregexp.New(`^(GMT|UTC|UT|)([+-])([01]?\d|2[0-3])(?::?([0-5]\d))?$`)

func loadZone(name string) (*time.Location, error) {
	if ianaName, ok := javaZones[name]; ok {
		name = ianaName
	}
	if name == "Z" {
		return time.UTC, nil
	}
	if m := offsetPattern.FindStringSubmatch(name); m != nil {
		return time.FixedZone(name, offsetSeconds(m[2], m[3], m[4])), nil
	}
	if z, err := time.LoadLocation(name); err == nil && name != "Local" && name != "localtime" {
		return z, nil
	}
	return nil, fmt.Errorf("unknown time zone %q; use a name such as Europe/Berlin", name)
}

func offsetSeconds(sign, hours, minutes string) int {
	return atoiOr(sign+"1", 1) * (3600*atoiOr(hours, 0) + 60*atoiOr(minutes, 0))
}

// atoiOr returns the value of a group of digits, or the fallback if the group is absent.
func atoiOr(digits string, fallback int) int {
	if n, err := strconv.Atoi(digits); err == nil {
		return n
	}
	return fallback
}

func offsetAt(t time.Time) time.Duration {
	_, seconds := t.Zone()
	return time.Duration(seconds) * time.Second
}
