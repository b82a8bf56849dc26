package takeover

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"stadion/cmd/stadion/polling"
	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/marathonapi/client"
)

// marathonState is Marathon's current state, as far as a revert needs it.
type marathonState struct {
	specs       map[item]*marathonSpec
	deployments []marathonDeployment
	isPartial   bool // specs lacks the stateless apps and pods; see converger.readState
}

// marathonSpec is an app or pod in Marathon.
type marathonSpec struct {
	definition      json.RawMessage
	version         core.Timestamp
	configChangedAt core.Timestamp // 0 for a pod, because Marathon does not report it
	desired         int
	instances       []marathonInstance
}

// marathonInstance is an instance that Marathon believes to be alive.
type marathonInstance struct {
	id            string      // the ID by which Marathon kills the instance; for an app, this is the task's ID
	task          core.TaskID // for a pod, one of its tasks
	version       core.Timestamp
	isHealthy     bool // the instance runs and has passed all of its health checks
	isUnreachable bool
	volumes       []marathonVolume
}

// marathonVolume is a persistent volume of an instance.
type marathonVolume struct{ PersistenceID string }

// marathonDeployment is an element of /v2/deployments.
type marathonDeployment struct {
	ID                         string
	AffectedApps, AffectedPods []core.PathID
	CurrentActions             []struct{ ReadinessCheckResults []readinessResult }
	Steps                      []struct {
		Actions []struct {
			Action   string
			App, Pod core.PathID
		}
	}
}

type readinessResult struct{ Ready bool }

// awaitsReadiness reports whether an instance is failing the deployment's readiness check.
func (d *marathonDeployment) awaitsReadiness() bool {
	for _, action := range d.CurrentActions {
		if slices.Contains(action.ReadinessCheckResults, readinessResult{Ready: false}) {
			return true
		}
	}
	return false
}

// isRestarting reports whether the deployment replaces the instances of an app or pod.
func (d *marathonDeployment) isRestarting(id core.PathID) bool {
	for _, step := range d.Steps {
		for _, a := range step.Actions {
			if strings.HasPrefix(a.Action, "Restart") && cmp.Or(a.App, a.Pod) == id {
				return true
			}
		}
	}
	return false
}

// deploymentOf returns the deployment that locks an app or pod, or nil if there is none.
func (m *marathonState) deploymentOf(id core.PathID) *marathonDeployment {
	for n, d := range m.deployments {
		if slices.Contains(d.AffectedApps, id) || slices.Contains(d.AffectedPods, id) {
			return &m.deployments[n]
		}
	}
	return nil
}

func isAlive(state core.TaskState) bool {
	return slices.Contains([]core.TaskState{core.TaskStaging, core.TaskStarting, core.TaskRunning, core.TaskKilling,
		core.TaskUnreachable}, state)
}

// getWithRetries repeats a read after a server error. On a busy Marathon, all reads of a round would rarely succeed at once.
func getWithRetries(ctx context.Context, marathon *client.Client, path string, out any) (err error) {
	const attempts = 3
	for n := range attempts {
		err = marathon.Get(ctx, path, out)
		isServerError := hasKind(err, core.Internal) || hasKind(err, core.Unavailable)
		if !isServerError || n == attempts-1 || !ctxtime.Sleep(ctx, polling.Interval) {
			break
		}
	}
	return err
}

func readMarathon(ctx context.Context, marathon *client.Client) (*marathonState, error) {
	m := &marathonState{specs: map[item]*marathonSpec{}}
	err := cmp.Or(m.readApps(ctx, marathon, ""), m.readPods(ctx, marathon),
		getWithRetries(ctx, marathon, "/v2/deployments", &m.deployments))
	if err != nil {
		return nil, fmt.Errorf("read Marathon: %w", err)
	}
	return m, nil
}

// readSpec returns one app or pod, or nil if Marathon does not have it.
func readSpec(ctx context.Context, marathon *client.Client, it item) (*marathonSpec, error) {
	m := &marathonState{specs: map[item]*marathonSpec{}}
	var err error
	if it.kind == kindPod {
		err = m.readPods(ctx, marathon)
	} else {
		err = m.readApps(ctx, marathon, "&id="+url.QueryEscape(string(it.id)))
	}
	return m.specs[it], err
}

func (m *marathonState) readApps(ctx context.Context, marathon *client.Client, filter string) error {
	var list struct{ Apps []json.RawMessage }
	err := getWithRetries(ctx, marathon, "/v2/apps?embed=apps.tasks"+filter, &list)
	if err != nil {
		return err
	}
	if list.Apps == nil {
		return errors.New("the response of /v2/apps has no list of apps")
	}

	for _, raw := range list.Apps {
		type result struct{ Alive bool }
		var app struct {
			ID           core.PathID
			Version      core.Timestamp
			VersionInfo  struct{ LastConfigChangeAt core.Timestamp }
			Instances    int
			HealthChecks []struct{}
			Tasks        []struct {
				ID                 core.TaskID
				State              core.TaskState
				Version            core.Timestamp
				HealthCheckResults []result
				LocalVolumes       []marathonVolume
			}
		}
		err = json.Unmarshal(raw, &app)
		if err != nil {
			return fmt.Errorf("decode an app: %w", err)
		}

		spec := &marathonSpec{
			definition:      raw,
			version:         app.Version,
			desired:         app.Instances,
			configChangedAt: cmp.Or(app.VersionInfo.LastConfigChangeAt, app.Version),
		}
		for _, t := range app.Tasks {
			hasPassed := len(t.HealthCheckResults) >= len(app.HealthChecks) && !slices.Contains(t.HealthCheckResults, result{})
			isOnlyReserved := t.State == core.TaskStaging && t.Version == 0 // as Marathon 1.4 shows a stopped resident instance
			if isAlive(t.State) && !isOnlyReserved {
				spec.instances = append(spec.instances, marathonInstance{
					id:            string(t.ID),
					task:          t.ID,
					version:       t.Version,
					isHealthy:     t.State == core.TaskRunning && hasPassed,
					isUnreachable: t.State == core.TaskUnreachable,
					volumes:       t.LocalVolumes,
				})
			}
		}
		m.specs[item{kindApp, app.ID}] = spec
	}
	return nil
}

func (m *marathonState) readPods(ctx context.Context, marathon *client.Client) error {
	var pods []struct {
		ID        core.PathID
		Spec      json.RawMessage
		Instances []struct {
			ID, Status, SpecReference string
			LocalVolumes              []marathonVolume
			Containers                []struct {
				ContainerID core.TaskID
				Status      core.TaskState
			}
		}
	}
	err := getWithRetries(ctx, marathon, "/v2/pods/::status", &pods)
	if err != nil {
		return err
	}

	for _, pod := range pods {
		var fields struct {
			Version core.Timestamp
			Scaling struct{ Instances int }
		}
		err = json.Unmarshal(pod.Spec, &fields)
		if err != nil {
			return fmt.Errorf("decode pod %s: %w", pod.ID, err)
		}

		spec := &marathonSpec{definition: pod.Spec, version: fields.Version, desired: fields.Scaling.Instances}
		for _, i := range pod.Instances {
			version, _ := core.ParseTimestamp(path.Base(i.SpecReference)) // An unknown version counts as the oldest.
			for _, c := range i.Containers {
				if isAlive(c.Status) {
					spec.instances = append(spec.instances, marathonInstance{
						id:            i.ID,
						task:          c.ContainerID,
						version:       version,
						isHealthy:     i.Status == "STABLE",
						isUnreachable: c.Status == core.TaskUnreachable,
						volumes:       i.LocalVolumes,
					})
					break
				}
			}
		}
		m.specs[item{kindPod, pod.ID}] = spec
	}
	return nil
}

// killInstances asks Marathon to kill instances of an app or pod. Mesos responds that a terminated task is unknown, and
// Marathon then replaces it without waiting for its first reconciliation.
func killInstances(ctx context.Context, marathon *client.Client, it item, ids []string) error {
	switch {
	case len(ids) == 0:
		return nil
	case it.kind == kindPod:
		return marathon.Do(ctx, http.MethodDelete, it.path()+"::instances", ids, nil)
	}
	return marathon.Do(ctx, http.MethodPost, "/v2/tasks/delete", map[string]any{"ids": ids}, nil)
}
