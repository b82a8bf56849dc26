package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"time"

	"stadion/cmd/stadion/cli"
	"stadion/cmd/stadion/flags"
	"stadion/core"
	"stadion/marathonapi/client"
	"stadion/marathonapi/jobs/jobfile"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/types"
	"stadion/offers/inspect"
	"stadion/offers/kubernetes/export"
	"stadion/offers/kubernetes/translate"
)

// jobGap is the minimum time until the next run of a job at the moment of its handover.
const jobGap = 10 * time.Second

// handOver hands the selected definitions over to plain Kubernetes.
func (e *exportJob) handOver(ctx context.Context, f *flags.Values) error {
	if e.estate.Settings == nil {
		return exitWith(exitIncomplete, "a handover must use the server's Kubernetes settings; log in with the permission system")
	}
	if len(e.selected) == 0 {
		fmt.Fprintf(os.Stderr, "Stadion runs no app, pod or job in %s.\n", f.Operand())
		return nil
	}

	server := &handoverServer{api: e.api, jobs: make(map[core.JobKey]string)}
	options := &export.HandoverOptions{
		Settings:     e.options,
		Server:       server,
		Directory:    f.Export.Directory,
		ReadProvider: e.readSecret,
		Timeout:      f.Export.HandoverTimeout,
		Log:          os.Stderr,
	}

	done, err := e.handOverMembers(ctx, server, options)
	fmt.Fprintf(os.Stderr, "%d handed over, %d remaining\n", done, len(e.selected)-done)
	if err != nil {
		return exitWith(exitIncomplete, "the handover is incomplete; fix these problems and run the command again:\n%w", err)
	}
	return nil
}

// handOverMembers checks the selected definitions and hands them over. It returns the number that were handed over.
func (e *exportJob) handOverMembers(ctx context.Context, server *handoverServer, options *export.HandoverOptions) (int, error) {
	members, err := e.readMembers(ctx, server, options)
	if err != nil {
		return 0, err
	}
	return export.HandOver(ctx, &e.config, members, options)
}

// readMembers returns the selected definitions with their instances and volumes, and sets options.OnMesos. Its error
// lists every definition that Stadion cannot give up in its current state.
func (e *exportJob) readMembers(ctx context.Context, server *handoverServer, options *export.HandoverOptions) (
	[]export.HandoverMember, error) {
	status, err := e.api.Engines(ctx, core.Root)
	if err != nil {
		return nil, err
	}
	for _, m := range status.Members {
		if !m.IsOn(translate.EngineName.String()) {
			options.OnMesos = append(options.OnMesos, m.ID)
		}
	}

	deployments, err := e.api.Deployments(ctx)
	if err != nil {
		return nil, err
	}
	volumes, err := readVolumes(ctx, e.api)
	if err != nil {
		return nil, err
	}

	var members []export.HandoverMember
	var problems []error
	for _, s := range e.selected {
		id := s.Spec.SpecID()
		member := export.HandoverMember{Item: s}
		if s.Job != nil {
			server.jobs[s.Job.Key], err = server.readJobDefinition(ctx, s.Job.Key)
		} else {
			member.Instances = s.Spec.InstanceCount()
			member.Volumes = volumes[id]
			member.Routing, err = json.Marshal(routingState(s.Spec))
		}
		if err != nil {
			return nil, err
		}

		reason := e.findObstacle(&member, options.OnMesos, deployments)
		if reason == "" && !server.mayDelete(ctx, &member) {
			reason = "a handover deletes it from Stadion; log in with the permission delete"
		}
		if reason != "" {
			problems = append(problems, fmt.Errorf("%s: %s", id, reason))
		}
		members = append(members, member)
	}

	return members, errors.Join(problems...)
}

// findObstacle returns the reason why Stadion must keep a member, or "" if there is none.
func (e *exportJob) findObstacle(member *export.HandoverMember, onMesos []core.PathID, deployments []types.Deployment) string {
	id := member.Spec.SpecID()
	switch {
	case slices.ContainsFunc(e.options.HandedOver, func(h inspect.Handover) bool { return h.ID == id }):
		return "it was handed over before and runs on plain Kubernetes; delete it from Stadion, which keeps its workload"
	case slices.Contains(onMesos, id):
		return fmt.Sprintf("it does not run on Kubernetes yet; run: stadion move %s --to kubernetes", id)
	case member.Spec.IsResident() && len(member.Volumes) < member.Instances:
		return "some of its instances have no volumes yet; wait until they run"
	}

	for _, d := range deployments {
		if slices.Contains(d.AffectedApps, id) || slices.Contains(d.AffectedPods, id) {
			return fmt.Sprintf("the deployment %s is changing it; wait until it has finished", d.ID)
		}
	}

	for _, d := range e.estate.Definitions {
		if member.Job == nil || d.Job == nil {
			continue
		}
		if slices.Contains(d.DependsOn, string(member.Job.Key)) {
			return fmt.Sprintf("the job %s depends on it, and Kubernetes has no dependencies between jobs", d.ID)
		}
		if d.Path == id && d.Job != member.Job {
			return fmt.Sprintf("the job %s has the same path; rename one of the two jobs", d.ID)
		}
	}

	for _, other := range slices.Concat(e.selected, e.options.Others) {
		boundTo, isBound := other.Spec.SpecLabels()[core.LabelBoundTo]
		target, err := core.ParsePath(boundTo, other.Spec.SpecID().Parent())
		if isBound && err == nil && target == id {
			return fmt.Sprintf("%s is bound to it; remove the label %s first", other.Spec.SpecID(), core.LabelBoundTo)
		}
	}

	return ""
}

// routingState returns the ports and labels with which the gateways serve an app or pod after its handover.
func routingState(spec core.RunSpec) *routing.AppState {
	state := routing.StateWithoutTasks(spec)
	state.IsPod = spec.IsPod()
	state.Version = spec.SpecVersion()
	state.ConfigChangedAt = state.Version
	state.ScaledAt = state.Version
	return state
}

// readVolumes returns the volumes that each app and pod uses on Kubernetes, in the form of HandoverMember.Volumes.
func readVolumes(ctx context.Context, api *client.Client) (map[core.PathID][]map[string]string, error) {
	var list struct {
		Volumes []struct {
			PersistenceID, ContainerPath, Engine, State, InstanceID string
			RunSpecID                                               core.PathID
			Mounted                                                 bool
		}
	}
	err := api.Get(ctx, "/v2/volumes", &list)
	if err != nil {
		return nil, err
	}

	bySpec := make(map[core.PathID][]map[string]string)
	for _, isMounted := range []bool{true, false} {
		byInstance := make(map[string]map[string]string)
		specs := make(map[string]core.PathID)
		for _, v := range list.Volumes {
			if v.Mounted != isMounted || v.State != "used" || v.Engine != translate.EngineName.String() {
				continue
			}

			if byInstance[v.InstanceID] == nil {
				byInstance[v.InstanceID] = make(map[string]string)
			}
			byInstance[v.InstanceID][v.ContainerPath] = v.PersistenceID
			specs[v.InstanceID] = v.RunSpecID
		}

		for _, instance := range slices.Sorted(maps.Keys(byInstance)) {
			bySpec[specs[instance]] = append(bySpec[specs[instance]], byInstance[instance])
		}
	}
	return bySpec, nil
}

// handoverServer implements export.HandoverServer with Stadion's API.
type handoverServer struct {
	api  *client.Client
	jobs map[core.JobKey]string // the result of readJobDefinition before the handover; read-only once it has started
}

// Handovers implements export.HandoverServer.
func (s *handoverServer) Handovers(ctx context.Context) ([]inspect.Handover, error) {
	list, err := readServices(ctx, s.api)
	return list.Handovers, err
}

func (s *handoverServer) readJob(ctx context.Context, key core.JobKey) (job types.JobDetail, err error) {
	err = s.api.Get(ctx, fmt.Sprintf("/v2/jobs/%s/%s?limit=1", key.Dialect(), url.PathEscape(key.Name())), &job)
	return job, err
}

// readJobDefinition returns a string that changes whenever a user changes a job.
func (s *handoverServer) readJobDefinition(ctx context.Context, key core.JobKey) (string, error) {
	job, err := s.readJob(ctx, key)
	return fmt.Sprintf("%s %q %q %q %t", job.Definition, job.Schedule, job.TimeZone, job.Parents, job.Paused), err
}

// IsIdle implements export.HandoverServer.
func (s *handoverServer) IsIdle(ctx context.Context, key core.JobKey) (bool, error) {
	job, err := s.readJob(ctx, key)
	isDueSoon := job.NextRunAt != 0 && time.Until(job.NextRunAt.Time()) <= jobGap
	return job.Active == 0 && !isDueSoon, err
}

var errChangedDuringHandover = errors.New("its definition was changed during the handover")

// CheckUnchanged implements export.HandoverServer. It tolerates the changes of the autoscaler.
func (s *handoverServer) CheckUnchanged(ctx context.Context, member *export.HandoverMember) error {
	if member.Job != nil {
		definition, err := s.readJobDefinition(ctx, member.Job.Key)
		if err != nil {
			return err
		}
		if definition != s.jobs[member.Job.Key] {
			return errChangedDuringHandover
		}
		return nil
	}

	current, err := cli.Find(ctx, s.api, member.Spec.SpecID())
	if err != nil {
		return err
	}

	version := func(spec core.RunSpec) core.Timestamp {
		if core.IsAutoscaled(spec) && !spec.IsResident() {
			return cmp.Or(spec.SpecVersionInfo().LastConfigChangeAt, spec.SpecVersion())
		}
		return spec.SpecVersion()
	}
	if len(current) != 1 || version(current[0]) != version(member.Spec) {
		return errChangedDuringHandover
	}

	if !member.Spec.IsResident() {
		return nil
	}
	volumes, err := readVolumes(ctx, s.api)
	if err != nil {
		return err
	}
	if !slices.Equal(persistenceIDs(volumes[member.Spec.SpecID()]), persistenceIDs(member.Volumes)) {
		return errors.New("its volumes were changed during the handover")
	}
	return nil
}

// persistenceIDs returns the sorted IDs of the volumes of some instances.
func persistenceIDs(instances []map[string]string) (ids []string) {
	for _, volumes := range instances {
		ids = slices.AppendSeq(ids, maps.Values(volumes))
	}
	slices.Sort(ids)
	return ids
}

// Delete implements export.HandoverServer.
func (s *handoverServer) Delete(ctx context.Context, member *export.HandoverMember) error {
	return s.sendDeletion(ctx, member, "")
}

// mayDelete reports whether the user has the permission to delete a member.
func (s *handoverServer) mayDelete(ctx context.Context, member *export.HandoverMember) bool {
	e, isAPIError := errors.AsType[*core.Error](s.sendDeletion(ctx, member, "?dryRun=true"))
	return !isAPIError || e.Kind != core.Forbidden
}

func (s *handoverServer) sendDeletion(ctx context.Context, member *export.HandoverMember, query string) error {
	if member.Job != nil {
		return s.api.Do(ctx, http.MethodDelete, jobfile.Path(member.Job.Key)+query, nil, nil)
	}
	change := types.Change{Verb: "delete", IDs: []string{string(member.Spec.SpecID())}}
	return s.api.Do(ctx, http.MethodPost, "/v2/changes"+query, change, nil)
}
