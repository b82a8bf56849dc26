package alerts

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
)

// wantPosted runs one round and checks the alerts that the replica /a receives, with the time until each one expires.
func (r *rig) wantPosted(want ...string) {
	r.t.Helper()
	var got []string
	for _, message := range r.wait(evaluationInterval) {
		body, isForA := strings.CutPrefix(message, "/a/api/v2/alerts ")
		var batch []wireAlert
		if err := json.Unmarshal([]byte(body), &batch); !isForA || err != nil {
			r.t.Fatalf("message = %s, want only alerts for the replica /a", message)
		}
		for _, w := range batch {
			got = append(got, fmt.Sprint(w.Labels["alertname"], w.Labels["receiver"], " ", w.Labels["severity"], " ",
				w.EndsAt.Sub(r.now.Time())))
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		r.t.Fatalf("posted alerts = %q, want %q", got, want)
	}
}

// The replica /b is down throughout, which must not affect /a.
func TestAlertsArePostedToAlertmanager(t *testing.T) {
	r := newRig(t, Flags{AlertmanagerURLs: []string{"URL/a", "URL/b"}})
	r.setDown("/b/api/v2/alerts")
	const watchdog = "Watchdog none 4m0s"
	r.wantPosted(watchdog)
	c := restarting("/web", "#a", "webhook:undefined")
	r.set(c)
	r.wantPosted("AppRestarting#a warning 4m0s", "AppRestartingwebhook:undefined warning 4m0s")
	r.wantPosted()
	c.Severity, c.Receivers = core.SeverityCritical, nil
	r.set(c)
	r.wantPosted("AppRestarting critical 4m0s", "AppRestarting#a warning 0s", "AppRestartingwebhook:undefined warning 0s")
	r.wantPosted("AppRestarting critical 4m0s", watchdog)
	r.failOver()
	r.set()
	r.wantPosted("AppRestarting critical 4m0s", watchdog)
	r.wait(90 * time.Second)
	r.setDown("/a/api/v2/alerts")
	r.wait(evaluationInterval)
	r.wantStored()
	r.setDown("/b/api/v2/alerts")
	r.wantPosted("AppRestarting critical 0s", watchdog)
}
