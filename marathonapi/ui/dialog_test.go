package ui

import (
	"testing"

	"stadion/marathonapi/types"
)

func TestOutagePromisesNoReplacementAfterALostMajority(t *testing.T) {
	q := dialog{Plan: types.Plan{Apps: []types.PlannedApp{{ID: "/etcd", IsDown: true, StaysDown: true}, {ID: "/db", IsDown: true}}}}

	const want = "etcd loses the majority of its members and stays down. db stops before its replacement starts."
	if got := q.Outage(); got != want {
		t.Errorf("Outage() = %q, want %q", got, want)
	}
}
