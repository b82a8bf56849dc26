package agent

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"
)

const (
	// reclaimArgument makes the helper run reclaimInContainer instead of a shim.
	reclaimArgument = "--reclaim"
	reclaimTimeout  = time.Minute

	// These are the mount points in the helper's container.
	helperMount  = "/helper"
	targetMount  = "/target"
	workDirMount = "/work"

	emptyTarBytes = 1024
)

// reclaim makes a tree removable for the agent's user. A real agent is root and needs no such step. An ordinary user cannot
// empty the directories of a container's user, so the helper changes their owner from within a container.
func (a *Agent) reclaim(dir string) error {
	if len(a.cfg.Helper) == 0 || isRemovable(dir) {
		return nil
	}

	// The cleanup must also finish while the agent is shutting down.
	ctx, cancel := context.WithTimeout(context.Background(), reclaimTimeout)
	defer cancel()

	// The image that wrote the files may be gone, and the helper is a static binary that needs none of its files.
	name := "minimesos-reclaim-" + strings.ToLower(rand.Text())
	if err := a.importEmptyImage(ctx, name); err != nil {
		return fmt.Errorf("create the image that reclaims %s: %w", dir, err)
	}
	defer func() { _, _ = a.docker.ImageRemove(ctx, name, client.ImageRemoveOptions{Force: true}) }()

	s := &containerSpec{} // With the agent's label, the container would be removed as an orphan.
	s.config.Image = name
	s.config.Entrypoint = slices.Concat([]string{helperMount}, a.cfg.Helper[1:], []string{reclaimArgument})
	s.host.NetworkMode = network.NetworkNone
	s.bind(a.cfg.Helper[0], helperMount, mesos.RO)
	s.bind(a.cfg.WorkDir, workDirMount, mesos.RO)
	s.bind(dir, targetMount, mesos.RW)
	if err := a.runToCompletion(ctx, name, s); err != nil {
		return fmt.Errorf("run the container that reclaims %s: %w", dir, err)
	}
	return nil
}

// isRemovable reports whether this process has the permissions to remove everything below dir.
func isRemovable(dir string) bool {
	if os.Geteuid() == 0 {
		return true
	}

	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}

		// Write permission would not be enough in a directory with the sticky bit, so the user must be the owner.
		var parent unix.Stat_t
		if err := unix.Lstat(filepath.Dir(path), &parent); err != nil {
			return err
		}
		if int(parent.Uid) != os.Geteuid() || parent.Mode&unix.S_IRWXU != unix.S_IRWXU {
			return fs.ErrPermission
		}
		return nil
	})
	return !errors.Is(err, fs.ErrPermission)
}

func (a *Agent) importEmptyImage(ctx context.Context, name string) error {
	source := client.ImageImportSource{Source: bytes.NewReader(make([]byte, emptyTarBytes)), SourceName: "-"}
	progress, err := a.docker.ImageImport(ctx, source, name, client.ImageImportOptions{})
	if err != nil {
		return err
	}
	defer func() { _ = progress.Close() }()

	_, err = io.Copy(io.Discard, progress)
	return err
}

// runToCompletion runs a container and removes it. It returns an error unless the exit code is 0.
func (a *Agent) runToCompletion(ctx context.Context, name string, s *containerSpec) error {
	if err := a.runContainer(ctx, name, s); err != nil {
		return err
	}
	defer a.removeContainer(name)

	wait := a.docker.ContainerWait(ctx, name, client.ContainerWaitOptions{})
	select {
	case err := <-wait.Error:
		return err
	case result := <-wait.Result:
		if result.StatusCode != 0 {
			return fmt.Errorf("exit code %d", result.StatusCode)
		}
		return nil
	}
}

// reclaimInContainer gives all directories of the target to the agent's user. It follows no links and changes no files.
func reclaimInContainer() error {
	// With rootless Docker, the user has another ID in the container, so the ID is read from a directory that the user owns.
	var owner unix.Stat_t
	if err := unix.Stat(workDirMount, &owner); err != nil {
		return err
	}

	return filepath.WalkDir(targetMount, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}
		return errors.Join(os.Chmod(path, 0o700), os.Lchown(path, int(owner.Uid), int(owner.Gid)))
	})
}
