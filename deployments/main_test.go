package deployments

import (
	"flag"
	"os"
	"testing"
)

var isStatistical = flag.Bool("statistical", false, "Also run the statistical tests, and try more random schedules")

// These are the numbers of random schedules per property, unless -rapid.checks overrides them.
const (
	quickSchedules       = "1000"
	statisticalSchedules = "5000"
)

func TestMain(m *testing.M) {
	flag.Parse()

	schedules := quickSchedules
	if *isStatistical {
		schedules = statisticalSchedules
	}

	asked := false
	flag.Visit(func(f *flag.Flag) { asked = asked || f.Name == "rapid.checks" })
	if !asked {
		if err := flag.Set("rapid.checks", schedules); err != nil {
			panic(err)
		}
	}
	os.Exit(m.Run())
}
