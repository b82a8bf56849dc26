package explain

import (
	"fmt"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/deployments"
)

// VersionChange describes the change that created a version of an app or pod. Diagnoses and the history share it.
type VersionChange struct {
	Verb   string // in the past tense, such as "scaled"
	Detail string // such as "from 3 to 9"; may be empty
}

// Of returns the change as a clause with an object, such as "scaled /web from 3 to 9". The object may be empty.
func (c VersionChange) Of(object string) string {
	return strings.Join(strings.Fields(c.Verb+" "+object+" "+c.Detail), " ")
}

// DescribeVersion describes the change that created a version. The previous version is nil if none is stored.
func DescribeVersion(previous, v core.RunSpec) VersionChange {
	info := v.SpecVersionInfo()
	isCreation := previous == nil || info.RecreatedAt == v.SpecVersion()

	switch {
	case isCreation && info.RestoredFrom != 0 && previous != nil:
		return VersionChange{"restored", "as " + format.Version(v)}
	case isCreation:
		return VersionChange{"deployed", "as " + format.Version(v)}
	case v.InstanceCount() == 0 && previous.InstanceCount() > 0:
		return VersionChange{Verb: "suspended"}
	case info.RestoredFrom != 0 && isWithdrawalOfRestart(previous, v):
		return VersionChange{"kept", "unchanged after a stopped restart"}
	case info.RestoredFrom != 0:
		return VersionChange{"rolled back", "to " + format.VersionNumber(info.RestoredFrom)}
	case previous.SameConfig(v) && previous.SpecVersionInfo().Engine != info.Engine:
		return VersionChange{"moved", "to " + DescribeStoredEngine(v)}
	case !deployments.HasSameConfig(previous, v):
		return VersionChange{"updated", "to " + format.Version(v)}
	case info.LastConfigChangeAt == v.SpecVersion():
		return VersionChange{Verb: "restarted"}
	case previous.InstanceCount() != v.InstanceCount():
		return VersionChange{"scaled", fmt.Sprintf("from %d to %d", previous.InstanceCount(), v.InstanceCount())}
	}
	return VersionChange{Verb: "updated"}
}

// isWithdrawalOfRestart reports whether the server has created the copy v of an earlier version without changing the configuration.
func isWithdrawalOfRestart(previous, v core.RunSpec) bool {
	info := v.SpecVersionInfo()
	return info.By.Client == core.ClientServer && previous.SpecVersionInfo().Engine == info.Engine && deployments.HasSameConfig(previous, v)
}

// DescribeStoredEngine names the engine that a version of a spec was moved to.
func DescribeStoredEngine(spec core.RunSpec) string {
	if engine := spec.SpecVersionInfo().Engine; engine != "" {
		return engine
	}
	return "its default engine"
}
