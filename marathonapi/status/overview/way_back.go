package overview

import (
	"fmt"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/marathonapi/auth/access"
	"stadion/offers"
)

const maxListedRevertObstacles = 20

// RevertObstacles returns a clause for each reason why an app or pod could not be handed back to Marathon. It returns none unless a
// Marathon stands by after a takeover.
type RevertObstacles func(*state.View, *offers.Config, core.RunSpec) []string

// RevertLeftovers returns a clause for each deleted app or other owner whose volumes or tasks block a revert.
type RevertLeftovers func(*state.View) map[core.PathID]string

// RevertObstaclesOf returns the reasons why Marathon could not run a definition after a revert.
func (s *Service) RevertObstaclesOf(r access.Request, spec core.RunSpec) []string {
	if s.RevertObstacles == nil {
		return nil
	}
	return s.RevertObstacles(&r.Snap.View, s.Offers, spec)
}

// ListRevertObstacles returns a line for each app or pod that the caller may view and that blocks a revert.
func (s *Service) ListRevertObstacles(r access.Request) (lines []string) {
	for spec := range r.Snap.SpecsBelow(core.Root) {
		if obstacles := s.RevertObstaclesOf(r, spec); len(obstacles) > 0 && r.MayView(spec.SpecID()) {
			lines = append(lines, fmt.Sprintf("%s: %s", spec.SpecID(), format.Sentence(obstacles[0])))
		}
	}

	if s.RevertLeftovers != nil {
		leftovers := s.RevertLeftovers(&r.Snap.View)
		for _, id := range slices.Sorted(maps.Keys(leftovers)) {
			if r.MayView(id) {
				lines = append(lines, fmt.Sprintf("%s: %s", id, format.Sentence(leftovers[id])))
			}
		}
	}

	if omitted := len(lines) - maxListedRevertObstacles; omitted > 0 {
		lines = append(lines[:maxListedRevertObstacles], fmt.Sprintf(`"stadion takeover revert --dry_run" lists %d more.`, omitted))
	}
	return lines
}
