package calendar

import (
	"fmt"
	"sync"
	"time"
	_ "time/tzdata" // images without zone files
)

// Calendar is a rising row of instants, at least a second apart. Implementations are immutable.
type Calendar interface {
	// Next is the first instant later than a time; zero when there is none.
	Next(after time.Time) time.Time
}

// Last is the latest instant in (after, until]; zero when there is none. Its cost grows with the logarithm of the span.
func Last(c Calendar, after, until time.Time) time.Time {
	within := func(t time.Time) bool { return !t.IsZero() && !t.After(until) }
	last := c.Next(after)
	if !within(last) {
		return time.Time{}
	}
	for high := until; within(c.Next(last)); {
		middle := last.Add(high.Sub(last) / 2)
		if next := c.Next(middle); within(next) {
			last = next
		} else {
			high = middle
		}
	}
	return last
}

// maxCached bounds the zones and the expressions that are remembered.
const maxCached = 4096

// cache lets the many jobs of one zone or expression share it.
type cache[V any] struct {
	mu    sync.Mutex
	known map[string]V
}

func (c *cache[V]) get(key string, load func(string) (V, error)) (V, error) {
	c.mu.Lock()
	v, ok := c.known[key]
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
	if c.known == nil || len(c.known) >= maxCached {
		c.known = map[string]V{}
	}
	c.known[key] = v
	return v, nil
}

var zones cache[*time.Location]

// javaZones are the names of three letters that Java knows and the IANA database does not.
var javaZones = map[string]string{"ACT": "Australia/Darwin", "AET": "Australia/Sydney",
	"AGT": "America/Argentina/Buenos_Aires", "ART": "Africa/Cairo", "AST": "America/Anchorage",
	"BET": "America/Sao_Paulo", "BST": "Asia/Dhaka", "CAT": "Africa/Harare", "CNT": "America/St_Johns",
	"CST": "America/Chicago", "CTT": "Asia/Shanghai", "EAT": "Africa/Addis_Ababa", "ECT": "Europe/Paris",
	"IET": "America/Indiana/Indianapolis", "IST": "Asia/Kolkata", "JST": "Asia/Tokyo", "MIT": "Pacific/Apia",
	"NET": "Asia/Yerevan", "NST": "Pacific/Auckland", "PLT": "Asia/Karachi", "PNT": "America/Phoenix",
	"PRT": "America/Puerto_Rico", "PST": "America/Los_Angeles", "SST": "Pacific/Guadalcanal",
	"VST": "Asia/Ho_Chi_Minh"}

// Zone finds a time zone by its IANA name, by Java's three letters or by an offset such as GMT+02:00. The empty name
// is UTC. The zone of the machine has no name: it would differ from leader to leader.
func Zone(name string) (*time.Location, error) { return zones.get(name, loadZone) }

func loadZone(name string) (*time.Location, error) {
	if long, ok := javaZones[name]; ok {
		name = long
	}
	if z, err := time.LoadLocation(name); err == nil && name != "Local" && name != "localtime" {
		return z, nil
	}
	for _, layout := range []string{"Z07:00", "GMT-07:00", "UTC-07:00"} {
		if t, err := time.Parse(layout, name); err == nil {
			return time.FixedZone(name, int(offsetAt(t).Seconds())), nil
		}
	}
	return nil, fmt.Errorf("there is no time zone %q: write one like Europe/Berlin", name)
}

func offsetAt(t time.Time) time.Duration {
	_, seconds := t.Zone()
	return time.Duration(seconds) * time.Second
}
