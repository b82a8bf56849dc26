package process

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

const maxFileBytes = 1 << 20

// ReadFile returns a regular file of at most 1 MiB as Marathon would read it: from its root and working directory, and with its
// user, groups and capabilities. It does not apply Marathon's SELinux or AppArmor profile.
func (m *Marathon) ReadFile(name string) ([]byte, error) {
	var contents []byte
	done := make(chan error)
	go func() {
		// The thread is never unlocked, so it terminates with this goroutine and no other code gets its identity.
		runtime.LockOSThread()
		err := m.impersonate()
		if err == nil {
			contents, err = readRegularFile(name)
		}
		done <- err
	}()

	if err := <-done; err != nil {
		return nil, fmt.Errorf("read %q with Marathon's permissions: %w", name, err)
	}
	return contents, nil
}

// impersonate gives the calling thread Marathon's view of the file system and Marathon's permissions. It uses only system calls
// that affect a single thread and that Linux 3.10 has.
func (m *Marathon) impersonate() error {
	root, err := os.OpenFile(m.process.path("root"), unix.O_PATH, 0)
	if err != nil {
		return err
	}
	defer root.Close()
	workingDir, err := os.OpenFile(m.process.path("cwd"), unix.O_PATH, 0)
	if err != nil {
		return err
	}
	defer workingDir.Close()
	if err := m.process.checkAlive(); err != nil {
		return err
	}

	c := m.credentials
	steps := []func() error{
		func() error { return unix.Unshare(unix.CLONE_FS) },
		root.Chdir,
		func() error { return unix.Chroot(".") },
		workingDir.Chdir,
		func() error { return unix.Setgroups(c.groups) },
		func() error { return setFileSystemID(unix.SetfsgidRetGid, c.gid) },
		func() error { return setFileSystemID(unix.SetfsuidRetUid, c.uid) },
		func() error { return limitCapabilities(c.capabilities) },
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return fmt.Errorf("assume the identity of the %s: %w", m, err)
		}
	}
	return nil
}

// setFileSystemID calls setfsuid or setfsgid. They report no failure, but a second call returns the result of the first.
func setFileSystemID(set func(int) (int, error), id int) error {
	_, _ = set(id)
	if current, err := set(id); err != nil || current != id {
		return unix.EPERM
	}
	return nil
}

// limitCapabilities makes those capabilities of the calling thread effective that are in the mask, and no others.
func limitCapabilities(mask uint64) error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	if err := unix.Capget(&header, &sets[0]); err != nil {
		return err
	}

	sets[0].Effective = sets[0].Permitted & uint32(mask)
	sets[1].Effective = sets[1].Permitted & uint32(mask>>32)
	return unix.Capset(&header, &sets[0])
}

func readRegularFile(name string) ([]byte, error) {
	if !filepath.IsAbs(name) {
		dir, err := unix.Getwd()
		if err != nil {
			return nil, err
		}
		name = dir + "/" + name
	}

	// The kernel would follow links such as /proc/self/root out of Marathon's root directory, so links are resolved as text.
	resolved, err := filepath.EvalSymlinks(name)
	if err != nil {
		return nil, err
	}
	file, err := openWithoutLinks(resolved)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	var fileSystem unix.Statfs_t
	if err := unix.Fstatfs(int(file.Fd()), &fileSystem); err != nil {
		return nil, err
	}
	// The files in /proc/self would be those of the caller.
	if !info.Mode().IsRegular() || fileSystem.Type == unix.PROC_SUPER_MAGIC {
		return nil, errors.New("not a regular file")
	}

	contents, err := io.ReadAll(io.LimitReader(file, maxFileBytes+1))
	if len(contents) > maxFileBytes {
		return nil, errors.New("the file is larger than 1 MiB")
	}
	return contents, err
}

// openWithoutLinks opens an absolute, clean path for reading. It fails if any element is a symbolic link, and does not wait for
// the writer of a pipe.
func openWithoutLinks(name string) (*os.File, error) {
	elements := strings.Split(name, "/")
	elements[0] = "/"

	fd := unix.AT_FDCWD
	for n, element := range elements {
		mode := unix.O_PATH | unix.O_DIRECTORY
		if n == len(elements)-1 {
			mode = unix.O_RDONLY | unix.O_NONBLOCK | unix.O_NOCTTY
		}

		next, err := unix.Openat(fd, element, mode|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if n > 0 {
			_ = unix.Close(fd)
		}
		if err != nil {
			return nil, err
		}
		fd = next
	}
	return os.NewFile(uintptr(fd), name), nil
}
