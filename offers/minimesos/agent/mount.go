package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

// bindMount is a bind mount that is visible only to one process and its children.
type bindMount struct {
	Source   string `json:"source"`
	Target   string `json:"target"` // must exist
	ReadOnly bool   `json:"read_only,omitempty"`
	// InaccessibleDir is an ancestor directory of Target that the process's user may not enter. If it is set, a tmpfs is
	// mounted over that directory. The tmpfs contains only the directories that lead to Target, so the user can reach
	// Target but no other files.
	InaccessibleDir string `json:"private,omitempty"`
}

// mounts returns the mounts that are private to the task's processes.
func (t *task) mounts() ([]bindMount, error) {
	volumes, err := t.absoluteMounts()
	if err != nil {
		return nil, err
	}
	// These mounts come last, because they may hide the source directory of a volume from later mounts.
	workDir, err := t.workDirMounts()
	return append(volumes, workDir...), err
}

// absoluteMounts returns the mounts for volumes with an absolute container path. The container path must already exist
// on the host, as Mesos requires for containers without an image. Tasks share the host file system, so the mounts must
// be private to the task. absoluteMounts returns an error if the agent cannot create private mounts.
func (t *task) absoluteMounts() ([]bindMount, error) {
	var out []bindMount
	add := func(v mesos.Volume, source string) error {
		m, err := newAbsoluteMount(v, source)
		if err != nil {
			return fmt.Errorf("volume %s: %w", v.ContainerPath, err)
		}
		if m != nil {
			out = append(out, *m)
		}
		return nil
	}

	type place struct {
		sandbox, parent string
		container       *mesos.ContainerInfo
	}
	resources := [][]mesos.Resource{t.info.Resources}
	places := []place{{t.sandbox, "", t.container()}}
	if t.group != nil {
		e := t.group.exec
		places[0].parent = e.sandbox
		resources = append(resources, e.info.Resources)
		places = append(places, place{e.sandbox, "", e.info.Container})
	}

	for _, rs := range resources {
		for _, r := range rs {
			if !isPersistentVolume(r) || !filepath.IsAbs(r.Disk.Volume.ContainerPath) {
				continue
			}
			dir, err := t.agent.existingVolume(r, t.user)
			if err != nil {
				return nil, err
			}
			if err := add(*r.Disk.Volume, dir); err != nil {
				return nil, err
			}
		}
	}

	for _, p := range places {
		for _, v := range p.container.GetVolumes() {
			if !filepath.IsAbs(v.ContainerPath) {
				continue
			}
			source, err := volumeTarget(p.sandbox, p.parent, v, t.user)
			if err != nil {
				return nil, fmt.Errorf("volume %s: %w", v.ContainerPath, err)
			}
			if err := add(v, source); err != nil {
				return nil, err
			}
		}
	}
	return out, nil
}

// workDirMounts returns the mounts that give the task's user access to the agent's work directory. They are needed only
// if the work directory is inside a directory that the user may not enter, such as root's home directory.
func (t *task) workDirMounts() ([]bindMount, error) {
	dir := t.agent.cfg.WorkDir
	private, err := t.user.firstInaccessibleDir(dir)
	if private == "" || err != nil {
		return nil, err
	}
	if private == dir || !canMount() {
		return nil, fmt.Errorf("the task's user cannot enter %s, which contains the sandbox; "+
			"run chmod o+x %s or choose another work directory", private, private)
	}
	return []bindMount{{Source: dir, Target: dir, InaccessibleDir: private}}, nil
}

// firstInaccessibleDir returns the first directory on the path to dir that the account may not enter, or "" if there is none.
func (acc account) firstInaccessibleDir(dir string) (string, error) {
	if !acc.switchUser {
		return "", nil
	}

	for end := 1; end <= len(dir); end++ {
		if end < len(dir) && dir[end] != filepath.Separator {
			continue
		}
		var st unix.Stat_t
		if err := unix.Stat(dir[:end], &st); err != nil {
			return "", fmt.Errorf("checking access to the sandbox: %s: %w", dir[:end], err)
		}
		if !acc.mayEnter(st) {
			return dir[:end], nil
		}
	}
	return "", nil
}

func (acc account) mayEnter(dir unix.Stat_t) bool {
	switch {
	case acc.uid == dir.Uid:
		return dir.Mode&unix.S_IXUSR != 0
	case acc.gid == dir.Gid || slices.Contains(acc.groups, dir.Gid):
		return dir.Mode&unix.S_IXGRP != 0
	}
	return dir.Mode&unix.S_IXOTH != 0
}

// newAbsoluteMount returns the mount for one volume, or nil if the container path is the same as the source.
func newAbsoluteMount(v mesos.Volume, source string) (*bindMount, error) {
	target := filepath.Clean(v.ContainerPath)
	if target == filepath.Clean(source) {
		return nil, nil
	}

	if !canMount() {
		return nil, errors.New("an absolute container path requires an agent that runs as root")
	}
	if _, err := os.Stat(target); err != nil {
		return nil, fmt.Errorf("mount point '%s' is an absolute path. "+
			"It must exist if the container shares the host filesystem", target)
	}
	return &bindMount{Source: source, Target: target, ReadOnly: v.GetMode() == mesos.RO}, nil
}

// canMount reports whether this process may create a private mount namespace.
var canMount = sync.OnceValue(func() bool {
	return withMounts(nil, func() error { return nil }) == nil
})

// withMounts creates the mounts on a dedicated OS thread and calls start on that thread. The mounts are visible only to
// that thread and to the processes that it forks.
func withMounts(mounts []bindMount, start func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked, so that no other goroutine runs on this thread
		if err := applyPrivateMounts(mounts); err != nil {
			done <- err
			return
		}
		done <- start()
	}()
	return <-done
}
