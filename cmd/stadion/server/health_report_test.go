package server

import (
	"context"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/leader/store/etcdtest"
)

// A shutdown revokes the returned lease. Without it, a server that was stopped on purpose is reported as down for an hour.
func TestInterruptedReportKeepsItsLease(t *testing.T) {
	h := &healthCheck{client: etcdtest.Start(t).Client(t), identity: "server:8080"}
	ctx, shutDown := context.WithCancel(etcdtest.Context(t))
	defer shutDown()
	lease, err := h.writeReport(ctx, clientv3.NoLease, "first")
	if err != nil {
		t.Fatal(err)
	}

	shutDown()
	if got, _ := h.writeReport(ctx, lease, "second"); got != lease {
		t.Errorf("the interrupted write returns the lease %d, want %d", got, lease)
	}

	// An expired lease is replaced.
	ctx = etcdtest.Context(t)
	if _, err := h.client.Revoke(ctx, lease); err != nil {
		t.Fatal(err)
	}
	if _, err := h.writeReport(ctx, lease, "third"); err != nil {
		t.Errorf("write after the lease has expired: %v", err)
	}
}
