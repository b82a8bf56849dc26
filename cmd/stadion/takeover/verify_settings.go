package takeover

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"stadion/core"
	"stadion/offers/mesos"
)

// AddSettingProblem records that a flag of Marathon is unknown or cannot be copied. The problem stops the takeover until the
// operator accepts it as setting:NAME. Call it after Verify.
func (r *Rehearsal) AddSettingProblem(flag, message string) {
	r.verdict.findings.Add("setting:"+flag, "", "%s", message)
}

// CheckHiddenSettings adds a problem for each flag that Marathon does not report and that could change the placement of tasks in
// this cluster. It skips the flags for which isKnown returns true. Call it after Verify.
func (r *Rehearsal) CheckHiddenSettings(ctx context.Context, isKnown func(flag string) bool) {
	check := func(flag, risk, choices string) {
		if !isKnown(flag) {
			r.AddSettingProblem(flag, risk+", and Marathon does not report its --"+flag+"; run this command with sudo on a machine "+
				"of Marathon, or pass the flag with Marathon's value ("+choices+")")
		}
	}

	version := r.snapshot.report.CompatVersion
	roles, hasGPUs := r.snapshot.surveyAgents()
	if len(roles) > 0 && !isKnown("default_accepted_resource_roles") {
		check("accepted_resource_roles_default_behavior", "apps without acceptedResourceRoles could move to or from the agents that "+
			"are reserved for "+strings.Join(roles, ", "), "any, unreserved or reserved; DC/OS and --default_accepted_resource_roles '*' "+
			"mean unreserved")
	}
	if version.Before(core.Compat1_5) {
		return // The other flags do not exist.
	}

	if hasGPUs && slices.Contains(r.Identity.Features, "gpu_resources") {
		check("gpu_scheduling_behavior", "apps without GPUs could move to or from the agents that have GPUs", "restricted or unrestricted")
	}
	if r.hasMaintenanceWindows(ctx) {
		check("draining_seconds", "tasks could start on agents whose maintenance is about to begin", "0 unless it is set")
	}
}

// reservation is a reservation of a resource in the response of /master/slaves.
type reservation struct {
	Labels struct{ Labels []struct{ Key string } }
}

// isOfVolume reports whether Marathon has created the reservation for a persistent volume. No other instance can use it.
func (r reservation) isOfVolume() bool {
	return slices.Contains(r.Labels.Labels, struct{ Key string }{"marathon_task_id"})
}

// surveyAgents returns those of Marathon's roles for which an operator has reserved resources, and whether any agent has GPUs.
// If Mesos could not be read, the rehearsal has a problem already.
func (s *marathonSnapshot) surveyAgents() (reservedRoles []string, hasGPUs bool) {
	if s.source.Mesos == nil {
		return nil, false
	}

	var list struct {
		Slaves []struct {
			Resources struct{ GPUs float64 }
			Reserved  map[string][]struct{ Reservations []reservation } `json:"reserved_resources_full"`
		}
	}
	_ = json.Unmarshal(s.source.Mesos.Agents, &list) // The importer has rejected an invalid response.

	usedRoles := map[string]bool{s.report.Info.Role: true}
	for spec := range s.state.SpecsBelow(core.Root) {
		usedRoles[spec.SpecRole()] = true
	}

	for _, agent := range list.Slaves {
		hasGPUs = hasGPUs || agent.Resources.GPUs > 0
		for role, resources := range agent.Reserved {
			for _, resource := range resources {
				if usedRoles[role] && !slices.ContainsFunc(resource.Reservations, reservation.isOfVolume) {
					reservedRoles = append(reservedRoles, role)
				}
			}
		}
	}

	slices.Sort(reservedRoles)
	return slices.Compact(reservedRoles), hasGPUs
}

// hasMaintenanceWindows reports whether Mesos shows a schedule for the maintenance of agents.
func (r *Rehearsal) hasMaintenanceWindows(ctx context.Context) bool {
	var schedule struct{ Windows []json.RawMessage }
	body, err := mesos.ReadMaster(ctx, r.master, "/master/maintenance/schedule")
	if err == nil {
		err = json.Unmarshal(body, &schedule)
	}
	if err != nil {
		r.verdict.addFailure("", "whether --draining_seconds matters, because the maintenance schedule could not be read: %v", err)
	}
	return len(schedule.Windows) > 0
}
