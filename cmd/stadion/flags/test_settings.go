package flags

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// testSettings lists the constants that tests must change in a server's process in order to reach a case quickly.
var testSettings = map[string]func(s *Settings, n int){
	"alerts_speedup":      func(s *Settings, n int) { s.Alerts.Speedup = n },
	"etcd_early_takeover": func(s *Settings, n int) { s.Store.EarlyTakeover = n != 0 },
	"etcd_max_txn_ops":    func(s *Settings, n int) { s.Store.MaxTxnOps = n },
	"job_max_runs":        func(s *Settings, n int) { s.Machine.Jobs.MaxRuns = n },
}

func testSettingsFlag(s *Settings) Flag {
	f := ListVar(&s.TestSettings, "test_settings", "",
		"Comma-separated NAME=NUMBER pairs with which Stadion's own tests change constants")
	f.IsHidden = true
	return f
}

func (s *Settings) applyTestSettings() error {
	for _, pair := range s.TestSettings {
		name, value, _ := strings.Cut(pair, "=")
		n, err := strconv.Atoi(value)
		if err != nil || n < 0 || testSettings[name] == nil {
			return fmt.Errorf("invalid value %q of --test_settings: expected NAME=NUMBER with one of the names %s", pair,
				strings.Join(slices.Sorted(maps.Keys(testSettings)), ", "))
		}
		testSettings[name](s, n)
	}
	return nil
}
