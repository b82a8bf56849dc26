package logs

import (
	"testing"
	"time"

	"stadion/core"
)

var testNow = time.Date(2026, 1, 31, 12, 10, 0, 0, time.UTC)

func TestParseStamp(t *testing.T) {
	const precise, coarse, zoneless, coarseZoneless = "12:00:01.25 zone", "12:00:01 zone", "12:00:01.25", "12:00:01"
	for line, want := range map[string]string{
		"2026-01-31T12:00:01.25Z GET /":                                    precise,
		"2026-01-31T13:00:01.250+01:00  INFO 1 --- [main]":                 precise,
		"2026-01-31 07:00:01.250 -0500 x":                                  precise,
		"2026-01-31 13:00:01.250 CET [7] LOG:  ready":                      precise,
		"2026-01-31 15:00:01.250 +03 [7] LOG:  ready":                      precise,
		"\x1b[2m2026-01-31T12:00:01.25Z\x1b[0m INFO":                       precise,
		`level=info ts=2026-01-31T12:00:01.25Z msg=x`:                      precise,
		`time="2026-01-31T12:00:01Z" level=info`:                           coarse,
		"[2026-01-31 12:00:01 +0000] [7] [INFO] Booting":                   coarse,
		`10.0.0.1 - ann [31/Jan/2026:17:30:01 +0530] "GET / HTTP/1.1" 200`: coarse,
		"Sat Jan 31 12:00:01 UTC 2026":                                     coarse,
		"2026-01-31 12:00:01,250 INFO root":                                zoneless,
		"2026-01-31 12:00:01,250 - shop - INFO":                            zoneless,
		"[INFO] 2026-01-31 12:00:01.250 x":                                 zoneless,
		"I, [2026-01-31T12:00:01.250000 #1]  INFO":                         zoneless,
		"I0131 12:00:01.250000       1 main.go:7] x":                       zoneless,
		"[Sat Jan 31 12:00:01.250000 2026] [core:notice]":                  zoneless,
		"1:M 31 Jan 2026 12:00:01.250 * Ready":                             zoneless,
		"31-Jan-2026 12:00:01.250 INFO [main]":                             zoneless,
		"2026/01/31 12:00:01 [error] 7#7: x":                               coarseZoneless,
		"Jan 31 12:00:01 host sshd[7]: x":                                  coarseZoneless,
		`127.0.0.1 - - [31/Jan/2026 12:00:01] "GET / HTTP/1.1" 200 -`:      coarseZoneless,
		`{"level":"info","time":"2026-01-31T12:00:01.25Z"}`:                precise,
		`{"@timestamp":"2026-01-31T12:00:01.25Z"}`:                         precise,
		`{"t":{"$date":"2026-01-31T12:00:01.250+00:00"}}`:                  precise,
		`{"ts":1769860801.25}`:                                             precise,
		`{"ts":1.76986080125e+09}`:                                         precise,
		`{"time":1769860801250}`:                                           precise,
		`{"time":0.25,"timestamp":"1769860801"}`:                           coarse,
		`{"time_local":"31/Jan/2026:12:00:01 +0000"}`:                      coarse,
		`{"order":{"time":"2026-01-31T12:00:01Z"}}`:                        "",
		"the order of 2026-01-31T12:00:01Z":                                "",
		"2031-01-31T12:00:01Z is the expiry":                               "",
		"12:00:01.250 [main] INFO":                                         "",
	} {
		got := ""
		if s := parseStamp(line+"\n", testNow); !s.IsZero() {
			got = s.UTC().Format("2006-01-02 15:04:05.999")
			if !s.isZoneAssumed {
				got += " zone"
			}
		}
		if want != "" {
			want = "2026-01-31 " + want
		}
		if got != want {
			t.Errorf("parseStamp(%q) = %q, want %q", line, got, want)
		}
	}

	if s := parseStamp("Dec 31 23:59:59 host x", testNow); s.Year() != 2025 {
		t.Errorf("December without a year is %v in January, want the previous year", s.Time)
	}
}

func TestParseTime(t *testing.T) {
	for value, want := range map[string]string{
		"10m": "2026-01-31T12:00:00.000Z", "2d": "2026-01-29T12:10:00.000Z", "2026-01-30 03:00": "2026-01-30T02:00:00.000Z",
		"2026-01-30T03:00:00Z": "2026-01-30T03:00:00.000Z", "10": "", "-1h": "",
		"15 min": "2026-01-31T11:55:00.000Z", " now": "2026-01-31T12:10:00.000Z", "03:45:10": "2026-01-31T02:45:10.000Z",

		// It is 13:10 on Saturday in the zone.
		"Tuesday": "2026-01-26T23:00:00.000Z", "sat": "2026-01-30T23:00:00.000Z", "saturday 14:00": "2026-01-24T13:00:00.000Z",
		"3:00": "2026-01-31T02:00:00.000Z", "22:00": "2026-01-30T21:00:00.000Z", "yesterday 03:00": "2026-01-30T02:00:00.000Z",
		"today": "2026-01-30T23:00:00.000Z", "today 22:00": "", "25:00": "", "last night": "",
		"30 Jan 03:00:00 UTC": "2026-01-30T03:00:00.000Z", "31 Dec 03:00:00 UTC": "2025-12-31T03:00:00.000Z",
	} {
		got, err := ParseTime(value, core.NewTimestamp(testNow), time.FixedZone("", 3600))
		if (err != nil) != (want == "") || (err == nil && got.String() != want) {
			t.Errorf("ParseTime(%q) = %v, %v, want %q", value, got, err, want)
		}
	}
}

// It is 13:10 in the zone.
func TestParseEnd(t *testing.T) {
	now, zone := core.NewTimestamp(testNow), time.FixedZone("", 3600)
	for period, want := range map[[2]string]string{
		{"13:08", "13:15"}: "2026-01-31T12:15:59.999Z", {"2d", "13:15"}: "2026-01-31T12:15:59.999Z",
		{"13:08", "18:00"}: "2026-01-31T17:00:59.999Z", {"22:00", "23:00"}: "2026-01-30T22:00:59.999Z",
		{"12:00:05", "12:00:05"}: "2026-01-31T11:00:05.999Z", {"", "5m"}: "2026-01-31T12:05:00.000Z",
		{"13:00", "12:00"}: "", {"1h", "2h"}: "", {"1h", "now"}: "2026-01-31T12:10:00.000Z",
		{"today", "Today"}: "2026-01-31T22:59:59.999Z", {"", "2026-01-30"}: "2026-01-30T22:59:59.999Z",
		{"tue", "tue"}: "2026-01-27T22:59:59.999Z",
	} {
		start, _ := ParseTime(period[0], now, zone)
		got, err := ParseEnd(period[1], start, now, zone)
		if (err != nil) != (want == "") || (err == nil && got.String() != want) {
			t.Errorf("the period %q ends at %v, %v, want %q", period, got, err, want)
		}
	}
}
