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

func TestMessagesFollowAlertmanagersTiming(t *testing.T) {
	r := newRig(t, Flags{})
	a, b := restarting("/a", "#web"), restarting("/b", "#web")
	r.set(a)
	r.wantMessages(30 * time.Second) // The alert starts in the first of these two rounds.
	r.wantMessages(evaluationInterval, "[prod] AppRestarting: 1 firing")
	r.set(a, b)
	r.wantMessages(groupInterval - evaluationInterval)
	r.wantMessages(evaluationInterval, `2 firing\n/b (warning)`)
	r.wantMessages(repeatInterval - evaluationInterval)
	r.wantMessages(evaluationInterval, "2 firing")
	b.Severity = core.SeverityCritical
	r.set(a, b)
	r.wantMessages(groupInterval, "/b (critical)")
	r.set(b)
	r.wantMessages(groupInterval, "1 firing, 1 resolved…/a: resolved")
	r.set()
	r.wantMessages(time.Hour, "AppRestarting: 1 resolved")
	r.set(a)
	r.wait(evaluationInterval)
	r.set()
	r.wantMessages(time.Hour)
	if rows := slices.Collect(r.Snapshot().AlertDeliveries()); len(rows) > 0 {
		t.Errorf("delivery state without alerts = %+v, want none", rows[0])
	}
}

func TestResolvedMessageSaysWhatWasKnown(t *testing.T) {
	r := newRig(t, Flags{})
	a := restarting("/a", "#web")
	r.set(a)
	r.wantMessages(time.Minute, "1 firing")

	r.set()
	r.current.Resolutions = map[string]string{a.Key(): "2 were served."}
	r.wait(evaluationInterval)
	r.current.Resolutions = nil
	r.wantMessages(groupInterval, "/a: resolved. 2 were served.")
}

func TestMessageFormats(t *testing.T) {
	r := newRig(t, Flags{})
	c := restarting("/shop/web", "#web", "mail:web@Example.com", "webhook:chat", "webhook:shop")
	c.Summary = "<!channel>"
	r.set(c)
	const line = "/shop/web (warning): <!channel> http://ui/ui/apps/shop/web"
	r.wantMessages(time.Minute, `/chat {"text":"[prod] AppRestarting: 1 firing\n…lt;!channel`,
		`/shop {"version":"4",…"status":"firing","receiver":"webhook:shop","groupLabels":{"alertname":"AppRestarting"}…`+
			`"labels":{"alertname":"AppRestarting","app":"/shop/web","cluster":"prod","group":"/shop",`+
			`"receiver":"webhook:shop","severity":"warning"}…"generatorURL":"http://ui/ui/apps/shop/web"`,
		`/slack {"channel":"#web","text":…lt;!channel`, "web@Example.com [prod] AppRestarting: 1 firing\n"+line)
	c.Receivers = []core.Receiver{"webhook:shop"} // The other receivers must not be told that the problem is solved.
	r.set(c)
	r.wantMessages(time.Hour)
	r.set()
	r.wantMessages(evaluationInterval, `"status":"resolved","receiver"…"alerts":[{"status":"resolved"`)
}

func TestLargeGroupIsOneShortMessage(t *testing.T) {
	r := newRig(t, Flags{})
	r.set(manyRestarting(300, "#web", "webhook:shop")...)
	got := r.wait(time.Hour)
	if len(got) != 2 || !strings.Contains(got[0], `"truncatedAlerts":200`) || len(got[1]) > 2000 ||
		!strings.Contains(got[1], " more: http://ui/ui/alerts") {
		t.Errorf("messages for 300 alerts = %q, want two truncated messages", got)
	}
}

// The limit also holds across a failover, and withheld messages are sent later.
func TestRateLimit(t *testing.T) {
	r := newRig(t, Flags{})
	var all []types.AlertCondition
	for n := range rateLimit + 3 {
		all = append(all, condition(core.AlertName(fmt.Sprintf("Name%02d", n)), "/web", "#web"))
	}
	r.set(all...)
	r.wantMessages(time.Minute, append(slices.Repeat([]string{"1 firing"}, rateLimit),
		"TooManyAlerts…and 3 more…/ui/alerts")...)
	r.failOver()
	r.wantMessages(9 * time.Minute)
	r.wantMessages(time.Hour, "Name10", "Name11", "Name12")
}

func TestRetrySendsTheCurrentState(t *testing.T) {
	r := newRig(t, Flags{})
	r.setDown("/shop")
	r.set(restarting("/old", "webhook:shop", "#web"))
	r.wantMessages(30*time.Minute, "/slack")
	r.set(restarting("/new", "webhook:shop"))
	r.wantMessages(20*time.Minute, "/slack…1 resolved")
	r.setDown("")
	if got := r.wait(retryInterval); len(got) != 1 || !strings.Contains(got[0], "/new") || strings.Contains(got[0], "/old") {
		t.Errorf("messages after the webhook recovered = %q, want one about /new only", got)
	}
}

func TestDeliveryIsAbandonedAfterAnHour(t *testing.T) {
	r := newRig(t, Flags{})
	r.setDown("/shop")
	r.set(restarting("/shop/web"))
	r.wait(30 * time.Minute)
	r.failOver()
	if r.wait(30 * time.Minute); r.counts[metricDropped] != 0 {
		t.Fatalf("%s within an hour = %d, want 0", metricDropped, r.counts[metricDropped])
	}
	if r.wait(2 * time.Minute); r.counts[metricDropped] != 1 || r.counts[metricFailures] > 61 {
		t.Fatalf("counters after an hour = %v, want 1 dropped message and one attempt per minute", r.counts)
	}
	r.setDown("")
	r.wantMessages(3 * time.Hour)
	r.wantMessages(time.Hour, "/shop/web")
}

func TestOutageDoesNotSilenceTeams(t *testing.T) {
	r := newRig(t, Flags{})
	r.configure(rigFile+"\nops: '#ops'", Flags{HasMailServer: true})
	r.set(condition(core.AlertClusterOutage, core.Root))
	r.wantMessages(time.Minute, `"#ops"…ClusterOutage: 1 firing`)
	r.set(append(manyRestarting(50, "#web"), condition(core.AlertClusterOutage, core.Root))...)
	r.wantMessages(time.Minute, `"#web"…50 firing`)
	r.failOver()
	r.wantMessages(time.Hour)
	r.set(manyRestarting(50, "#web")...)
	r.wantMessages(time.Minute, `"#ops"…ClusterOutage: 1 resolved`)
}

func TestOutageSuppressesNothingWithoutOperators(t *testing.T) {
	r := newRig(t, Flags{})
	r.set(restarting("/web", "#web"), condition(core.AlertClusterOutage, core.Root))
	r.wantMessages(time.Minute, `"#web"`)
}

func TestOutageOfEtcdIsReportedWithoutStoringAnything(t *testing.T) {
	r := newRig(t, Flags{})
	r.configure(rigFile+"\nops: '#ops'", Flags{HasMailServer: true})
	r.set(restarting("/old"))
	r.wait(time.Minute)
	r.current.Stale = true
	r.set(restarting("/new", "#web"), condition(core.AlertClusterOutage, core.Root))
	r.wantMessages(time.Hour, "ClusterOutage: 1 firing")
	r.current.Stale = false
	r.set(restarting("/old"))
	r.wantMessages(time.Hour, "ClusterOutage: 1 resolved")
	if want := []string{"alert_started /old"}; !slices.Equal(r.events, want) {
		t.Errorf("events = %q, want %q", r.events, want)
	}
}

func TestReloadedConfigTakesEffect(t *testing.T) {
	r := newRig(t, Flags{})
	r.set(restarting("/shop/web"))
	r.wantMessages(time.Minute, "/shop {")
	r.configure("webhooks: {other: {url: URL/other}}\nroutes: {/: 'webhook:other'}", Flags{})
	r.wantMessages(time.Hour, "/other {")
}

func TestNumberOfReceiversIsLimited(t *testing.T) {
	r := newRig(t, Flags{})
	r.configure(rigFile+"\nops: '#ops'", Flags{HasMailServer: true})
	all := manyRestarting(maxReceivers/2 + 1)
	for n := range all {
		all[n].Receivers = []core.Receiver{core.Receiver(fmt.Sprint("#a", n)), core.Receiver(fmt.Sprint("#b", n))}
	}
	r.set(append(all, condition(core.AlertClusterOutage, core.Root))...)
	if got := r.wait(45 * time.Second); !strings.Contains(strings.Join(got, " "), "ClusterOutage") {
		t.Errorf("none of the %d messages reports the outage", len(got))
	}
	if got := r.c.collectMailboxes(r.cfg)[0].state.Receiver; got != "#ops" {
		t.Errorf("the first receiver is %s, want the operators", got)
	}
	if got := len(r.c.collectMailboxes(r.cfg)); got != maxReceivers {
		t.Errorf("collectMailboxes() returned %d receivers, want %d", got, maxReceivers)
	}
}
