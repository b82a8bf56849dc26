//go:build !linux

package dev

// totalMemoryMiB returns 0, because the size of the memory is known only on Linux.
func totalMemoryMiB() uint64 { return 0 }
