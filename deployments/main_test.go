package deployments

import (
	"flag"
	"os"
	"testing"
)

// schedules is the default number of random schedules per property, which -rapid.checks overrides. Together with the
// worlds of leader/simulation, each test run covers more than ten thousand.
const schedules = "5000"

func TestMain(m *testing.M) {
	flag.Parse()
	asked := false
	flag.Visit(func(f *flag.Flag) { asked = asked || f.Name == "rapid.checks" })
	if !asked {
		if err := flag.Set("rapid.checks", schedules); err != nil {
			panic(err)
		}
	}
	os.Exit(m.Run())
}
