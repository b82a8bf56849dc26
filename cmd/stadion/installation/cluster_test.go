package installation

import (
	"strings"
	"testing"
	"time"
)

func TestCloneIsDistinguishedFromRestart(t *testing.T) {
	for processes, wantClone := range map[string]bool{"aaa": false, "aabbcdefghijkl": false, "aba": true, "abcaa": true} {
		var stored Record
		for process := range strings.SplitSeq(processes, "") {
			stored = Record{Process: process, ReportedAt: time.Now()}.following(stored)
		}
		if stored.ClonedAt.IsZero() == wantClone || len(stored.Earlier) > maxEarlierProcesses {
			t.Errorf("after reports of %s, the record is %+v, want a clone: %t", processes, stored, wantClone)
		}
	}
}
