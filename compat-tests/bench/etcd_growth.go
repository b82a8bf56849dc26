package main

import (
	"context"
	"fmt"
	"net/http"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// measureEtcdGrowth checks that the server's own compaction limits the size of etcd's database. The limit itself depends on the
// speed of the machine, because the server keeps about ten seconds of history. Without compaction, the result is 2.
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

	if _, err := w.do(http.MethodPost, "/v2/apps", app("/big", 0)); err != nil {
		return err
	}

	instances := min(b.instances, 20_000)
	var sizes, updates [2]float64
	wanted := float64(b.changes)
	for half := range sizes {
		if updates[half], err = w.scaleUpAndDown("/big", instances, wanted); err != nil {
			return err
		}
		if sizes[half], err = dbSize(db, w.etcd.readyText); err != nil {
			return err
		}
		wanted = 2 * updates[half]
	}

	details := fmt.Sprintf("%d instances; %s MiB after %.0f status changes, and %s MiB after %.0f", instances,
		formatNumber(sizes[0]/(1<<20)), updates[0], formatNumber(sizes[1]/(1<<20)), updates[1])
	b.record("etcd-file-increase", details, sizes[1]/sizes[0])
	return nil
}

// scaleUpAndDown scales an app to the given count and back to zero until the server has received the wanted number of status
// updates in total. It returns the actual total.
func (w *cluster) scaleUpAndDown(id string, instances int, wanted float64) (float64, error) {
	for {
		updates, err := w.updateCount()
		if err != nil || updates >= wanted {
			return updates, err
		}

		for _, n := range []int{instances, 0} {
			if err := w.scale(id, n); err != nil {
				return 0, err
			}
		}
	}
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
