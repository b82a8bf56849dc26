package metrics

import (
	"strings"
	"testing"
)

func TestSeriesAreEscapedAndGroupedByFamily(t *testing.T) {
	var out strings.Builder
	err := New("my-site").WriteSeries(&out, func(s *Series) {
		s.Add(JobFailures, 1, "a\"b\\c\n")
		s.Add(AppCPUsUsed, 0.25, "/web")
		s.Add(AppRelease, 1, "/web", "Canary")
		s.Add(JobFailures, 2, "/d")
		s.Add(LastBackup, 1_800_000_000)
	})
	if err != nil {
		t.Fatal(err)
	}

	for _, want := range []string{
		`# TYPE my_site_stadion_job_failures_total counter
my_site_stadion_job_failures_total{job_name="a\"b\\c\n"} 1
my_site_stadion_job_failures_total{job_name="/d"} 2`,
		`my_site_stadion_app_cpus_used{app="/web"} 0.25`,
		`my_site_stadion_app_release{app="/web",state="Canary"} 1`,
		`my_site_stadion_backup_timestamp_seconds 1800000000`,
	} {
		if !strings.Contains(out.String(), "\n"+want+"\n") {
			t.Errorf("%s is missing from:\n%s", want, &out)
		}
	}
}

func TestAppendValue(t *testing.T) {
	for value, want := range map[float64]string{
		0: "0", 100: "100", 0.0123: "0.0123", 10.5: "10.5", 0.30000000000000004: "0.3", 9.9999999: "10", -0.5: "-0.5", 1e30: "1e+30",
	} {
		if got := string(appendValue(nil, value)); got != want {
			t.Errorf("appendValue(%v) = %s, want %s", value, got, want)
		}
	}
}
