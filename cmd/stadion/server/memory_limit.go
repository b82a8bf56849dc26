package server

import (
	"io/fs"
	"math"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
)

const (
	// noMemoryLimit represents an unknown limit. It is small enough that multiplying it by a percentage cannot
	// overflow.
	noMemoryLimit = math.MaxInt / 1024
	// softLimitPercent is the Go runtime's soft memory limit as a percentage of the server's memory limit.
	softLimitPercent = 60
)

// newMemoryLimit returns a function that reports how many bytes of memory the server may use. It reports the
// smallest of GOMEMLIMIT, the container's limit, the machine's memory and RLIMIT_DATA.
func newMemoryLimit() func() int {
	fixed := systemMemory(os.DirFS("/"))
	if os.Getenv("GOMEMLIMIT") != "" {
		fixed = int(min(int64(fixed), debug.SetMemoryLimit(-1)))
	}

	return func() int {
		var data syscall.Rlimit // Read the limit each time, because prlimit(1) can change it at run time.
		if syscall.Getrlimit(syscall.RLIMIT_DATA, &data) == nil && uint64(data.Cur) < uint64(fixed) {
			return int(data.Cur)
		}
		return fixed
	}
}

// systemMemory returns the number of bytes that the system lets the process use. This is the smallest of the machine's
// memory, the limit of the process's cgroup, and the limits of that cgroup's ancestors.
func systemMemory(root fs.FS) int {
	read := func(name string) string {
		text, _ := fs.ReadFile(root, name) // A missing file sets no limit.
		return string(text)
	}
	limit := noMemoryLimit
	applyLimit := func(text string, unit int) {
		if n, err := strconv.Atoi(strings.TrimSpace(text)); err == nil && n > 0 && n < limit/unit {
			limit = n * unit
		}
	}

	_, total, _ := strings.Cut(read("proc/meminfo"), "MemTotal:")
	total, _, _ = strings.Cut(total, "kB")
	applyLimit(total, 1<<10)

	for line := range strings.Lines(read("proc/self/cgroup")) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controller, group, _ := strings.Cut(line, ":")
		file, limitsMemory := map[string]string{"": "memory.max", "memory": "memory.limit_in_bytes"}[controller]
		if !limitsMemory {
			continue
		}

		for group = path.Join("/", group); ; group = path.Dir(group) {
			applyLimit(read(path.Join("sys/fs/cgroup", controller, group, file)), 1)
			if group == "/" {
				break
			}
		}
	}
	return limit
}
