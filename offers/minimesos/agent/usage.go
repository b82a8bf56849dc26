package agent

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"github.com/prometheus/procfs"
)

// ticksPerSecond is the number of clock ticks per second in the CPU times of /proc. It is the same on all supported
// architectures.
const ticksPerSecond = 100

// Usage holds the resource counters of a task.
type Usage struct {
	FrameworkID, TaskID        string
	UserSeconds, SystemSeconds float64 // CPU time since the task started
	RSSBytes                   uint64  // anonymous memory, which is what a memory cgroup reports as RSS
}

// Usage measures the running tasks. A task that cannot be measured is omitted. For a task that runs as a process, the
// usage includes the process's descendants and its shim. The shim is included because it corresponds to the executor in
// Mesos.
func (a *Agent) Usage(ctx context.Context) (all []Usage) {
	var children map[int][]int // read once, for the first task that needs it
	for _, t := range a.liveTasks() {
		root := int(t.rootPID.Load())
		if root == 0 {
			continue
		}

		u := Usage{FrameworkID: t.frameworkID, TaskID: t.info.TaskID.Value}
		var err error
		if t.inDocker() {
			err = u.addContainer(ctx, a.docker, containerName(t.containerID))
		} else {
			if children == nil {
				children = childrenByParent(allStats())
			}
			err = u.addProcessTree(root, children)
		}
		if err == nil {
			all = append(all, u)
		}
	}
	return all
}

func childrenByParent(processes []procStat) map[int][]int {
	children := map[int][]int{}
	for _, p := range processes {
		children[p.ppid] = append(children[p.ppid], p.pid)
	}
	return children
}

// addProcessTree adds the usage of a process and its descendants. The CPU time of a process includes the time of the
// children that it has reaped, so short-lived processes are counted too.
func (u *Usage) addProcessTree(pid int, children map[int][]int) error {
	process, err := procfs.NewProc(pid)
	if err != nil {
		return err
	}
	stat, statErr := process.Stat()
	status, statusErr := process.NewStatus()
	if err := errors.Join(statErr, statusErr); err != nil {
		return err
	}

	u.UserSeconds += float64(int(stat.UTime)+stat.CUTime) / ticksPerSecond
	u.SystemSeconds += float64(int(stat.STime)+stat.CSTime) / ticksPerSecond
	u.RSSBytes += status.RssAnon
	for _, child := range children[pid] {
		_ = u.addProcessTree(child, children) // the child may have exited since the scan
	}
	return nil
}

// addContainer adds the usage that Docker reads from the cgroup of a container.
func (u *Usage) addContainer(ctx context.Context, docker *client.Client, name string) error {
	ctx, cancel := context.WithTimeout(ctx, dockerTimeout)
	defer cancel()
	result, err := docker.ContainerStats(ctx, name, client.ContainerStatsOptions{})
	if err != nil {
		return err
	}
	defer result.Body.Close()

	var stats container.StatsResponse
	if err := json.NewDecoder(result.Body).Decode(&stats); err != nil {
		return err
	}
	if len(stats.MemoryStats.Stats) == 0 {
		return errors.New("the container has exited or has no memory cgroup")
	}

	u.UserSeconds += float64(stats.CPUStats.CPUUsage.UsageInUsermode) / 1e9
	u.SystemSeconds += float64(stats.CPUStats.CPUUsage.UsageInKernelmode) / 1e9
	u.RSSBytes += stats.MemoryStats.Stats["total_rss"] + stats.MemoryStats.Stats["anon"] // cgroups v1 and v2, respectively
	return nil
}
