package installation

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"stadion/core/format"
)

// A disk is almost full if less than a tenth of it is free. That threshold is kept within these limits.
const (
	minFreeBytes = 256 << 20 // four of etcd's log files
	maxFreeBytes = 5 << 30   // more than the defragmentation of a full etcd needs
)

// DiskProblem returns a sentence about the first directory whose disk is almost full, or "". It skips missing directories. The
// sentence does not change with the amount of free space.
func DiskProblem(dirs ...string) string {
	for _, dir := range dirs {
		var disk syscall.Statfs_t
		err := syscall.Statfs(dir, &disk)
		if err != nil || disk.Blocks == 0 {
			continue
		}

		threshold := min(max(disk.Blocks*uint64(disk.Bsize)/10, minFreeBytes), maxFreeBytes)
		if disk.Bavail*uint64(disk.Bsize) < threshold {
			return fmt.Sprintf("The disk that holds %s has less than %s of free space. Free up space, or enlarge the disk.",
				dir, format.Bytes(int(threshold)))
		}
	}
	return ""
}

// checkGatewayDisk checks the disk of a machine that has no server to report it.
func (s *Service) checkGatewayDisk(context.Context, Machine) error {
	problem := DiskProblem(s.Layout.Path(GatewayStateDir))
	if problem != "" {
		return errors.New(problem)
	}
	return nil
}
