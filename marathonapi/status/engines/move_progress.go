package engines

import (
	"cmp"
	"slices"

	"stadion/core"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/types"
)

// MoveProgress counts the apps, pods, jobs and launched instances on each engine. It includes only those that the
// client may view. It returns nil if the server has a single engine and no spec, job or instance uses another engine.
func (s *Service) MoveProgress(r access.Request) (rows []types.EngineUsage) {
	usage := make(map[core.Engine]*types.EngineUsage)
	on := func(engine core.Engine) *types.EngineUsage {
		if usage[engine] == nil {
			usage[engine] = &types.EngineUsage{Engine: engine.String(), Enabled: s.Offers.HasEngine(engine)}
		}
		return usage[engine]
	}
	for _, engine := range s.Offers.Engines {
		on(engine.Name)
	}

	// This function runs for every page about the cluster, so it counts without building the result of Members.
	for spec := range r.Snap.SpecsBelow(core.Root) {
		if !r.MayView(spec.SpecID()) {
			continue
		}

		selected := s.Offers.EngineOf(spec)
		home := selected
		for engine := range enginesInUse(&r.Snap.View, spec.SpecID(), selected) {
			on(engine).Instances++

			// An app or pod counts toward Mesos as long as one of its instances runs there.
			if engine == core.Mesos {
				home = engine
			}
		}

		if spec.IsPod() {
			on(home).Pods++
		} else {
			on(home).Apps++
		}
	}

	for _, job := range SelectJobs(r, core.Root) {
		member := s.jobMember(&r.Snap.View, job)
		on(core.ParseEngine(member.Engine)).Jobs++
		for name, n := range member.Instances {
			on(core.ParseEngine(name)).Instances += n
		}
	}

	if len(usage) < 2 {
		return nil
	}
	for _, row := range usage {
		rows = append(rows, *row)
	}
	slices.SortFunc(rows, func(a, b types.EngineUsage) int { return cmp.Compare(b.Engine, a.Engine) }) // Mesos comes first.
	return rows
}
