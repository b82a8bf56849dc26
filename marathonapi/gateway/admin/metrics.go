package admin

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"stadion/marathonapi/gateway/proxy"
	"stadion/marathonapi/routing"
)

// maxConcurrentScrapes limits memory use, because each scrape of a large routing table allocates many samples.
const maxConcurrentScrapes = 4

// statusClasses holds the values of the label "code", indexed like proxy.Counts.ByClass.
var statusClasses = [...]string{"none", "1xx", "2xx", "3xx", "4xx", "5xx"}

// metric describes a counter or gauge.
type metric struct {
	desc      *prometheus.Desc
	valueType prometheus.ValueType
}

func newCounter(name, help string, labels ...string) metric {
	return metric{newDesc(name, help, labels...), prometheus.CounterValue}
}

func newGauge(name, help string, labels ...string) metric {
	return metric{newDesc(name, help, labels...), prometheus.GaugeValue}
}

func newDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("stadion_gateway_"+name, help, labels, nil)
}

var (
	requestsMetric = newCounter("requests_total", "Finished requests, TCP connections and UDP sessions.",
		"app", "version", "backend", "code")
	errorsMetric = newCounter("errors_total", "Responses with a 5xx status, and connections that reached no target.",
		"app", "version", "backend")
	receivedMetric = newCounter("received_bytes_total", "Payload received from clients.", "app", "version", "backend")
	sentMetric     = newCounter("sent_bytes_total", "Payload sent to clients.", "app", "version", "backend")
	latencyDesc    = newDesc("latency_seconds",
		"Time until the response headers arrive or a connection is established.",
		"app", "version", "backend")
	activeMetric  = newGauge("active_requests", "Running requests and connections.", "app", "version", "backend")
	targetsMetric = newGauge("targets", "Targets by state.", "app", "version", "backend", "state")

	readyMetric       = newGauge("ready", "Whether the health check passes.")
	connectionsMetric = newGauge("connections", "Open client connections.")
	rejectedMetric    = newCounter("rejected_connections_total", "Connections beyond --max_connections.")
	droppedLogMetric  = newCounter("access_log_dropped_total", "Access log entries that could not be written.")
	problemsMetric    = newGauge("problems", "Labels, routes, ports and certificates that do not work.", "app")
	expiryMetric      = newGauge("certificate_expiry_timestamp_seconds", "Time at which a certificate expires.",
		"source")
	expiringMetric = newGauge("certificates_expiring", "Certificates that expire soon or have expired.")

	apiCurrentMetric  = newGauge("api_current", "Whether the routing table follows the API.")
	apiStaleMetric    = newGauge("api_stale", "Whether the routes have been out of date for 20 seconds, or the credentials are rejected.")
	apiRejectedMetric = newGauge("api_credentials_rejected", "Whether the server rejects the gateway's credentials.")
	apiFailuresMetric = newCounter("api_failures_total", "Failed reads and broken event streams.")
	staleListsMetric  = newCounter("api_stale_lists_total", "App lists that were older than the known state.")
	retainedMetric    = newGauge("retained_targets", "Targets that are kept although the last list omitted them.")

	dnsResponsesMetric = newCounter("dns_responses_total", "DNS responses by response code.", "rcode")
	dnsTruncatedMetric = newCounter("dns_truncated_total", "DNS responses from which records were omitted.")
	dnsCacheMetric     = newCounter("dns_cache_lookups_total", "Cache lookups for forwarded DNS queries.", "result")
	dnsFailuresMetric  = newCounter("dns_forward_failures_total", "Forwarded DNS queries that failed.")
)

func (s Sources) metricsHandler() http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collector{s}, collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{
		ErrorHandling:       promhttp.ContinueOnError,
		MaxRequestsInFlight: maxConcurrentScrapes,
	})
}

// collector reads the metrics from the gateway's components at each scrape, so removed apps leave no series behind.
type collector struct{ Sources }

// Describe sends no descriptors, so Prometheus treats this as an unchecked collector.
func (collector) Describe(chan<- *prometheus.Desc) {}

// sink receives the samples of one scrape.
type sink chan<- prometheus.Metric

func (out sink) add(m metric, value float64, labels ...string) {
	// The only possible error is a label that is not valid UTF-8, such as a file name. That sample is omitted.
	if sample, err := prometheus.NewConstMetric(m.desc, m.valueType, value, labels...); err == nil {
		out <- sample
	}
}

func (c collector) Collect(samples chan<- prometheus.Metric) {
	out := sink(samples)
	stats := c.Proxy.Stats()
	out.add(readyMetric, boolValue(c.Proxy.Ready() == nil))
	out.add(connectionsMetric, float64(stats.Connections))
	out.add(rejectedMetric, float64(stats.RejectedConnections))
	out.add(droppedLogMetric, float64(stats.DroppedLogEntries))
	out.addCounts(stats.Unrouted, "", "", "")
	for i := range stats.Backends {
		out.addBackend(&stats.Backends[i])
	}
	out.addProblems(c.problems(tableOf(stats)))

	var expiring float64
	for _, cert := range c.Proxy.Certificates() {
		out.add(expiryMetric, float64(cert.NotAfter.Unix()), cert.Source)
		expiring += boolValue(isExpiring(cert))
	}
	out.add(expiringMetric, expiring)

	api := c.Watcher.Status()
	out.add(apiCurrentMetric, boolValue(api.IsConnected && api.Error == ""))
	out.add(apiStaleMetric, boolValue(api.IsStale))
	out.add(apiRejectedMetric, boolValue(api.IsRejected))
	out.add(apiFailuresMetric, float64(api.Failures))
	out.add(staleListsMetric, float64(api.StaleLists))
	out.add(retainedMetric, float64(api.RetainedTargets))

	if c.DNS != nil {
		dns := c.DNS.Stats()
		for rcode, n := range dns.Responses {
			out.add(dnsResponsesMetric, float64(n), rcode)
		}
		out.add(dnsTruncatedMetric, float64(dns.Truncated))
		out.add(dnsCacheMetric, float64(dns.CacheHits), "hit")
		out.add(dnsCacheMetric, float64(dns.CacheMisses), "miss")
		out.add(dnsFailuresMetric, float64(dns.ForwardFailures))
	}
}

func (out sink) addProblems(problems []routing.Problem) {
	byApp := map[string]float64{"": 0}
	for _, problem := range problems {
		if !problem.IsNote {
			byApp[string(problem.App)]++
		}
	}
	for app, n := range byApp {
		out.add(problemsMetric, n, app)
	}
}

func (out sink) addBackend(b *proxy.BackendStats) {
	name := b.Backend.Name
	out.addCounts(b.Local, string(b.Backend.App), "", name)
	for _, v := range b.Versions {
		out.addCounts(v.Counts, string(v.App), v.Version, name)

		var active int64
		byState := map[string]float64{stateUp: 0}
		for i := range b.Targets {
			if t := &b.Targets[i]; t.App == v.App && t.Version == v.Version {
				active += t.Active
				byState[targetState(t)]++
			}
		}

		out.add(activeMetric, float64(active), string(v.App), v.Version, name)
		for state, n := range byState {
			out.add(targetsMetric, n, string(v.App), v.Version, name, state)
		}
	}
}

// addCounts adds the traffic metrics of one app version. It adds nothing if there has been no traffic, because most
// gateways receive requests for only a few apps.
func (out sink) addCounts(counts proxy.Counts, app, version, backend string) {
	if counts.Total() == 0 {
		return
	}

	for class, n := range counts.ByClass {
		if n > 0 {
			out.add(requestsMetric, float64(n), app, version, backend, statusClasses[class])
		}
	}
	out.add(errorsMetric, float64(counts.Errors), app, version, backend)
	out.add(receivedMetric, float64(counts.BytesIn), app, version, backend)
	out.add(sentMetric, float64(counts.BytesOut), app, version, backend)

	buckets := map[float64]uint64{}
	var total uint64
	for i, n := range counts.LatencyBuckets {
		total += n
		if i < len(proxy.LatencyBounds) {
			buckets[proxy.LatencyBounds[i].Seconds()] = total
		}
	}
	histogram, err := prometheus.NewConstHistogram(latencyDesc, total, counts.LatencySum.Seconds(), buckets,
		app, version, backend)
	if err == nil {
		out <- histogram
	}
}

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
