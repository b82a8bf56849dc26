package handlers

import (
	"path"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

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
