package server

import (
	"runtime"
	"runtime/debug"
	"testing"
)

func TestIsIdle(t *testing.T) {
	const mib = 1 << 20
	for name, x := range map[string]struct {
		allocated, held, unused uint64
		want                    bool
	}{
		"after a large launch":  {1 * mib, 400 * mib, 200 * mib, true},
		"at work":               {5 * mib, 400 * mib, 200 * mib, false},
		"little to give back":   {1 * mib, 400 * mib, 90 * mib, false},
		"a small server":        {1 * mib, 60 * mib, 31 * mib, false},
		"nothing but the usual": {0, 100 * mib, 20 * mib, false},
	} {
		before := memorySample{allocated: 1000 * mib, held: 500 * mib, unused: 300 * mib}
		if got := shouldReleaseMemory(before, memorySample{allocated: before.allocated + x.allocated, held: x.held,
			unused: x.unused}); got != x.want {
			t.Errorf("%s: idle is %v", name, got)
		}
	}
}

var ballast []byte

// The memory that a sample reports as unused can be returned to the operating system.
func TestUnusedMemory(t *testing.T) {
	ballast = make([]byte, 256<<20)
	for n := 0; n < len(ballast); n += 4096 {
		ballast[n] = 1
	}
	runtime.GC()
	full := sampleMemory()
	ballast = nil
	runtime.GC()
	idle := sampleMemory()
	debug.FreeOSMemory()
	back := sampleMemory()
	if full.unused+(200<<20) > idle.unused || back.unused+(200<<20) > idle.unused || back.held+(200<<20) > full.held {
		t.Errorf("with 256 MiB %+v, without %+v, given back %+v", full, idle, back)
	}
}

func TestGCPercent(t *testing.T) {
	for live, want := range map[uint64]int{0: maxGCPercent, 60 << 20: 300, 90 << 20: 200,
		heapHeadroom: 100, 8 << 30: 100} {
		if got := gcPercent(live); got != want {
			t.Errorf("%d bytes: %d, want %d", live, got, want)
		}
	}
}
