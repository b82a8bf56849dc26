package render

import (
	"bytes"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/observed"
)

// Embeds holds the optional parts of an app or group response that the embed parameter selects.
type Embeds struct {
	Tasks, Counts, Deployments, Readiness, Failure, Stats, Stopping, Serving bool
	Groups, Apps, Pods                                                       bool // apply only to groups

	// HidesStarts shows the tasks with core.Instance.IsStartHidden as TASK_STARTING.
	HidesStarts bool

	Translation Translation // nil for the newest version
}

// WriteApps writes a comma-separated list of AppInfo objects.
func (c *Cache) WriteApps(e *Encoder, snap *state.Snapshot, list []ListedApp, embed Embeds, first *bool) {
	c.list.write(e, snap, list, embed.form(), first, func(a *core.App, first *bool) {
		e.Comma(first)
		c.WriteApp(e, snap, a, embed)
	})
}

// WriteApp writes an AppInfo object, which consists of the app's definition and the embedded parts. It uses the cache
// when possible.
func (c *Cache) WriteApp(e *Encoder, snap *state.Snapshot, a *core.App, embed Embeds) {
	encode := func() {
		if embed.Translation == nil {
			c.encodeApp(e, snap, a, embed)
		} else {
			e.convert(embed.Translation.App, func() { c.encodeApp(e, snap, a, embed) })
		}
	}

	if !c.writeCachedSpec(e, snap, specKey{a, embed.form()}, encode) {
		encode()
	}
	e.FlushIfFull()
}

func (c *Cache) encodeApp(e *Encoder, snap *state.Snapshot, a *core.App, embed Embeds) {
	if !c.appPrefix.copyTo(e, a, cacheVersion{}) {
		c.appPrefix.encodeAndStore(e, a, cacheVersion{}, func() {
			e.JSON(a)
			e.buf = bytes.TrimSuffix(e.buf, []byte("}"))
		})
	}

	if embed.Counts {
		e.counts(observed.ReportedCounts(&snap.View, a.ID))
	}
	if embed.Deployments {
		e.Raw(`,"deployments":`)
		e.deploymentIDs(snap, a.ID)
	}
	if embed.Readiness {
		e.Raw(`,"readinessCheckResults":`)
		e.readiness(snap, a.ID)
	}

	if embed.Tasks {
		e.Raw(`,"tasks":[`)
		first := true
		for i := range listedOrder(snap, a.ID) {
			e.InstanceTasks(snap, i, &first, TaskOptions{Spec: a, stopping: embed.Stopping, hidesStarts: embed.HidesStarts})
			e.FlushIfFull()
		}
		e.Raw("]")
	}

	if embed.Serving {
		e.Raw(`,"serving":`)
		e.JSON(Serving(snap, a))
	}
	if embed.Failure {
		if f, ok := snap.Failure(a.ID); ok {
			e.Raw(`,"lastTaskFailure":`)
			e.JSON(f)
		}
	}
	if embed.Stats {
		e.Raw(`,"tasksStats":`)
		e.JSON(computeTaskStats(snap, a, core.NewTimestamp(c.now())))
	}
	e.Raw("}")
}

// deploymentIDs encodes a list with the ID of a spec's failed deployment, or else with that of its running one.
func (e *Encoder) deploymentIDs(snap *state.Snapshot, id core.PathID) {
	d, ok := snap.FailedDeploymentOf(id)
	if !ok {
		d, ok = snap.DeploymentOf(id)
	}

	e.Raw("[")
	if ok {
		e.StrField(`{"id":`, d.ID)
		e.Raw("}")
	}
	e.Raw("]")
}

func (e *Encoder) counts(c state.Counts) {
	e.IntField(`,"tasksStaged":`, c.Staged)
	e.IntField(`,"tasksRunning":`, c.Running)
	e.IntField(`,"tasksHealthy":`, c.Healthy)
	e.IntField(`,"tasksUnhealthy":`, c.Unhealthy)
}

// readiness encodes the readiness check results of a spec.
func (e *Encoder) readiness(snap *state.Snapshot, id core.PathID) {
	e.Raw("[")
	first := true
	for _, r := range observed.ReadinessResults(&snap.View, id) {
		e.Comma(&first)
		e.StrField(`{"name":`, r.Name)
		e.StrField(`,"taskId":`, string(r.Task))
		e.Raw(`,"ready":`)
		e.JSON(r.Ready)
		if r.LastStatus != 0 {
			e.IntField(`,"lastResponse":{"status":`, r.LastStatus)
			e.StrField(`,"contentType":`, r.ContentType)
			e.StrField(`,"body":`, r.Body)
			e.Raw("}")
		}
		e.Raw("}")
	}
	e.Raw("]")
}

// TaskStats holds the four categories of an app's tasksStats field. A category without tasks is omitted.
type TaskStats struct {
	StartedAfterLastScaling *statsCategory `json:"startedAfterLastScaling,omitempty"`
	WithLatestConfig        *statsCategory `json:"withLatestConfig,omitempty"`
	WithOutdatedConfig      *statsCategory `json:"withOutdatedConfig,omitempty"`
	TotalSummary            *statsCategory `json:"totalSummary,omitempty"`
}

type statsCategory struct {
	Stats struct {
		Counts struct {
			Staged    int `json:"staged"`
			Running   int `json:"running"`
			Healthy   int `json:"healthy"`
			Unhealthy int `json:"unhealthy"`
		} `json:"counts"`
		LifeTime *lifeTime `json:"lifeTime,omitempty"`
	} `json:"stats"`

	lifetimes []float64
}

type lifeTime struct {
	Average core.Num `json:"averageSeconds"`
	Median  core.Num `json:"medianSeconds"`
}

// computeTaskStats computes an app's task statistics, grouping its instances by version. Instances that are waiting to
// be launched are not counted.
func computeTaskStats(snap *state.Snapshot, a *core.App, now core.Timestamp) *TaskStats {
	out := &TaskStats{}
	versionInfo := a.SpecVersionInfo()
	add := func(category **statsCategory, i *core.Instance) {
		if *category == nil {
			*category = &statsCategory{}
		}
		(*category).add(snap, i, now)
	}

	for i := range snap.InstancesOf(a.ID) {
		if !IsListed(i) || i.IsScheduled() {
			continue
		}

		if i.Version >= versionInfo.LastScalingAt {
			add(&out.StartedAfterLastScaling, i)
		}
		if versionInfo.IsUpToDate(i.Version) {
			add(&out.WithLatestConfig, i)
		} else {
			add(&out.WithOutdatedConfig, i)
		}
		add(&out.TotalSummary, i)
	}

	out.StartedAfterLastScaling.computeLifeTime()
	out.WithLatestConfig.computeLifeTime()
	out.WithOutdatedConfig.computeLifeTime()
	out.TotalSummary.computeLifeTime()
	return out
}

func (b *statsCategory) add(snap *state.Snapshot, i *core.Instance, now core.Timestamp) {
	counts := &b.Stats.Counts
	switch status := i.Tasks[0].Status; {
	case status == nil || status.State == core.TaskStaging:
		counts.Staged++
	case status.State == core.TaskRunning:
		counts.Running++
	}

	if hasResult, alive := snap.Health(i.ID).Summary(); hasResult && alive {
		counts.Healthy++
	} else if hasResult && i.IsLaunched() {
		counts.Unhealthy++
	}

	if at := i.Tasks[0].StartedAt; at != 0 {
		b.lifetimes = append(b.lifetimes, now.Sub(at).Seconds())
	}
}

// computeLifeTime computes the average and the median lifetime of the tasks. For an even number of tasks, the median is
// the larger of the two middle values, as in Marathon.
func (b *statsCategory) computeLifeTime() {
	if b == nil || len(b.lifetimes) == 0 {
		return
	}

	slices.Sort(b.lifetimes)
	sum, n := 0.0, len(b.lifetimes)
	for _, s := range b.lifetimes {
		sum += s
	}
	b.Stats.LifeTime = &lifeTime{core.Num(sum / float64(n)), core.Num(b.lifetimes[n/2])}
}
