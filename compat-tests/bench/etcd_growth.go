package main

import (
	"context"
	"fmt"
	"net/http"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// measureEtcdGrowth measures the growth of etcd's database under the server's own compaction. It scales an app up and down
// until the configured number of status updates has been stored.
func (b *bench) measureEtcdGrowth() error {
	w, err := newCluster(b.agents)
	if err != nil {
		return err
	}
	defer w.close()
	db, err := w.etcdClient()
	if err != nil {
		return err
	}
	defer db.Close()
	if err := w.launch("/warm", 1000); err != nil {
		return err
	}
	if _, err := compactedSize(db, w.etcd.readyText); err != nil {
		return err
	}
	start, err := dbSize(db, w.etcd.readyText)
	if err != nil {
		return err
	}
	if _, err := w.do(http.MethodPost, "/v2/apps", app("/big", 0)); err != nil {
		return err
	}
	perRound, peak, updates := min(b.instances, 20_000), start, 0.0
	for updates < float64(b.changes) {
		for _, n := range []int{perRound, 0} {
			if err := w.scale("/big", n); err != nil {
				return err
			}
			size, err := dbSize(db, w.etcd.readyText)
			if err != nil {
				return err
			}
			peak = max(peak, size)
		}
		if updates, err = w.updateCount(); err != nil {
			return err
		}
	}
	details := fmt.Sprintf("%.0f status changes of %d instances; from %s to %s MiB", updates, perRound,
		formatNumber(start/(1<<20)), formatNumber(peak/(1<<20)))
	b.record("etcd-file-increase", details, (peak-start)/(1<<20))
	return nil
}

func dbSize(db *clientv3.Client, endpoint string) (float64, error) {
	s, err := db.Status(context.Background(), endpoint)
	if err != nil {
		return 0, err
	}
	return float64(s.DbSize), nil
}

// updateCount returns the number of status updates that the server has received.
func (w *cluster) updateCount() (n float64, err error) {
	m, err := w.metrics()
	for _, state := range []string{"starting", "running", "killing", "killed"} {
		n += m["mesos.task-updates.task-"+state+".counter"]
	}
	return n, err
}
