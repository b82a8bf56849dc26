package core

import (
	"fmt"
	"strconv"
	"time"
)

// Timestamp is a moment in milliseconds since 1970 UTC; zero means unset. Its text form has always three fraction
// digits and ends in Z (behaviour.md 1.2).
type Timestamp int64

const stampLength = len("2006-01-02T15:04:05.000Z")

// At converts a time, dropping what is finer than a millisecond.
func At(t time.Time) Timestamp { return Timestamp(t.UnixMilli()) }

// Time is the moment as a UTC time.
func (t Timestamp) Time() time.Time { return time.UnixMilli(int64(t)).UTC() }

// Add moves the stamp by d.
func (t Timestamp) Add(d time.Duration) Timestamp { return t + Timestamp(d.Milliseconds()) }

// Sub is the duration from u to t.
func (t Timestamp) Sub(u Timestamp) time.Duration { return time.Duration(t-u) * time.Millisecond }

// String is the API's text form.
func (t Timestamp) String() string { return string(t.Append(make([]byte, 0, stampLength))) }

// Append appends the API's text form to b.
func (t Timestamp) Append(b []byte) []byte {
	at := t.Time()
	b, ms := at.AppendFormat(b, time.RFC3339), at.Nanosecond()/1e6 // the one layout that is not interpreted each time
	return append(b[:len(b)-1], '.', byte('0'+ms/100), byte('0'+ms/10%10), byte('0'+ms%10), 'Z')
}

// MarshalJSON writes the API's text form.
func (t Timestamp) MarshalJSON() ([]byte, error) {
	b := append(make([]byte, 0, stampLength+2), '"')
	return append(t.Append(b), '"'), nil
}

// UnmarshalJSON reads any form that ParseTimestamp accepts.
func (t *Timestamp) UnmarshalJSON(b []byte) error {
	s, err := strconv.Unquote(string(b))
	if err != nil {
		return fmt.Errorf("timestamp %s is no string", b)
	}
	v, err := ParseTimestamp(s)
	if err != nil {
		return err
	}
	*t = v
	return nil
}

var stampLayouts = []string{time.RFC3339Nano, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05.999999999Z0700",
	"2006-01-02T15:04:05.999999999", "2006-01-02"}

// ParseTimestamp reads an ISO-8601 date-time whose year has four digits in UTC too, so that its text form can be read
// again. The error has Marathon's text (behaviour.md 1.2).
func ParseTimestamp(s string) (Timestamp, error) {
	for _, l := range stampLayouts {
		if v, err := time.Parse(l, s); err == nil && v.UTC().Year() >= 0 && v.UTC().Year() <= 9999 {
			return At(v), nil
		}
	}
	return 0, &Error{Kind: Invalid, Message: fmt.Sprintf("Invalid timestamp provided '%s'. Expecting ISO-8601 datetime string.", s)}
}
