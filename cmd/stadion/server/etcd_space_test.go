package server

import (
	"testing"
	"testing/fstest"

	"stadion/leader/machine"
	"stadion/leader/store"
)

func TestCapacity(t *testing.T) {
	const mib = 1 << 20
	for name, c := range map[string]struct {
		budget Budget
		space  store.Space
		want   machine.CapacityReport
	}{
		"etcd is smaller": {Budget{UserPercent: 50}, store.Space{Quota: 192 * mib, Used: 3*mib + 1},
			machine.CapacityReport{Budget: 64 * mib, UserBudget: 32 * mib, StoreQuota: 192 * mib, StoreUsed: 3 * mib}},
		"quota is unknown": {Budget{UserPercent: 25}, store.Space{},
			machine.CapacityReport{Budget: 128 * mib, UserBudget: 32 * mib}},
		"configured, etcd is full": {Budget{State: 500 * mib, UserPercent: 100}, store.Space{Quota: mib, Full: true},
			machine.CapacityReport{Budget: 500 * mib, UserBudget: 500 * mib, StoreQuota: mib, StoreUsed: mib}},
	} {
		if got := c.budget.capacity(1024*mib, c.space); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestSystemMemory(t *testing.T) {
	for name, c := range map[string]struct {
		files map[string]string
		want  int
	}{
		"nothing is known": {nil, noMemoryLimit},
		"machine":          {map[string]string{"proc/meminfo": "MemTotal:   2048 kB\nMemFree: 1 kB\n"}, 2 << 20},
		"cgroup v2, limit of an ancestor": {map[string]string{"proc/self/cgroup": "0::/a/b\n",
			"sys/fs/cgroup/a/b/memory.max": "max\n", "sys/fs/cgroup/a/memory.max": "4096\n"}, 4096},
		"cgroup v1 in a container": {map[string]string{"proc/self/cgroup": "5:cpu:/x\n4:memory:/docker/1\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "8192\n"}, 8192},
	} {
		root := fstest.MapFS{}
		for file, text := range c.files {
			root[file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := systemMemory(root); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
