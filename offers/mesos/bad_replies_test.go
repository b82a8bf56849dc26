package mesos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/badreplies"
	"stadion/offers/inspect"
)

// driverAt returns a driver that is subscribed to the service of the table.
func driverAt(address string) *Driver {
	d := New(Config{}, nil)
	target, _ := url.Parse(address)
	d.session, d.subscription.id = &session{target: target}, "ours"
	return d
}

func TestSandboxesSurviveBadReplies(t *testing.T) {
	const withoutResult = "\x08\x07" // a response that has only its type
	for name, request := range map[string]func(context.Context, sandbox) error{
		"read": func(ctx context.Context, s sandbox) error {
			_, err := s.copyFile(ctx, io.Discard, "stdout", 0)
			return err
		},
		"list": func(ctx context.Context, s sandbox) error {
			_, err := s.list(ctx, "/")
			return err
		},
	} {
		start := func(_ *testing.T, address string) badreplies.Attempt {
			master, _, _ := driverAt(address).leadingMaster()
			host := master.agentAt("slave(1)@"+master.url.Host, "")
			return func(ctx context.Context) error {
				return request(ctx, sandbox{agent: host, isHidden: func() bool { return false }})
			}
		}
		t.Run(name, func(t *testing.T) {
			healthy := agentWithFiles(t, map[string]string{"stdout": "a line\n"})
			badreplies.Play(t, badreplies.Client{Healthy: healthy, Partial: withoutResult, Start: start})
		})
	}
}

func TestUsageSurvivesBadReplies(t *testing.T) {
	const task = "shop_web.instance-6f1d2c3e-0000-11f0-8000-000000000001._app.1"
	instance := instanceOnAgent("a", task)

	badreplies.Play(t, badreplies.Client{
		Healthy: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/slaves") {
				fmt.Fprintf(w, `{"slaves": [{"id": "a", "pid": "slave(1)@%s"}]}`, r.Host)
				return
			}
			now := float64(time.Now().UnixMilli()) / 1000
			fmt.Fprint(w, statisticsOf("ours", task, countersAt(now, now, 0))) // one core
		}),
		Path:    "/slave(1)/monitor/statistics",
		Partial: `[]`,
		Start: func(t *testing.T, address string) badreplies.Attempt {
			d := driverAt(address)
			return func(ctx context.Context) error {
				for range 2 { // A rate needs two measurements.
					var report inspect.UsageReport
					d.Usage(ctx, []*core.Instance{instance}, func(r inspect.UsageReport) { report = r })
					usage, isMeasured := report.Usage[instance.ID]
					if isMeasured && (usage.CPUs < 0.99 || usage.CPUs > 1.01) {
						t.Errorf("the autoscaler would act on %v cores, want 1", usage.CPUs)
					}
					if isMeasured || report.Err != nil {
						return report.Err
					}
				}
				return errors.New("the instance is not measured") // It forbids scaling down.
			}
		},
	})
}
