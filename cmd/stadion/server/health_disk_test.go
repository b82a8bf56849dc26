package server

import (
	"strings"
	"testing"
)

func TestSlowDiskNeedsSeveralSlowWrites(t *testing.T) {
	now := parseSyncTotals(strings.NewReader("etcd_disk_wal_fsync_duration_seconds_sum 50\n" +
		"etcd_disk_wal_fsync_duration_seconds_count 100\n"))
	for earlier, want := range map[syncTotals]bool{
		{count: 90, seconds: 43}:   true,
		{count: 90, seconds: 49.9}: false,
		{count: 99, seconds: 43}:   false, // one stall
		{count: 900, seconds: 500}: false, // The member has restarted.
		{}:                         false,
	} {
		if got := now.isSlowSince(earlier); got != want {
			t.Errorf("isSlowSince(%+v) = %t, want %t", earlier, got, want)
		}
	}
}
