package handlers

import (
	"maps"
	"slices"

	"stadion/core"
	"stadion/marathonapi/types"
)

// moveProgress counts the apps, pods, jobs and launched instances on each engine. It includes only those that the
// client may view. It returns nil if the server has a single engine and no spec, job or instance uses another engine.
func (s *Server) moveProgress(r *request) (rows []types.EngineUsage) {
	usage := make(map[string]*types.EngineUsage)
	on := func(name string) *types.EngineUsage {
		if usage[name] == nil {
			usage[name] = &types.EngineUsage{Engine: name, Enabled: s.cfg.Offers.HasEngine(core.ParseEngine(name))}
		}
		return usage[name]
	}
	for _, name := range s.cfg.Offers.EngineNames() {
		on(name)
	}

	for _, m := range s.engineMembers(r, core.Root, r.selectJobs(core.Root)) {
		// An app or pod counts toward Mesos as long as one of its instances runs there.
		home := m.Engine
		for name, n := range m.Instances {
			on(name).Instances += n
			if m.Kind != types.MemberJob && name == core.Mesos.String() {
				home = name
			}
		}

		switch m.Kind {
		case types.MemberApp:
			on(home).Apps++
		case types.MemberPod:
			on(home).Pods++
		default:
			on(home).Jobs++
		}
	}

	if len(usage) < 2 {
		return nil
	}
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(usage))) { // Reverse order puts Mesos first.
		rows = append(rows, *usage[name])
	}
	return rows
}
