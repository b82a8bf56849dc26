package status

import (
	"slices"

	"stadion/core"
	"stadion/leader/observed"
	"stadion/marathonapi/types"
)

// Canaries returns the deployments with visible canaries that wait for a promotion below a group.
func (r *Reader) Canaries(group core.PathID) *types.GroupCanaries {
	isMember := func(spec core.RunSpec) bool { return spec.SpecID().IsBelow(group) && r.CanView(spec.SpecID()) }

	list := &types.GroupCanaries{Deployments: []types.CanaryDeployment{}}
	for _, d := range r.deploymentsIn(core.Root) {
		if d.running == nil {
			continue
		}
		members := slices.DeleteFunc(observed.Candidates(r.View, d.running, ""), func(spec core.RunSpec) bool { return !isMember(spec) })
		if len(members) == 0 {
			continue
		}

		r.addStepsWithDifferences(d, "")
		entry := types.CanaryDeployment{Deployment: &d.DeploymentStatus}
		if len(members) < len(d.Candidates) {
			entry.Members = r.canaryMembers(d, members)
		}
		list.Deployments = append(list.Deployments, entry)
	}
	return list
}

// canaryMembers describes candidates of a deployment, whose own steps cover only MaxSteps of them.
func (r *Reader) canaryMembers(d *deployment, candidates []core.RunSpec) (members []types.CanaryMember) {
	changes := map[core.PathID]core.SpecChange{}
	for _, c := range d.changes {
		changes[c.ID] = c
	}

	for _, spec := range candidates {
		c, isChanged := changes[spec.SpecID()]
		if !isChanged {
			continue
		}

		step := r.describeStep(d, c, "Now")
		r.addDifferences(d, &step)
		members = append(members, types.CanaryMember{Step: step, Diagnosis: r.diagnose(spec)})
	}
	return members
}
