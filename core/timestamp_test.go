package core

import (
	"encoding/json"
	"errors"
	"testing"
)

// TestTimestampFormat checks that timestamps are formatted with three fractional digits and Z, so that equal times give
// equal strings (D-51). Any ISO 8601 date-time with an offset is parsed, and an invalid value yields Marathon's error
// message.
func TestTimestampFormat(t *testing.T) {
	for in, want := range map[string]string{
		"2015-01-22T12:34:56.789Z":      "2015-01-22T12:34:56.789Z",
		"2015-01-22T12:34:56Z":          "2015-01-22T12:34:56.000Z",
		"2015-01-22T12:34:56.7Z":        "2015-01-22T12:34:56.700Z",
		"2015-01-22T13:34:56.789+01:00": "2015-01-22T12:34:56.789Z",
		"2015-01-22T12:34:56.789123Z":   "2015-01-22T12:34:56.789Z",
	} {
		var got Timestamp
		if err := json.Unmarshal([]byte(`"`+in+`"`), &got); err != nil || got.String() != want {
			t.Errorf("unmarshaling %s = %s, %v; want the timestamp of the case", in, got, err)
		}
		if b, err := json.Marshal(got); err != nil || string(b) != `"`+want+`"` {
			t.Errorf("%s is written as %s", in, b)
		}
	}
	for _, in := range []string{"9999-12-31T23:59:59-12:00", "0000-01-01T00:00:00+12:00"} {
		if got, err := ParseTimestamp(in); err == nil {
			t.Errorf("ParseTimestamp(%s) = %s, want an error", in, got)
		}
	}
	_, err := ParseTimestamp("yesterday")
	var e *Error
	if !errors.As(err, &e) || e.Kind != Invalid ||
		e.Message != "Invalid timestamp provided 'yesterday'. Expecting ISO-8601 datetime string." {
		t.Errorf("got %v", err)
	}
}

// TestNumFormat checks that numbers are always formatted with a fraction.
func TestNumFormat(t *testing.T) {
	for n, want := range map[Num]string{128: "128.0", 0.1: "0.1", 0: "0.0", 1.15: "1.15", -3: "-3.0", 1e20: "1.0E20",
		9999999: "9999999.0", 1e7: "1.0E7", 16777216: "1.6777216E7",
		-12345678.5: "-1.23456785E7", 0.001: "0.001", 0.0001: "1.0E-4", 1.5e-10: "1.5E-10"} {
		if b, err := json.Marshal(n); err != nil || string(b) != want {
			t.Errorf("marshaling %v = %s, %v; want the JSON of the case", float64(n), b, err)
		}
	}
}
