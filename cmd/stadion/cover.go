//go:build cover

package main

import (
	"os"
	"runtime/coverage"
	"time"
)

// init saves the coverage counters periodically, so that the processes that a test kills also count. Only
// "make test-long LONG=cover-binary" compiles this file.
func init() {
	dir := os.Getenv("GOCOVERDIR")
	if dir == "" {
		return
	}
	go func() {
		for range time.Tick(2 * time.Second) {
			_ = coverage.WriteCountersDir(dir) // A failure only lowers the reported coverage.
		}
	}()
}
