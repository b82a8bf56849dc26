package main

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	readyTimeout   = 60 * time.Second
	stopTimeout    = 20 * time.Second
	clockTick      = 10 * time.Millisecond // unit of the CPU time below which a process counts as quiet
	maxStderrBytes = 16 << 10              // bytes of stderr kept per process
)

// process is a child process that has reported that it is ready.
type process struct {
	cmd       *exec.Cmd
	name      string
	readyText string // the text after "ready: "
	exited    chan struct{}
	mu        sync.Mutex
	stderr    bytes.Buffer
}

// startSelf is like start, but runs this command in one of its helper modes.
func startSelf(core int, args ...string) (*process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	return start(core, self, args...)
}

// start runs a program and waits for its line "ready: …". If BENCH_PIN is set, it pins the process to core.
func start(core int, program string, args ...string) (*process, error) {
	return startWithin(readyTimeout, core, program, args...)
}

// startWithin is like start, with another timeout.
func startWithin(timeout time.Duration, core int, program string, args ...string) (*process, error) {
	if os.Getenv("BENCH_PIN") != "" {
		args = append([]string{"-c", strconv.Itoa(core), program}, args...)
		program = "taskset"
	}
	p := &process{cmd: exec.Command(program, args...), name: strings.Join(args, " "), exited: make(chan struct{})}
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	p.cmd.Stderr = p
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := p.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", p.name, err)
	}
	ready := make(chan string, 1)
	go func() {
		lines := bufio.NewScanner(out)
		for lines.Scan() {
			if s, ok := strings.CutPrefix(lines.Text(), "ready: "); ok {
				ready <- s
			}
		}
		_ = p.cmd.Wait() // stderr shows why the process exited
		close(p.exited)
	}()
	select {
	case p.readyText = <-ready:
		return p, nil
	case <-p.exited:
		return nil, fmt.Errorf("%s exited before it was ready: %s", p.name, p.output())
	case <-time.After(timeout):
		p.stop()
		return nil, fmt.Errorf("%s is not ready after %s: %s", p.name, timeout, p.output())
	}
}

// Write retains the last maxStderrBytes bytes of stderr.
func (p *process) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stderr.Write(b)
	if over := p.stderr.Len() - maxStderrBytes; over > 0 {
		p.stderr.Next(over)
	}
	return len(b), nil
}

func (p *process) output() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stderr.String()
}

// stderrTail returns the end of the process's stderr.
func (p *process) stderrTail() string {
	const enough = 1500 // bytes
	text := p.output()
	return text[max(len(text)-enough, 0):]
}

// stop sends SIGTERM and kills the process if it has not exited after stopTimeout.
func (p *process) stop() {
	if p == nil {
		return
	}
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-p.exited:
	case <-time.After(stopTimeout):
		_ = p.cmd.Process.Kill()
		<-p.exited
	}
}

// cpu returns the user and system CPU time that the process has used.
func (p *process) cpu() time.Duration {
	// This is the ID that clock_getcpuclockid(3) returns. The times in /proc are too coarse for a single request.
	const schedulerClock = 2
	var used unix.Timespec
	if err := unix.ClockGettime(int32(^p.cmd.Process.Pid<<3|schedulerClock), &used); err != nil {
		return 0
	}
	return time.Duration(used.Nano())
}

// rss returns the resident memory in KiB.
func (p *process) rss() float64 { return p.memory("VmRSS") }

// memory returns a field of /proc/PID/status in KiB.
func (p *process) memory(field string) float64 {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(b)) {
		if v, ok := strings.CutPrefix(line, field+":"); ok {
			n, err := strconv.ParseFloat(strings.TrimSuffix(strings.TrimSpace(v), " kB"), 64)
			if err == nil {
				return n
			}
		}
	}
	return 0
}
