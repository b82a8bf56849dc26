package main

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// changeTimer times changes to the group tree. Each change is followed by a put of 1,000 bytes into the same etcd. Noise
// from the disk and the machine affects both equally, so growth is measured on their ratio.
type changeTimer struct {
	*cluster
	etcd *clientv3.Client
	puts int
}

func (b *bench) newChangeTimer(flags ...string) (*changeTimer, error) {
	w, err := newCluster(1, flags...)
	if err != nil {
		return nil, err
	}
	c, err := w.etcdClient()
	if err != nil {
		w.close()
		return nil, err
	}
	return &changeTimer{cluster: w, etcd: c}, nil
}

func (c *changeTimer) close() {
	_ = c.etcd.Close()
	c.cluster.close()
}

// timeRelativeToPut runs change repeatedly and returns its median duration, both relative to a put and in milliseconds.
func (c *changeTimer) timeRelativeToPut(rounds int, change func(i int) error) (ratio, ms float64, err error) {
	var ours, puts []float64
	text := strings.Repeat("x", 1000)
	for i := range rounds {
		began := time.Now()
		if err := change(i); err != nil {
			return 0, 0, err
		}
		ours = append(ours, time.Since(began).Seconds()*1000)
		c.puts++
		began = time.Now()
		if _, err := c.etcd.Put(context.Background(), "/raw/"+strconv.Itoa(c.puts), text); err != nil {
			return 0, 0, err
		}
		puts = append(puts, time.Since(began).Seconds()*1000)
	}
	return median(ours) / median(puts), median(ours), nil
}

// edit changes the command of an app that has no instances.
func (c *changeTimer) edit(id string, k int) error {
	_, err := c.do(http.MethodPut, "/v2/apps"+id, map[string]any{"cmd": "sleep " + strconv.Itoa(k)})
	return err
}

// growthOfVersions measures the time to update an app as its number of versions grows.
func (b *bench) growthOfVersions() error {
	most := b.versions[len(b.versions)-1]
	c, err := b.newChangeTimer("--zk_max_versions", strconv.Itoa(2*most))
	if err != nil {
		return err
	}
	defer c.close()
	var x, y, ms []float64
	for _, n := range b.versions {
		// Each update adds a version, so spread the updates over enough apps that each grows by at most a tenth (but by
		// at least one version).
		apps := (b.samples + max(n/10, 1) - 1) / max(n/10, 1)
		name := func(k int) string { return fmt.Sprintf("/v%d/app-%d", n, k) }
		if err := c.postMany(fmt.Sprintf("/v%d", n), apps, 0, clients); err != nil {
			return err
		}
		for k := range apps {
			for v := 1; v < n; v++ {
				if err := c.edit(name(k), v); err != nil {
					return err
				}
			}
		}
		ratio, t, err := c.timeRelativeToPut(b.samples, func(i int) error { return c.edit(name(i%apps), n+i) })
		if err != nil {
			return err
		}
		x, y, ms = append(x, float64(n)), append(y, ratio), append(ms, t)
	}
	b.record("update-growth-versions", formatPoints(x, "versions", ms, "ms"), slope(x, y))
	return nil
}

// growthOfGroups measures the time of a change deep in the tree and in a group with many apps. It reports the
// steeper of the two slopes.
func (b *bench) growthOfGroups() error {
	c, err := b.newChangeTimer()
	if err != nil {
		return err
	}
	defer c.close()
	var depths, deep, deepMs, many, manyMs []float64
	for n := 1; n <= 32; n *= 2 {
		group := strings.Repeat("/group", n)
		if err := c.postMany(group, 1, 0, 1); err != nil {
			return err
		}
		ratio, t, err := c.timeRelativeToPut(b.samples, func(i int) error { return c.edit(group+"/app-0", i) })
		if err != nil {
			return err
		}
		depths, deep, deepMs = append(depths, float64(n)), append(deep, ratio), append(deepMs, t)
	}
	var sizes []float64
	for _, n := range b.apps {
		group := fmt.Sprintf("/wide%d", n)
		if err := c.postMany(group, n, 0, clients); err != nil {
			return err
		}
		ratio, t, err := c.timeRelativeToPut(b.samples, func(i int) error {
			return c.edit(fmt.Sprintf("%s/app-%d", group, i%n), i)
		})
		if err != nil {
			return err
		}
		sizes, many, manyMs = append(sizes, float64(n)), append(many, ratio), append(manyMs, t)
	}
	details := formatPoints(depths, "levels", deepMs, "ms") + "; " + formatPoints(sizes, "apps", manyMs, "ms")
	b.record("update-growth-groups", details, max(slope(depths, deep), slope(sizes, many)))
	return nil
}
