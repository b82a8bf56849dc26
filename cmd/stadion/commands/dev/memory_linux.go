package dev

import "syscall"

// totalMemoryMiB returns the size of this machine's memory, or 0 if it is unknown.
func totalMemoryMiB() uint64 {
	var info syscall.Sysinfo_t
	if syscall.Sysinfo(&info) != nil {
		return 0
	}
	return uint64(info.Totalram) * uint64(info.Unit) >> 20
}
