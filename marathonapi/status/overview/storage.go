package overview

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

const (
	// budgetFullPercent is the percentage of the state budget above which the budget is reported as exhausted. It is
	// below 100 because requests that would exceed the budget are rejected, so the usage may never reach the limit.
	budgetFullPercent = 95
	// fileFullPercent is a percentage of etcd's quota. A database file that is larger than this is reported as a
	// problem.
	fileFullPercent = 90
	// uncompactedPercent is a percentage of etcd's quota. It is above the default state budget, and below the share at which
	// writes are throttled.
	uncompactedPercent = 40
	maxLargestPaths    = 5 // maximum number of paths that LargestUsage returns
)

// StorageStatus returns the usage of the state budget and of etcd.
func (s *Service) StorageStatus(snap *state.Snapshot) types.Storage {
	c := snap.Capacity()
	return types.Storage{
		StateBytes:      snap.Usage(core.WholeTree),
		BudgetBytes:     c.Budget,
		UserBudgetBytes: c.UserBudget,
		Etcd:            s.Etcd(),
	}
}

// LargestUsage lists the top-level groups, apps and jobs that use the most of the state budget. A group includes its jobs.
func LargestUsage(snap *state.Snapshot) (list []core.PathUsage) {
	bytesByID := map[core.PathID]int{}
	for _, u := range snap.UsageByPath(core.WholeTree) {
		id := core.PathInGroup(u.Path)
		isRoot := u.Path == core.Root || u.Path == core.JobsRoot
		if !isRoot && id.Parent() == core.Root {
			bytesByID[id] += u.Bytes
		}
	}

	for id, bytes := range bytesByID {
		list = append(list, core.PathUsage{Path: id, Bytes: bytes})
	}
	slices.SortFunc(list, func(a, b core.PathUsage) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Path, b.Path))
	})
	return list[:min(len(list), maxLargestPaths)]
}

// StorageProblems describes each storage problem that prevents the leader from accepting changes, and how to fix it.
func StorageProblems(s types.Storage) (problems []string) {
	const guide = `See "Recovering from a full etcd" in the manual.`
	etcd := s.Etcd
	hasQuota := etcd.QuotaBytes != 0

	switch {
	case etcd.Full:
		problems = append(problems, "etcd is full (NOSPACE alarm) and rejects all writes, so failed tasks are not "+
			"replaced. Compact and defragment it, then disarm the alarm. "+guide)
	case etcd.UnresponsiveSeconds > 0:
		problems = append(problems, fmt.Sprintf("etcd has not responded for %s, so changes are rejected, failed tasks "+
			"are not replaced, and the state shown may be outdated. Check that a majority of its members is running "+
			"and reachable.", format.Duration(time.Duration(etcd.UnresponsiveSeconds)*time.Second)))
	case etcd.WriteError != "":
		problems = append(problems, format.Sentence("etcd does not accept writes: "+etcd.WriteError))
	case hasQuota && etcd.UsedBytes > etcd.QuotaBytes*state.StoreRejectPercent/100:
		problems = append(problems, fmt.Sprintf("etcd is almost full: %s of its quota of %s are in use, so new work is "+
			"rejected. %s", format.Bytes(etcd.UsedBytes), format.Bytes(etcd.QuotaBytes), guide))
	case hasQuota && etcd.FileBytes > etcd.QuotaBytes*fileFullPercent/100:
		problems = append(problems, fmt.Sprintf("etcd's database file is close to its quota (%s of %s), although only "+
			"%s are in use. Defragment it. %s", format.Bytes(etcd.FileBytes), format.Bytes(etcd.QuotaBytes),
			format.Bytes(etcd.UsedBytes), guide))
	}

	if s.BudgetBytes > 0 && s.StateBytes > s.BudgetBytes*budgetFullPercent/100 {
		problems = append(problems, fmt.Sprintf("The state budget is exhausted: %s of %s are in use, so new work is "+
			"rejected. Delete apps, jobs or runs, or raise the budget.", format.Bytes(s.StateBytes),
			format.Bytes(s.BudgetBytes)))
	}
	return problems
}

// compactionProblems reports an etcd that grows because nothing compacts it. The leader still accepts changes at that size, so
// this is not a storage problem.
func compactionProblems(etcd types.Etcd) []string {
	// An etcd that Stadion leaves alone on purpose may compact itself. Only its size shows that it does not.
	isGrowing := etcd.QuotaBytes != 0 && etcd.UsedBytes > etcd.QuotaBytes*uncompactedPercent/100
	switch {
	case etcd.IsCompactionFailing:
		return []string{"Stadion cannot compact etcd, which will therefore fill up: " + etcd.CompactionError + "."}
	case etcd.CompactionError == "" || !isGrowing:
		return nil
	}

	return []string{fmt.Sprintf("etcd uses %s of its quota of %s, and Stadion cannot compact it: %s.",
		format.Bytes(etcd.UsedBytes), format.Bytes(etcd.QuotaBytes), etcd.CompactionError)}
}
