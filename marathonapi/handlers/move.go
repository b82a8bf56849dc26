package handlers

import (
	"cmp"
	"slices"

	"stadion/core"
	"stadion/marathonapi/types"
)

// moveProgress counts the apps, pods, jobs and launched instances on each engine. It includes only those that the
// client may view. It returns nil if the server has a single engine and no spec, job or instance uses another engine.
func (s *Server) moveProgress(r *request) (rows []types.EngineUsage) {
	usage := make(map[core.Engine]*types.EngineUsage)
	on := func(engine core.Engine) *types.EngineUsage {
		if usage[engine] == nil {
			usage[engine] = &types.EngineUsage{Engine: engine.String(), Enabled: s.cfg.Offers.HasEngine(engine)}
		}
		return usage[engine]
	}
	for _, engine := range s.cfg.Offers.Engines {
		on(engine.Name)
	}

	// This function runs for every page about the cluster, so it counts without building the result of engineMembers.
	for spec := range r.snap.SpecsBelow(core.Root) {
		if !r.mayView(spec.SpecID()) {
			continue
		}

		selected := s.cfg.Offers.EngineOf(spec)
		home := selected
		for engine := range enginesInUse(&r.snap.View, spec.SpecID(), selected) {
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

	for _, job := range r.selectJobs(core.Root) {
		member := s.jobMember(&r.snap.View, job)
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
