package handlers

import (
	"fmt"
	"path"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// checkSecrets checks the new and changed definitions in a change against the secret policy.
func (s *Server) checkSecrets(tree core.Tree, ch core.Change) error {
	return checkChangedSpecs(tree, ch, func(spec core.RunSpec) core.Violations {
		return s.cfg.Offers.CheckSecrets(spec.SpecID(), spec)
	})
}

// checkSecretsAfterMove returns an error if a stored definition could not get its secrets on its new engine.
func (s *Server) checkSecretsAfterMove(owner core.PathID, moved core.RunSpec) error {
	v := s.cfg.Offers.Secrets.CheckLaunch(owner, moved, s.cfg.Offers.EngineOf(moved) == core.Mesos)
	if len(v) > 0 {
		return core.NewValidationError("/engine", fmt.Sprintf("%s cannot be moved: %s: %s", owner, v[0].Path, v[0].Errors[0]))
	}
	return nil
}

// checkDownload rejects the download of a secret volume, because only the task may read a secret. The file is a clean
// absolute path whose root is the sandbox. The check applies without a provider too, because Kubernetes mounts its own
// Secrets.
func checkDownload(snap *state.Snapshot, box sandbox, file string) error {
	if isSecretFile(snap, box, file) {
		return core.Errorf(core.Forbidden, "%s is a secret volume, which only the task can read.", strings.TrimPrefix(file, "/"))
	}
	return nil
}

func isSecretFile(snap *state.Snapshot, box sandbox, file string) bool {
	if strings.Contains(strings.ToLower(file), offers.FetchedSecretsDir) { // The agent's file system may ignore case.
		return true
	}

	for _, spec := range possibleDefinitions(snap, box) {
		for _, container := range offers.SecretsByContainer(spec) {
			for _, m := range container.Mounts {
				if path.Join(offers.SandboxMountPoint, file) == offers.AbsoluteContainerPath(m.Path) {
					return true
				}
			}
		}
	}
	return false
}

// possibleDefinitions returns the stored definitions that a task may have been launched with. The definition of a
// terminated task may no longer be among them. Its secret volumes are then gone or in offers.FetchedSecretsDir.
func possibleDefinitions(snap *state.Snapshot, box sandbox) []core.RunSpec {
	run, _, isRun := snap.RunOfTask(box.ID)
	if !isRun {
		return snap.SpecVersions(box.spec)
	}
	if _, task := snap.TaskOf(run); task != nil {
		return []core.RunSpec{task.App(box.spec)}
	}
	return nil
}
