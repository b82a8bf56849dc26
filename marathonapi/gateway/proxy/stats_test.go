package proxy

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"
)

// T-50: the counters of a version survive the replacement of its targets.
func TestStats(t *testing.T) {
	f := start(t, tableOf(backendOf("web", echoTarget(t, "a"))), func(_ *Config, l *limits) {
		l.maintenanceInterval = time.Hour
	})
	c := f.dial()
	c.send("POST / HTTP/1.1\r\nHost: web\r\nContent-Length: 2\r\n\r\nxy").readReply()
	f.Update(tableOf(backendOf("web", echoTarget(t, "b"))))
	c.sendGet("web", "/").readReply()
	c.sendGet("unknown", "/", "Connection: close").readUntilClosed(t)
	f.sampleRates()
	stats := f.Stats()
	version, target := stats.Backends[0].Versions[0], stats.Backends[0].Targets[0]
	expect(t, "2xx responses and bytes of the version",
		fmt.Sprint(version.ByClass[2], version.BytesIn, version.BytesOut),
		"2 2 4")
	expect(t, "requests of the new target", target.Total(), 1)
	expect(t, "RequestsPerSecond", target.RequestsPerSecond, 1/time.Hour.Seconds())
	expect(t, "MeanLatency", target.MeanLatency, target.LatencySum)
	expect(t, "unrouted errors", stats.Unrouted.Errors, 1)
}

// T-50.
func TestAccessLog(t *testing.T) {
	reader, writer := io.Pipe()
	defer reader.Close()
	target := echoTarget(t, "a")
	f := start(t, tableOf(backendOf("web", target)), func(c *Config, _ *limits) { c.AccessLog = writer })
	lines := json.NewDecoder(reader)
	next := func() (entry logEntry) {
		if err := lines.Decode(&entry); err != nil {
			t.Fatalf("decode the access log: %v", err)
		}
		return entry
	}
	f.get("web", `/a"b?token=secret`, "Traceparent: 00-1-2-01")
	e := next()
	expect(t, "entry", fmt.Sprintln(e.Client, e.Method, e.Host, e.Path, e.Status, e.App, e.Version, e.Target,
		e.Traceparent),
		fmt.Sprintln(`127.0.0.1 GET web /a"b 200 /web v1`, target.Addr, "00-1-2-01"))
	f.get("unknown", "/"+strings.Repeat("x", 10_000))
	e = next()
	expect(t, "length of a long path", len(e.Path), maxLogFieldBytes)
	expect(t, "error", e.Error, "no app is configured for this host and path")

	// Nothing reads the log from here on.
	for range 2 * accessLogQueueLength {
		f.accessLog.add(&logEntry{})
	}
	expect(t, "GET while the log is blocked", f.get("web", "/").body, "a")
	expect(t, "entries were dropped", f.Stats().DroppedLogEntries > 0, true)
}
