package admission

import (
	"fmt"

	"stadion/core"
)

// checkSecrets checks the new and changed definitions in a change against the secret policy.
func (s *Service) checkSecrets(tree core.Tree, ch core.Change) error {
	return checkChangedSpecs(tree, ch, func(spec core.RunSpec) core.Violations {
		return s.Offers.CheckSecrets(spec.SpecID(), spec)
	})
}

// checkSecretsAfterMove returns an error if a stored definition could not get its secrets on its new engine.
func (s *Service) checkSecretsAfterMove(owner core.PathID, moved core.RunSpec) error {
	v := s.Offers.Secrets.CheckLaunch(owner, moved, s.Offers.EngineOf(moved) == core.Mesos)
	if len(v) > 0 {
		return core.NewValidationError("/engine", fmt.Sprintf("%s cannot be moved: %s: %s", owner, v[0].Path, v[0].Errors[0]))
	}
	return nil
}
