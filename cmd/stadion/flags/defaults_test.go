package flags

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// protections names the tests of what Marathon's default protects, for each default of Stadion that departs from it.
var protections = map[string][]string{
	"--launch_tokens":                     {"leader/machine.TestSlowStartsAreLaunchedOnlyOnce"},
	"--max_instances_per_offer":           {"leader/machine.TestDefaultPlacementOfBulkLaunch"},
	"--min_revive_offers_interval":        {"leader/machine.TestRevivesDoNotGrowWithDemand"},
	"--leader_proxy_max_open_connections": {"marathonapi/handlers/forward.TestProxyLimitsConnections"},

	"only-failures-increase-backoff": {"leader/machine.TestCrashLoopSlowsDownToTheMaximumDelay"},
	"instances-are-spread":           {"leader/machine.TestDefaultPlacementUsesTheOffersAtHand"},
	"failing-agent-is-avoided":       {"leader/machine.TestRetryReturnsToTheOnlyAgentThatFits"},
	"group-by-prefers-unused-values": {"leader/machine.TestGroupByDoesNotWaitForUnsuitableAgents"},
	"safe-mode": {"leader/machine.TestMassLossNeedsMostAgents", "leader/machine.TestMassLossTimesOut",
		"leader/machine.TestOrdinaryFailuresAreNotAnOutage"},
	"unreachable-timers":             {"leader/machine.TestUnreachableRows"},
	"upgrade-without-spare-capacity": {"deployments.TestUpgradeWithoutMesosHealthStartsFirst"},
	"readiness-of-every-launch":      {"leader/machine.TestEachLaunchMustBecomeReady"},
	"kill-delay": {"compat-tests/recorded/impatient.TestScriptsEndAsWithMarathon",
		"leader/machine.TestKillDelayDoesNotProlongOutage"},
	"new-task-starting":            {"leader/machine.TestHiddenStartEnds"},
	"health-survives-failover":     {"leader/machine.TestHealthAcrossFailover"},
	"probe-requests":               {"leader/probe.TestHealthVerdicts", "leader/probe.TestSloppyResponses"},
	"omission-keeps-volumes":       {"leader/machine.TestOrphanedVolume", "leader/machine.TestReleasingVolumeRevivesOffers"},
	"resident-waits-for-its-agent": {"leader/machine.TestGoneByOperator"},
	"external-volume-stops-first":  {"leader/machine/explorer.TestExplore"},
	"unknown-tasks-keep-running": {"leader/machine.TestTasksThatStadionReplacedAreStillKilledAfterATakeover",
		"leader/machine.TestRedefinedSingletonReplacesItsUnknownTask"},
	"lost-master":          {"cmd/stadion/server.TestLeaderMakesWayOnlyForABetterServer"},
	"secrets-are-required": {"leader/secrets.TestCachedValuesOutlastAnOutage", "leader/machine.TestUpgradeKeepsInstancesUntilSecretArrives"},
	"state-budget":         {"marathonapi/jobs.TestFullBudgetAllowsRemediesAndReplacesTasks"},
}

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestFlagsHaveMarathonsDefaultOrATest(t *testing.T) {
	for line := range strings.Lines(readText(t, "testdata/marathon-1.11-defaults.txt")) {
		name, want, _ := strings.Cut(strings.TrimSpace(line), " ")
		f, _ := Server.Lookup(name)

		_, hasTest := protections["--"+name]
		if isDifferent := f.Default != want; isDifferent != hasTest {
			t.Errorf("--%s defaults to %q, and to %q in Marathon; list it in protections exactly if these differ", name, f.Default, want)
		}
	}
}

func TestEveryDifferentDefaultHasAPrice(t *testing.T) {
	_, section, _ := strings.Cut(readText(t, "../docs/reference-differences.md"), "\n## The price of different defaults\n")
	section, _, _ = strings.Cut(section, "\n## ")

	var got []string
	for _, row := range regexp.MustCompile("(?m)^\\| `([^`]+)`").FindAllStringSubmatch(section, -1) {
		got = append(got, row[1])
	}
	slices.Sort(got)

	if want := slices.Sorted(maps.Keys(protections)); !slices.Equal(got, want) {
		t.Errorf("reference-differences.md names the price of %q, want %q", got, want)
	}
}

func TestProtectionsHaveTests(t *testing.T) {
	for name, tests := range protections {
		for _, test := range tests {
			folder, function, _ := strings.Cut(test, ".")
			files, _ := filepath.Glob(filepath.Join("../../..", folder, "*_test.go")) // The pattern is valid.

			isDefinedIn := func(file string) bool { return strings.Contains(readText(t, file), "\nfunc "+function+"(") }
			if !slices.ContainsFunc(files, isDefinedIn) {
				t.Errorf("the test %s of %s does not exist", test, name)
			}
		}
	}
}
