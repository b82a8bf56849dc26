package overview

import (
	"testing"

	"stadion/marathonapi/types"
)

func TestUncompactedEtcdIsAProblemOnceItGrows(t *testing.T) {
	for etcd, want := range map[types.Etcd]int{
		{QuotaBytes: 100, UsedBytes: 45, CompactionError: "shared"}:             1,
		{QuotaBytes: 100, UsedBytes: 30, CompactionError: "shared"}:             0,
		{QuotaBytes: 100, CompactionError: "denied", IsCompactionFailing: true}: 1,
		{QuotaBytes: 100, UsedBytes: 45}:                                        0,
	} {
		if got := compactionProblems(etcd); len(got) != want {
			t.Errorf("compactionProblems(%+v) = %q, want %d", etcd, got, want)
		}
	}
}
