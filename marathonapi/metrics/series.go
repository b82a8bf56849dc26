package metrics

import (
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"sync"
)

// Family identifies a metric that has one series per app, job or etcd member. It exists only in the Prometheus format.
type Family int

// The values of Family, which the table families describes.
const (
	AppDesired Family = iota
	AppRunning
	AppHealthy
	AppRecentFailures
	AppRelease
	AppCPUsUsed
	AppCPUsRequested
	AppMemoryUsed
	AppMemoryRequested
	JobActiveRuns
	JobSuccesses
	JobFailures
	JobLastSuccess
	MemberUp
	MemberLeader
	MemberFileSize
	LastBackup
	familyCount
)

// FamilyInfo describes a Family. A name that ends with "_total" is that of a counter. The other families are gauges.
type FamilyInfo struct {
	Name   string
	Labels []string
	Help   string
}

var (
	byApp    = []string{"app"}
	byJob    = []string{"job_name"} // Prometheus reserves the label "job" for the scrape configuration.
	byMember = []string{"member"}
)

var families = [familyCount]FamilyInfo{
	AppDesired: {"app_instances_desired", byApp, "Number of instances that the app or pod should have."},
	AppRunning: {"app_instances_running", byApp, "Number of running instances."},
	AppHealthy: {"app_instances_healthy", byApp,
		"Number of instances that run, pass any checks and do not keep crashing. Absent while the app's status is Unknown."},
	AppRecentFailures: {"app_recent_failures", byApp,
		"Failures of the current configuration in the last 10 minutes, among the last 20 terminated instances. Absent if there are none."},
	AppRelease: {"app_release", []string{"app", "state"},
		"1 for the state Waiting, Canary, Rolling, Failed (rolled back) or Deploying (any other deployment). Absent otherwise."},
	AppCPUsUsed:        {"app_cpus_used", byApp, "CPUs that the measured instances use. Absent if no instance has been measured."},
	AppCPUsRequested:   {"app_cpus_requested", byApp, "CPUs that the measured instances request."},
	AppMemoryUsed:      {"app_memory_used_bytes", byApp, "Memory that the measured instances use."},
	AppMemoryRequested: {"app_memory_requested_bytes", byApp, "Memory that the measured instances request."},

	JobActiveRuns:  {"job_runs_active", byJob, "Number of unfinished runs of the job or workflow."},
	JobSuccesses:   {"job_successes_total", byJob, "Number of successful runs."},
	JobFailures:    {"job_failures_total", byJob, "Number of failed runs."},
	JobLastSuccess: {"job_last_success_timestamp_seconds", byJob, "Unix time of the last successful run; 0 if there was none."},

	MemberUp:       {"etcd_member_up", byMember, "1 if the etcd member responds to this server and has a leader. Absent if unknown."},
	MemberLeader:   {"etcd_member_leader", byMember, "1 if the member is the leader of etcd."},
	MemberFileSize: {"etcd_member_file_bytes", byMember, "Size of the member's database file."},
	LastBackup:     {"backup_timestamp_seconds", nil, "Unix time of this server's newest scheduled backup. Absent if there is none."},
}

// PrometheusName returns the name under which a registry with the given prefix exports the family.
func (f Family) PrometheusName(prefix string) string {
	return PrometheusName(prefix, "stadion."+families[f].Name)
}

// Families describes all families under their exported names, in the order of their constants.
func (r *Registry) Families() []FamilyInfo {
	all := families
	for n := range all {
		all[n].Name = Family(n).PrometheusName(r.prefix)
	}
	return all[:]
}

// Series collects the samples of one scrape. It writes the text format directly, because the Prometheus library allocates, hashes
// and sorts every sample, which is too slow for thousands of apps.
type Series struct {
	families []FamilyInfo
	lines    [familyCount][]byte // The format requires the lines of a family to be adjacent.

	lastLabel, lastEscaped string // argument and result of the last call of escape
}

var (
	seriesPool   = sync.Pool{New: func() any { return new(Series) }}
	labelEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)
)

// Add adds a sample. It takes one value for each label of the family.
func (s *Series) Add(family Family, value float64, labels ...string) {
	info := &s.families[family]
	line := s.lines[family]
	line = append(line, info.Name...)

	separator := byte('{')
	for n, name := range info.Labels {
		line = append(line, separator)
		line = append(line, name...)
		line = append(line, `="`...)
		line = append(line, s.escape(labels[n])...)
		line = append(line, '"')
		separator = ','
	}
	if len(info.Labels) > 0 {
		line = append(line, '}')
	}

	line = append(line, ' ')
	line = appendValue(line, value)
	line = append(line, '\n')
	s.lines[family] = line
}

// appendValue appends a value. It rounds fractions to six decimal places, so that sums of CPUs show no rounding errors.
func appendValue(line []byte, value float64) []byte {
	if whole := int64(value); float64(whole) == value {
		return strconv.AppendInt(line, whole, 10)
	}

	const million = 1_000_000
	if value > 0 && value < million {
		return strconv.AppendFloat(line, math.Round(value*million)/million, 'f', -1, 64)
	}
	return strconv.AppendFloat(line, value, 'g', -1, 64)
}

// escape escapes the value of a label. It reuses its last result, because the samples of one app follow each other.
func (s *Series) escape(label string) string {
	if label != s.lastLabel {
		s.lastLabel, s.lastEscaped = label, labelEscaper.Replace(label)
	}
	return s.lastEscaped
}

// WriteSeries writes the samples that collect adds in the Prometheus text format. No sample outlives the call.
func (r *Registry) WriteSeries(w io.Writer, collect func(*Series)) error {
	s := seriesPool.Get().(*Series)
	defer seriesPool.Put(s)

	s.families = r.Families()
	for n, family := range s.families {
		kind := "gauge"
		if strings.HasSuffix(family.Name, "_total") {
			kind = "counter"
		}
		s.lines[n] = fmt.Appendf(s.lines[n][:0], "# HELP %s %s\n# TYPE %s %s\n", family.Name, family.Help, family.Name, kind)
	}

	collect(s)
	for _, lines := range s.lines {
		if _, err := w.Write(lines); err != nil {
			return fmt.Errorf("write metrics: %w", err)
		}
	}
	return nil
}
