package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

const (
	dirMode = 0o755
	// latestName is the name of the link to an executor's most recent run.
	latestName = "latest"
)

// checkPathPart returns an error if id is not safe to use as a single path element.
func checkPathPart(kind, id string) error {
	isDotEntry := id == "." || id == ".."
	if id == "" || isDotEntry || strings.ContainsAny(id, "/\x00") {
		return fmt.Errorf("%s %q is not a valid directory name", kind, id)
	}
	return nil
}

// runDirectory returns the path of an executor's sandbox, using the Mesos directory layout.
func (a *Agent) runDirectory(agentID, frameworkID, executorID, containerID string) string {
	return filepath.Join(a.cfg.WorkDir, "slaves", agentID, "frameworks", frameworkID, "executors", executorID, "runs", containerID)
}

// createRunDir creates the directory for one run of an executor and points the "latest" link to it.
func createRunDir(dir string) error {
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return err
	}

	latest := filepath.Join(filepath.Dir(dir), latestName)
	if err := os.Remove(latest); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return os.Symlink(filepath.Base(dir), latest)
}

// createOutputFiles creates the empty output files of a sandbox.
func createOutputFiles(dir string) error {
	for _, n := range []string{stdoutName, stderrName} {
		f, err := openOutput(filepath.Join(dir, n))
		if err != nil {
			return err
		}
		if err := f.Close(); err != nil {
			return err
		}
	}
	return nil
}

// volumePath returns the directory of a persistent volume. Slashes in a hierarchical role are replaced with spaces. A
// role cannot contain spaces, so two roles never share a directory.
func (a *Agent) volumePath(role, id string) (string, error) {
	dir := strings.ReplaceAll(role, "/", " ")
	if err := errors.Join(checkPathPart("role", dir), checkPathPart("persistence id", id)); err != nil {
		return "", err
	}
	return filepath.Join(a.cfg.WorkDir, "volumes", "roles", dir, id), nil
}

// CreateVolume creates the directory of a persistent volume that is reserved for role. An existing volume keeps its
// contents.
func (a *Agent) CreateVolume(role, persistenceID string) error {
	dir, err := a.volumePath(role, persistenceID)
	if err != nil {
		return fmt.Errorf("creating a persistent volume: %w", err)
	}
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return fmt.Errorf("creating persistent volume %s: %w", persistenceID, err)
	}
	return nil
}

// DestroyVolume removes a persistent volume and all its data. It returns nil if the volume does not exist.
func (a *Agent) DestroyVolume(role, persistenceID string) error {
	dir, err := a.volumePath(role, persistenceID)
	if err != nil {
		return fmt.Errorf("destroying a persistent volume: %w", err)
	}

	reclaimErr := a.reclaim(dir) // It matters only if the removal fails.
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("destroying persistent volume %s: %w", persistenceID, errors.Join(err, reclaimErr))
	}
	return nil
}

// reservedRole returns the role that a resource is reserved for. It supports every Mesos resource format. It checks the
// last entry of the reservations list, then the deprecated role and reservation fields, and finally the allocation
// info.
func reservedRole(r mesos.Resource) string {
	if n := len(r.Reservations); n > 0 {
		return r.Reservations[n-1].GetRole()
	}
	if r.Role != nil && *r.Role != "*" {
		return *r.Role
	}
	if r.Reservation != nil && r.Reservation.Role != nil {
		return *r.Reservation.Role
	}
	return r.AllocationInfo.GetRole()
}

// isPersistentVolume reports whether a resource is a persistent volume with a container path.
func isPersistentVolume(r mesos.Resource) bool {
	return r.Disk != nil && r.Disk.Persistence != nil && r.Disk.Volume != nil
}

// mountPersistent creates a link in the sandbox for each persistent volume among the given resources. The data stays in
// the volume directory.
func (a *Agent) mountPersistent(sandbox string, resources []mesos.Resource, acc account) error {
	for _, r := range resources {
		if !isPersistentVolume(r) {
			continue
		}
		dir, err := a.existingVolume(r, acc)
		if err != nil {
			return err
		}
		if err := linkVolume(sandbox, r.Disk.Volume.ContainerPath, dir); err != nil {
			return fmt.Errorf("persistent volume %s: %w", r.Disk.Persistence.ID, err)
		}
	}
	return nil
}

// existingVolume returns the directory of the persistent volume r and changes its owner to the account. The directory
// must already exist, because creating an empty one would hide a loss of data.
func (a *Agent) existingVolume(r mesos.Resource, acc account) (string, error) {
	id := r.Disk.Persistence.ID
	dir, err := a.volumePath(reservedRole(r), id)
	if err != nil {
		return "", err
	}
	st, err := os.Stat(dir)
	if err != nil || !st.IsDir() {
		return "", fmt.Errorf("persistent volume %s of role %s does not exist on this agent", id, reservedRole(r))
	}

	if acc.switchUser {
		if err := os.Lchown(dir, int(acc.uid), int(acc.gid)); err != nil {
			return "", fmt.Errorf("persistent volume %s: %w", id, err)
		}
	}
	return dir, nil
}

// mountVolumes links the volumes of a ContainerInfo into a sandbox. The parent argument is the executor's sandbox, or
// "" for a command task.
func mountVolumes(sandbox, parent string, c *mesos.ContainerInfo, acc account) error {
	for _, v := range c.GetVolumes() {
		target, err := volumeTarget(sandbox, parent, v, acc)
		if err != nil {
			return fmt.Errorf("volume %s: %w", v.ContainerPath, err)
		}
		if err := linkVolume(sandbox, v.ContainerPath, target); err != nil {
			return fmt.Errorf("volume %s: %w", v.ContainerPath, err)
		}
	}
	return nil
}

// volumeTarget returns the host path that a volume refers to.
func volumeTarget(sandbox, parent string, v mesos.Volume, acc account) (string, error) {
	switch {
	case v.Image != nil:
		return "", errors.New("image volumes are not supported by this agent")
	case v.Source == nil && v.HostPath != nil && !filepath.IsAbs(*v.HostPath):
		// A relative host path refers to the sandbox, as in the Mesos volume/sandbox_path isolator.
		return sandboxTarget(sandbox, *v.HostPath, acc)
	case v.Source == nil && v.HostPath != nil:
		return hostTarget(*v.HostPath)
	case v.Source == nil:
		return "", errors.New("the volume has no source")
	case v.Source.Type == mesos.Volume_Source_HOST_PATH && v.Source.HostPath != nil:
		return hostTarget(v.Source.HostPath.Path)
	case v.Source.Type == mesos.Volume_Source_SECRET:
		return secretTarget(secretsDirectory(sandbox, parent), v, acc)
	case v.Source.Type != mesos.Volume_Source_SANDBOX_PATH || v.Source.SandboxPath == nil:
		return "", fmt.Errorf("volumes of type %s are not supported by this agent", v.Source.Type)
	}

	root := sandbox
	if v.Source.SandboxPath.Type == mesos.Volume_Source_SandboxPath_PARENT {
		if parent == "" {
			return "", errors.New("a PARENT sandbox path needs a task group")
		}
		root = parent
	}
	return sandboxTarget(root, v.Source.SandboxPath.Path, acc)
}

// sandboxTarget resolves path against the sandbox root, and creates a directory there if the path does not exist.
func sandboxTarget(root, path string, acc account) (string, error) {
	if !filepath.IsLocal(path) {
		return "", fmt.Errorf("sandbox path %q is outside the sandbox", path)
	}

	dir := filepath.Join(root, path)
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return "", err
	}
	if acc.switchUser {
		return dir, os.Lchown(dir, int(acc.uid), int(acc.gid))
	}
	return dir, nil
}

func hostTarget(path string) (string, error) {
	if !filepath.IsAbs(path) {
		return "", fmt.Errorf("host path %q is not absolute", path)
	}
	if _, err := os.Stat(path); err != nil {
		return "", fmt.Errorf("host path: %w", err)
	}
	return path, nil
}

// linkVolume creates a link to target at containerPath in the sandbox. It skips absolute paths, which absoluteMounts
// handles.
func linkVolume(sandbox, containerPath, target string) error {
	if filepath.IsAbs(containerPath) {
		return nil
	}
	if !filepath.IsLocal(containerPath) || filepath.Clean(containerPath) == "." {
		return fmt.Errorf("container path %q is outside the sandbox", containerPath)
	}

	link := filepath.Join(sandbox, containerPath)
	if link == filepath.Clean(target) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(link), dirMode); err != nil {
		return err
	}
	return os.Symlink(target, link)
}
