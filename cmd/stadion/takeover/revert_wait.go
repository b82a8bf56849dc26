package takeover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/client"
	"stadion/offers/mesos"
)

const (
	// finishTimeout is how long the revert waits for Marathon after Marathon's first reconciliation is due.
	finishTimeout      = 15 * time.Minute
	finishPollInterval = time.Second
	maxListedItems     = 5 // per list in a progress message
)

// marathonTask is a task that Marathon believes to be alive.
type marathonTask struct {
	spec        core.PathID
	podInstance string // empty for a task of an app
}

// listMarathonTasks returns the tasks of apps and pods that Marathon believes to be alive.
func listMarathonTasks(ctx context.Context, marathon *client.Client) (map[core.TaskID]marathonTask, error) {
	var apps struct {
		Tasks []struct {
			ID    core.TaskID
			AppID core.PathID
			State core.TaskState
		}
	}
	err := marathon.Get(ctx, "/v2/tasks", &apps)
	if err != nil {
		return nil, fmt.Errorf("list Marathon's tasks: %w", err)
	}
	var pods []struct {
		ID        core.PathID
		Instances []struct {
			ID         string
			Containers []struct {
				ContainerID core.TaskID
				Status      core.TaskState
			}
		}
	}
	err = marathon.Get(ctx, "/v2/pods/::status", &pods)
	if err != nil {
		return nil, fmt.Errorf("list Marathon's pods: %w", err)
	}
	alive := []core.TaskState{core.TaskStaging, core.TaskStarting, core.TaskRunning, core.TaskKilling, core.TaskUnreachable}
	tasks := map[core.TaskID]marathonTask{}
	for _, t := range apps.Tasks {
		if slices.Contains(alive, t.State) {
			tasks[t.ID] = marathonTask{spec: t.AppID}
		}
	}
	for _, pod := range pods {
		for _, instance := range pod.Instances {
			for _, c := range instance.Containers {
				if slices.Contains(alive, c.Status) {
					tasks[c.ContainerID] = marathonTask{spec: pod.ID, podInstance: instance.ID}
				}
			}
		}
	}
	return tasks, nil
}

// marathonDeployment is an element of /v2/deployments.
type marathonDeployment struct {
	ID                         string
	AffectedApps, AffectedPods []string
	Steps                      []struct {
		Actions []struct {
			Action   string
			App, Pod core.PathID
		}
	}
}

// isRestarted reports whether one of the deployments replaces the instances of an app or pod.
func isRestarted(id core.PathID, deployments []marathonDeployment) bool {
	for _, d := range deployments {
		for _, step := range d.Steps {
			for _, a := range step.Actions {
				if strings.HasPrefix(a.Action, "Restart") && cmp.Or(a.App, a.Pod) == id {
					return true
				}
			}
		}
	}
	return false
}

// awaitFinish makes Marathon replace the tasks that have terminated since the takeover. It returns when Marathon runs
// no deployment and Stadion's tasks are gone. The delay argument is Marathon's --reconciliation_initial_delay.
func (rv *reverter) awaitFinish(ctx context.Context, delay time.Duration) error {
	deadline := time.Now().Add(delay + finishTimeout)
	reported := map[core.TaskID]bool{}
	lastPrinted := ""
	for {
		pending, err := rv.advance(ctx, reported)
		switch {
		case err == nil && len(pending) == 0:
			return nil
		case isDenied(err), ctx.Err() != nil:
			return cmp.Or(err, ctx.Err())
		case err != nil: // Marathon or Mesos may be electing a new leader.
			pending = []string{"a response (" + err.Error() + ")"}
		}
		status := strings.Join(pending, " and ")
		if time.Now().After(deadline) {
			return fmt.Errorf("timed out after %s while waiting for %s; fix or cancel stuck deployments in Marathon",
				delay+finishTimeout, status)
		}
		if status != lastPrinted {
			fmt.Fprintf(rv.Out, "Waiting for %s.\n", status)
			lastPrinted = status
		}
		err = sleep(ctx, finishPollInterval)
		if err != nil {
			return err
		}
	}
}

// advance compares Marathon and Mesos with the plan once, and describes everything that has not finished. It reports
// each terminated task to Marathon once, and adds it to reported.
func (rv *reverter) advance(ctx context.Context, reported map[core.TaskID]bool) (pending []string, err error) {
	var deployments []marathonDeployment
	err = rv.marathon.Get(ctx, "/v2/deployments", &deployments)
	if err != nil {
		return nil, fmt.Errorf("list Marathon's deployments: %w", err)
	}
	for _, d := range deployments {
		affected := format.List(slices.Concat(d.AffectedApps, d.AffectedPods), maxListedItems)
		pending = append(pending, fmt.Sprintf("Marathon's deployment %s of %s", d.ID, affected))
	}
	tasks, err := listMarathonTasks(ctx, rv.marathon)
	if err != nil {
		return nil, err
	}

	// Marathon resolves a task ID to its instance, so naming a task that it has already replaced would kill the
	// replacement. Only tasks that Marathon still lists are therefore named, which also makes a second run safe.
	outdated := 0
	unreported := map[core.TaskID]marathonTask{}
	for id, task := range tasks {
		if !rv.plan.terminatedTasks[id] {
			continue
		}
		outdated++
		if !reported[id] && !isRestarted(task.spec, deployments) {
			unreported[id] = task
		}
	}
	err = killTasks(ctx, rv.marathon, unreported)
	if err != nil {
		return nil, err
	}
	for id := range unreported {
		reported[id] = true
	}
	if outdated > 0 {
		pending = append(pending, "Marathon to replace "+format.Count(outdated, "terminated task"))
	}

	if len(rv.plan.stadionTasks) == 0 {
		return pending, nil
	}
	active, err := mesos.ActiveTasks(ctx, rv.Mesos, rv.frameworkID)
	if err != nil {
		return nil, err
	}
	remaining := 0
	for id := range rv.plan.stadionTasks {
		_, isMarathons := tasks[id]
		if active[id] && !isMarathons {
			remaining++
		}
	}
	if remaining > 0 {
		pending = append(pending, "Marathon to kill "+format.Count(remaining, "task")+" that Stadion launched")
	}
	return pending, nil
}

// killTasks asks Marathon to kill tasks. Mesos responds that a terminated task is unknown, and Marathon then replaces it
// without waiting for its first reconciliation. Pods need their own route, because /v2/tasks/delete ignores them.
func killTasks(ctx context.Context, marathon *client.Client, tasks map[core.TaskID]marathonTask) error {
	var appTasks []core.TaskID
	podInstances := map[core.PathID][]string{}
	for _, id := range slices.Sorted(maps.Keys(tasks)) {
		task := tasks[id]
		if task.podInstance == "" {
			appTasks = append(appTasks, id)
		} else if !slices.Contains(podInstances[task.spec], task.podInstance) {
			podInstances[task.spec] = append(podInstances[task.spec], task.podInstance)
		}
	}
	if len(appTasks) > 0 {
		err := marathon.Do(ctx, http.MethodPost, "/v2/tasks/delete", map[string]any{"ids": appTasks}, nil)
		if err != nil {
			return fmt.Errorf("ask Marathon to replace terminated tasks: %w", err)
		}
	}
	for pod, instances := range podInstances {
		err := marathon.Do(ctx, http.MethodDelete, "/v2/pods"+string(pod)+"::instances", instances, nil)
		if err != nil && !hasKind(err, core.NotFound) {
			return fmt.Errorf("ask Marathon to replace terminated instances of pod %s: %w", pod, err)
		}
	}
	return nil
}
