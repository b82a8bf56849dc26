package core

import (
	"fmt"
	"strconv"
	"time"
)

// Timestamp is a time in milliseconds since the Unix epoch. Zero means unset. Its string form is RFC 3339 in UTC with
// exactly three fractional digits, as in Marathon.
type Timestamp int64

const timestampLength = len("2006-01-02T15:04:05.000Z")

// NewTimestamp converts t to a Timestamp, truncating it to milliseconds.
func NewTimestamp(t time.Time) Timestamp { return Timestamp(t.UnixMilli()) }

// Time returns the timestamp as a time.Time in UTC.
func (t Timestamp) Time() time.Time { return time.UnixMilli(int64(t)).UTC() }

// Add returns t+d.
func (t Timestamp) Add(d time.Duration) Timestamp { return t + Timestamp(d.Milliseconds()) }

// Sub returns the duration t-u.
func (t Timestamp) Sub(u Timestamp) time.Duration { return time.Duration(t-u) * time.Millisecond }

// String formats the timestamp as the API does.
func (t Timestamp) String() string { return string(t.Append(make([]byte, 0, timestampLength))) }

// Append appends the result of String to b.
func (t Timestamp) Append(b []byte) []byte {
	at := t.Time()
	b = at.AppendFormat(b, time.RFC3339) // RFC3339 has a fast path in package time
	ms := at.Nanosecond() / 1e6
	return append(b[:len(b)-1], '.', byte('0'+ms/100), byte('0'+ms/10%10), byte('0'+ms%10), 'Z')
}

// MarshalJSON encodes the timestamp as its String.
func (t Timestamp) MarshalJSON() ([]byte, error) {
	b := append(make([]byte, 0, timestampLength+2), '"')
	return append(t.Append(b), '"'), nil
}

// UnmarshalJSON reads any form that ParseTimestamp accepts. Like time.Time, it ignores null, which Marathon 1.4 sends as the start
// time of a staging task.
func (t *Timestamp) UnmarshalJSON(b []byte) error {
	if string(b) == "null" {
		return nil
	}

	s, err := strconv.Unquote(string(b))
	if err != nil {
		return fmt.Errorf("timestamp %s must be a string", b)
	}
	v, err := ParseTimestamp(s)
	if err != nil {
		return err
	}

	*t = v
	return nil
}

var timestampLayouts = []string{time.RFC3339Nano, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05.999999999Z0700",
	"2006-01-02T15:04:05.999999999", "2006-01-02"}

// ParseTimestamp parses an ISO 8601 date and time. It rejects a time whose year in UTC is outside 0 to 9999, because
// the String of such a timestamp could not be parsed again. The error message is the same as Marathon's.
func ParseTimestamp(s string) (Timestamp, error) {
	for _, layout := range timestampLayouts {
		if v, err := time.Parse(layout, s); err == nil && v.UTC().Year() >= 0 && v.UTC().Year() <= 9999 {
			return NewTimestamp(v), nil
		}
	}
	return 0, Errorf(Invalid, "Invalid timestamp provided '%s'. Expecting ISO-8601 datetime string.", s)
}
