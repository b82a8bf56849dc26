package browser

import (
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const day = 24 * time.Hour

// writeWeek returns eight days of series in the OpenMetrics format, until now. /shop/web gains 10 MiB per day, and fails a quarter of
// its requests for three hours from failedAt. The leader changes on the way. Another app and another cluster have much higher values.
func writeWeek(now, failedAt time.Time) string {
	var text strings.Builder
	start := now.Add(-8 * day).Truncate(time.Hour)
	add := func(name, labels string, from, to time.Time, value func(at time.Time) float64) {
		for at := from; at.Before(to); at = at.Add(2 * time.Minute) {
			fmt.Fprintf(&text, "%s{%s} %f %d\n", name, labels, value(at), at.Unix())
		}
	}
	constant := func(value float64) func(time.Time) float64 { return func(time.Time) float64 { return value } }
	counter := func(perSecond float64) func(time.Time) float64 {
		return func(at time.Time) float64 { return perSecond * at.Sub(start).Seconds() }
	}

	const web, mib = `cluster="production",app="/shop/web"`, 1 << 20
	for _, gateway := range []string{web + `,instance="a"`, web + `,instance="b"`} {
		add("stadion_gateway_latency_seconds_count", gateway, start, now, counter(20))
		add("stadion_gateway_latency_seconds_sum", gateway, start, now, counter(20*0.03))
		add("stadion_gateway_errors_total", gateway, start, now, func(at time.Time) float64 {
			return 5 * min(max(at.Sub(failedAt), 0), 3*time.Hour).Seconds()
		})
	}

	failover := start.Add(3*day + 30*time.Minute)
	for leader, term := range map[string][2]time.Time{`,instance="a"`: {start, failover}, `,instance="b"`: {failover, now}} {
		add("marathon_stadion_app_memory_used_bytes", web+leader, term[0], term[1], func(at time.Time) float64 {
			return mib * (100 + 10*float64(at.Sub(start)/day))
		})
		add("marathon_stadion_app_memory_requested_bytes", web+leader, term[0], term[1], constant(256*mib))
		add("marathon_stadion_app_cpus_used", web+leader, term[0], term[1], constant(0.25))
		add("marathon_stadion_app_cpus_requested", web+leader, term[0], term[1], constant(1))
		add("marathon_instances_running_gauge", `cluster="production"`+leader, term[0], term[1], constant(77))
	}

	add("stadion_gateway_latency_seconds_count", `cluster="production",app="/shop/hidden"`, start, now, counter(500))
	add("stadion_gateway_latency_seconds_count", `cluster="staging",app="/shop/web"`, start, now, counter(9000))
	return text.String() + "# EOF\n"
}

// startPrometheus starts a Prometheus that has the given series, and returns its process and its URL.
func startPrometheus(t *testing.T, series string) (*exec.Cmd, string) {
	t.Helper()
	data := filepath.Join(t.TempDir(), "data")
	backfill := exec.Command("promtool", "tsdb", "create-blocks-from", "openmetrics", "--max-block-duration=200h",
		harness.TempFile(t, series), data)
	if out, err := backfill.CombinedOutput(); err != nil {
		t.Fatalf("promtool: %v: %s", err, out)
	}

	address := fmt.Sprint("127.0.0.1:", harness.NewPorts(t).Next(t))
	cmd := exec.CommandContext(t.Context(), "prometheus", "--config.file="+harness.TempFile(t, "{}"), "--storage.tsdb.path="+data,
		"--web.listen-address="+address, "--log.level=error")
	cmd.Stderr, cmd.SysProcAttr = t.Output(), &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })

	api := harness.NewAPI(t, "http://"+address)
	harness.Await(t, limit, "Prometheus is ready", func() (bool, string) {
		res, err := api.Try("GET", "/-/ready", nil)
		return err == nil && res.Status == http.StatusOK, fmt.Sprint(res.Status, err)
	})
	return cmd, "http://" + address
}

func chartOf(quantity string) string {
	return `document.querySelector(".chart[data-key=` + quantity + `]")`
}

func (p *page) expectChartText(quantity, text string) {
	p.t.Helper()
	p.until(fmt.Sprintf(`%s?.innerText.replace(/\s+/g, " ").includes(%q)`, chartOf(quantity), text))
}

// hoverChart moves the pointer to a share of a chart's width.
func (p *page) hoverChart(quantity string, share float64) {
	p.t.Helper()
	var x, y float64
	position := p.evaluate(fmt.Sprintf(`(plot => (plot.scrollIntoView({block: "center"}), (box => [box.x + %f * box.width, box.y + 9])(
		plot.getBoundingClientRect()).join(" ")))(%s.querySelector(".plot"))`, share, chartOf(quantity)))
	if _, err := fmt.Sscan(position, &x, &y); err != nil {
		p.t.Fatal(err)
	}
	p.call("Input.dispatchMouseEvent", map[string]any{"type": "mouseMoved", "x": x, "y": y}, &struct{}{})
}

// TestWeekOfChartsFromPrometheus_Slow reads a week in both interfaces, and then uses the pages while Prometheus hangs and is down.
func TestWeekOfChartsFromPrometheus_Slow(t *testing.T) {
	harness.RequireProgram(t, "prometheus")
	p := open(t)
	failedAt := time.Now().Add(-3 * day).Truncate(time.Hour).UTC()
	prometheus, url := startPrometheus(t, writeWeek(time.Now(), failedAt))

	t.Setenv("TZ", "UTC")
	dev := harness.Dev(t, "--prometheus_file", harness.TempFile(t, "url: "+url+"\nlabels: {cluster: production}"), "--usage_interval", "1s")
	v := &visitor{p, dev.API, dev.URL + "/ui/"}
	v.put("/shop/web", sleeps)
	v.awaitRunning("/shop/web", 1)

	// The zone is 5.5 hours ahead of UTC in all seasons.
	v.call("Emulation.setTimezoneOverride", map[string]any{"timezoneId": "Asia/Kolkata"}, &struct{}{})
	local := func(hours time.Duration) string {
		return failedAt.Add(hours*time.Hour + 330*time.Minute).Format("15:04")
	}

	v.visitPath("apps/shop/web")
	v.expectChartText("requests", "peak 40/s")
	v.until(`[...` + chartOf("requests") + `.querySelectorAll(".time-axis text")].every(t => /^(00|06|12|18):00$/.test(t.textContent))`)
	v.expectNoText("Errors in at least")

	v.click("7 days")
	v.expectChartText("errors", "peak 10/s")
	v.expectChartText("latency", "peak 30 ms")
	v.expectChartText("cpus", "peak 0.25")
	v.until(`/peak 1[78]0.MiB/.test(` + chartOf("memory") + `.innerText)`) // The failover does not double the memory.
	v.until(fmt.Sprintf(`/began between .*%s and .*%s and lasted until about .*%s \(peak 25%%\)/.test(%s)`,
		local(0), local(1), local(3), `document.querySelector(".episode").innerText`))
	v.expectText("1 change")

	v.hoverChart("memory", 0.05)
	v.expectChartText("memory", "110 MiB of 256 MiB")
	v.expectChartText("requests", "Requests: 40/s "+v.evaluate(chartOf("memory")+`.querySelector(".readout").innerText.split("\n")[1]`))
	v.auditAccessibility("charts")
	v.evaluate(`document.body.dispatchEvent(new Event("pointermove", {bubbles: true})); ` + chartOf("cpus") + `.querySelector(".plot").focus()`)
	v.press("ArrowLeft", "ArrowLeft", "ArrowLeft", "ArrowLeft")
	v.expectChartText("cpus", "0.25 of 1")

	clock := func(hours time.Duration) string { return failedAt.Add(hours * time.Hour).Format("Mon 2 Jan 15:04") }
	output := dev.Command(t, "show", "/shop/web", "--since", "7d")
	t.Log(output)
	for _, pattern := range []string{
		`Memory +110 MiB of 256 MiB .* 1[78]0 MiB .*\s+▆+▇+█+`,
		"began between " + clock(0) + " and " + clock(1) + " and lasted until about " + clock(3),
	} {
		if !regexp.MustCompile(pattern).MatchString(output) {
			t.Errorf("stadion show printed %s, want a match of %s", output, pattern)
		}
	}

	v.visitPath("apps/shop?period=7d")
	v.expectText("Sum of 1 app")
	v.expectChartText("requests", "peak 40/s")
	v.auditAccessibility("group-charts")

	v.visitPath("cluster?period=7d")
	v.expectChartText("running", "peak 77")
	v.auditAccessibility("cluster-charts")

	// The next periods are not cached. The rest of the page must stay live meanwhile.
	if err := prometheus.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	v.visitPath("apps/shop/web?period=30d")
	v.until(`/still being loaded from Prometheus|Prometheus has not responded in time/.test(` + shownText + `)`)
	v.put("/shop/web", sleeps+`,"instances":2`)
	v.expectChartText("memory", "of 32 MiB")

	if err := prometheus.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	v.click("1 h")
	v.expectText("Prometheus cannot be reached, so earlier data may be missing.", "2 changes")
	v.expectChartText("memory", "of 32 MiB")
	v.auditAccessibility("charts-without-prometheus")
	if output := dev.Command(t, "show", "/shop", "--since", "6h"); !strings.Contains(output, "Prometheus cannot be reached") {
		t.Errorf("stadion show printed %s, want the reason for the missing data", output)
	}
}
