package agent

import (
	"fmt"
	"os"
	"runtime"
	"sync"

	"golang.org/x/sys/unix"
)

// openPidfd returns a non-blocking file descriptor that becomes readable when the process exits.
func openPidfd(pid int) (int, error) { return unix.PidfdOpen(pid, unix.PIDFD_NONBLOCK) }

// becomeSubreaper makes this process the parent of its orphaned descendants.
func becomeSubreaper() error { return unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) }

// waitForAnyChild blocks until a child has exited, without reaping it.
func waitForAnyChild() error {
	var info unix.Siginfo
	return unix.Waitid(unix.P_ALL, 0, &info, unix.WEXITED|unix.WNOWAIT, nil)
}

// applyPrivateMounts moves the calling thread to a new mount namespace and creates the mounts in it.
func applyPrivateMounts(mounts []bindMount) error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("creating the task's mount namespace: %w", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("making the task's mounts private: %w", err)
	}

	for _, m := range mounts {
		if m.InaccessibleDir != "" {
			if err := m.exposeTarget(); err != nil {
				return fmt.Errorf("making %s accessible to the task: %w", m.Target, err)
			}
			continue
		}
		if err := unix.Mount(m.Source, m.Target, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
			return fmt.Errorf("mounting %s at %s: %w", m.Source, m.Target, err)
		}
		if !m.ReadOnly {
			continue
		}
		if err := unix.Mount("", m.Target, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, ""); err != nil {
			return fmt.Errorf("mounting %s at %s read-only: %w", m.Source, m.Target, err)
		}
	}
	return nil
}

// exposeTarget covers the directory m.InaccessibleDir with a mount that contains only the path to m.Target.
func (m bindMount) exposeTarget() error {
	fd, err := unix.Open(m.Source, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()

	if err := unix.Mount("tmpfs", m.InaccessibleDir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=755,size=64k"); err != nil {
		return err
	}
	if err := os.MkdirAll(m.Target, dirMode); err != nil {
		return err
	}
	return unix.Mount(fmt.Sprintf("/proc/self/fd/%d", fd), m.Target, "", unix.MS_BIND|unix.MS_REC, "")
}

// runInNetNamespace runs f in the network namespace of a process. It returns false without running f if the namespace cannot
// be entered.
func runInNetNamespace(pid int, f func()) (entered bool) {
	enter := func(ns *os.File) bool { return unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET) == nil }
	target, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", pid))
	if err != nil {
		return false
	}
	defer func() { _ = target.Close() }()

	var wg sync.WaitGroup
	wg.Go(func() { // A thread that cannot switch back stays locked, so it is destroyed when this goroutine exits.
		runtime.LockOSThread()
		original, err := os.Open("/proc/thread-self/ns/net")
		defer func() { _ = original.Close() }()
		entered = err == nil && enter(target)
		if entered {
			f()
		}
		if !entered || enter(original) {
			runtime.UnlockOSThread()
		}
	})
	wg.Wait()
	return entered
}
