package alerts

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

func TestAlertFiresAfterItsDelay(t *testing.T) {
	r := newRig(t, Flags{})
	degraded := condition(core.AlertAppDegraded, "/web")
	degraded.ForSeconds = 300
	r.set(degraded)
	r.wait(4 * time.Minute)
	r.set()
	r.wait(evaluationInterval)
	r.set(degraded)
	r.wait(5 * time.Minute)
	r.wantStored()
	r.wait(evaluationInterval)
	r.wantStored("AppDegraded:/web[]")
	r.set()
	r.wait(evaluationInterval)
	if want := []string{"alert_started /web", "alert_ended /web"}; !slices.Equal(r.events, want) {
		t.Errorf("events = %q, want %q", r.events, want)
	}
}

// A new leader first sees no conditions and then measures their delays again.
func TestFailoverResolvesAndRepeatsNothing(t *testing.T) {
	r := newRig(t, Flags{})
	waiting := condition(core.AlertAppWaiting, "/web", "#web")
	waiting.ForSeconds, waiting.Since = 600, r.now.Add(-time.Hour)
	r.set(waiting)
	r.wantMessages(time.Minute, "AppWaiting: 1 firing")
	r.failOver()
	r.events, r.writes = nil, 0
	r.set()
	r.wantMessages(90 * time.Second)
	waiting.Since = r.now
	r.set(waiting)
	r.wantMessages(time.Hour)
	if r.writes > 0 {
		t.Errorf("the new leader wrote %d rows with the events %q, want none", r.writes, r.events)
	}
	r.failOver()
	r.set()
	r.wantMessages(quietPeriod - evaluationInterval)
	r.wantMessages(evaluationInterval, "AppWaiting: 1 resolved")
}

func TestAutoscalerAlertLastsAsLongAsTheBlock(t *testing.T) {
	r := newRig(t, Flags{})
	for _, c := range []struct {
		block *types.AutoscalerBlock
		want  []string
	}{
		{&types.AutoscalerBlock{}, nil},
		{&types.AutoscalerBlock{AlertDue: true}, []string{"AutoscalerBlocked:/web[#scaling]"}},
		{&types.AutoscalerBlock{}, []string{"AutoscalerBlocked:/web[#scaling]"}},
		{nil, nil},
	} {
		r.autoscalers = []types.Autoscaler{{ID: "/web", AutoscalerStatus: types.AutoscalerStatus{Blocked: c.block}}}
		r.failOver()
		r.wait(15 * time.Minute)
		r.wantStored(c.want...)
	}
}

func TestReceiversComeFromLabelsOrTheClosestRoute(t *testing.T) {
	r := newRig(t, Flags{})
	job := condition(core.AlertJobFailed, "/jobs/shop/report")
	job.Job = core.Metronome.Key("shop.report")
	r.set(job, restarting("/shop/a/b"), restarting("/shop/label", "#web", "mail:a@evil.com"), restarting("/shopping"),
		restarting("/shop/off", core.ReceiverNone), restarting("/shop/test/a"), restarting("/shop/test/b", "#b"),
		restarting("/shop/unknown", "webhook:unknown"))
	r.wait(evaluationInterval)
	r.wantStored("AppRestarting:/shop/a/b[webhook:shop]", "AppRestarting:/shop/label[#web]", "AppRestarting:/shop/test/b[#b]",
		"AppRestarting:/shop/unknown[webhook:shop]", "AppRestarting:/shopping[]",
		"JobFailed:metronome/shop.report[webhook:shop]")
}

func TestSummaryIsLimitedAndRewrittenOncePerMinute(t *testing.T) {
	r := newRig(t, Flags{})
	for n := range 9 {
		c := restarting("/web")
		c.Summary = strings.Repeat(string(rune('a'+n))+"\n", 1000)
		r.set(c)
		r.wait(evaluationInterval)
	}
	a := slices.Collect(r.Snapshot().Alerts())[0]
	if r.writes != 3 || len([]rune(a.Summary)) != maxSummaryLength || !strings.HasPrefix(a.Summary, "i i") {
		t.Errorf("%d writes and the summary %q, want 3 writes and the last summary, shortened to one line", r.writes, a.Summary)
	}
}

func TestNumberOfAlertsIsLimited(t *testing.T) {
	r := newRig(t, Flags{})
	all := manyRestarting(maxAlerts) // One team gets three quarters of the limit, and the other teams get the rest.
	for n := range maxAlerts/4 + 5 {
		all = append(all, restarting(core.PathID(fmt.Sprintf("/team%d/web", n))))
	}
	r.set(append(all, condition(core.AlertClusterOutage, core.Root))...)
	r.wait(2 * evaluationInterval)
	if got := r.Snapshot().AlertCount(); got != maxAlerts+1 || r.counts[metricDropped] != maxAlerts/4+5 {
		t.Errorf("%d alerts and %d dropped, want %d including ClusterOutage and %d", got, r.counts[metricDropped], maxAlerts+1,
			maxAlerts/4+5)
	}
	if r.c.firing["AppRestarting:/team0/web"] == nil {
		t.Error("one team has crowded out the alert of another team")
	}
}

func TestClearDeletesAllRows(t *testing.T) {
	r := newRig(t, Flags{})
	r.set(restarting("/web", "#web"))
	r.wantMessages(time.Minute, "1 firing")
	if err := Clear(t.Context(), r); err != nil || len(slices.Collect(r.Snapshot().AlertDeliveries())) > 0 {
		t.Errorf("Clear() = %v, want nil and no delivery state", err)
	}
	r.wantStored()
}

func TestInvalidConfigIsRejectedWithoutQuotingIt(t *testing.T) {
	const url = "https://s3cr3t.example.com/s3cr3t"
	for file, want := range map[string]string{
		"URL":                                    "line 1: expected valid YAML",
		"routes: {}\nURL: 1":                     "line 2: expected valid YAML",
		"webhooks: {a: s3cr3t}":                  "line 1: expected valid YAML",
		"slackUrl: *s3cr3t":                      "expected valid YAML",
		"slackUrl: xURL":                         "slackUrl: expected a URL",
		"webhooks: {'URL': {}}":                  "webhooks: a name",
		"webhooks: {a: {url: s3cr3t}}":           "webhooks.a.url",
		"webhooks: {a: {url: URL, format: URL}}": "webhooks.a.format",
		"mailDomains: ['URL']":                   "mailDomains[0]",
		"mailDomains: [example.com]":             "--mail_server",
		"alertmanagerCredentials: s3cr3t":        "expected user:password",
		"routes: {'URL': none}":                  "routes: each key",
		"routes: {/a: 'webhook:URL'}":            "routes./a: must be none or",
		"routes:\n  /a: #web":                    "in quotes",
		"routes: {/a: 'webhook:b'}":              "routes./a: the receiver webhook:b requires",
		"routes: {/a: 'mail:a@example.com'}":     "mailDomains",
		"ops: '#ops'":                            "ops: the receiver #ops requires slackUrl",
		"ops: none":                              "ops: expected one of",
		"ops: '#a,#b'":                           "ops: expected one of",
		"ops: 'URL'":                             "ops: expected one of",
	} {
		_, err := ParseConfig([]byte(strings.ReplaceAll(file, "URL", url)), Flags{})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cr3t") {
			t.Errorf("ParseConfig(%q) = %v, want an error with %q and without the URL", file, err, want)
		}
	}
}

func TestSlackURLDefaultsToFlag(t *testing.T) {
	for file, want := range map[string]string{"ops: '#ops'": "http://flag", "slackUrl: http://file": "http://file"} {
		c, err := ParseConfig([]byte(file), Flags{SlackURL: "http://flag"})
		if err != nil {
			t.Fatalf("ParseConfig(%q): %v", file, err)
		}
		if c.file.SlackURL != want {
			t.Errorf("ParseConfig(%q) selects the webhook %s, want %s", file, c.file.SlackURL, want)
		}
	}
}

func TestRedundantAlertsDoNotStart(t *testing.T) {
	r := newRig(t, Flags{})
	degraded := condition(core.AlertAppDegraded, "/web")
	waiting := condition(core.AlertAppWaiting, "/web")
	stuck := condition(core.AlertDeploymentStuck, "/web")

	r.set(stuck, waiting, degraded, condition(core.AlertDeploymentStuck, "/other"))
	r.wait(time.Minute)
	r.wantStored("AppDegraded:/web[]", "DeploymentStuck:/other[]")

	r.set(stuck, waiting)
	r.wait(time.Minute)
	r.wantStored("AppWaiting:/web[]")

	// A problem that gets worse is reported, and resolves nothing.
	r.set(stuck, waiting, degraded)
	r.wait(time.Minute)
	r.wantStored("AppDegraded:/web[]", "AppWaiting:/web[]")
}
