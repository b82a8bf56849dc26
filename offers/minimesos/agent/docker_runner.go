package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/versions"
	mesos "github.com/mesos/mesos-go/api/v1/lib"
	"golang.org/x/sys/unix"
)

// notFoundStatus is the exit code for a command that does not exist.
const notFoundStatus = 127

// maxInitFailure is how many bytes of stderr are searched for the words of the init process.
const maxInitFailure = 64 << 10

// dockerRetryPause is the time between two tries to reach a Docker daemon that has gone away.
const dockerRetryPause = 200 * time.Millisecond

// endpointMACVersion is the first version of Docker's API in which each network of a container has its MAC address.
const endpointMACVersion = "1.44"

// oomEventTimeout is how long after the end of a container Docker may tell that it ran out of memory.
const oomEventTimeout = 2 * time.Second

// dockerRunner is the container of a task. The daemon keeps it running when the agent or the daemon itself restarts.
type dockerRunner struct {
	containerRecord
	task      *task
	name      string
	logs      *logCopy
	unstarted bool // an earlier agent has ended before the container ran, so nobody knows of it

	exceeded atomic.Bool // the agent has killed it for its memory

	mu      sync.Mutex
	pending string // signal that the daemon has not taken yet
}

// containerRecord is what the agent has to know of a running container. It is in the checkpoint, as the daemon may be
// away when the next agent starts.
type containerRecord struct {
	ID         string              `json:"id"`
	MainPID    int                 `json:"pid"`
	TTY        bool                `json:"tty"`
	StopSignal string              `json:"stop_signal"` // of the image, empty: SIGTERM
	Networks   []mesos.NetworkInfo `json:"networks"`
}

// startContainer creates and starts the container of the task. Errors are in the words of Docker.
func (t *task) startContainer() (*dockerRunner, error) {
	ctx, docker := t.agent.ctx, t.agent.docker
	img, err := docker.ImageInspect(ctx, t.image())
	if err != nil {
		return nil, err
	}
	spec, err := t.containerSpec(img)
	if err != nil {
		return nil, err
	}
	if t.group != nil {
		if err := t.group.exec.shareNetwork(t, spec); err != nil {
			return nil, err
		}
	}
	name := containerName(t.containerID)
	if err := t.agent.runContainer(ctx, name, spec); err != nil {
		return nil, err
	}
	r := &dockerRunner{task: t, name: name}
	if _, err := r.inspect(ctx); err != nil {
		return nil, err
	}
	r.logs = r.copyLogs(false)
	return r, nil
}

// runContainer creates and starts a container. It leaves none behind if that fails.
func (a *Agent) runContainer(ctx context.Context, name string, s *containerSpec) error {
	if versions.LessThan(a.docker.ClientVersion(), endpointMACVersion) {
		//lint:ignore SA1019 older daemons know no other place
		s.config.MacAddress, s.mac = s.mac, ""
	}
	if _, err := a.docker.ContainerCreate(ctx, &s.config, &s.host, s.endpoint(), s.platform, name); err != nil {
		return err
	}
	err := error(nil)
	for _, n := range s.networks {
		err = errors.Join(err, a.docker.NetworkConnect(ctx, n, name, nil))
	}
	if err == nil {
		err = a.docker.ContainerStart(ctx, name, container.StartOptions{})
	}
	if err != nil {
		a.removeContainer(name)
	}
	return err
}

// findContainer is the runner of a task that an earlier agent has started. ended is true if the container does not run.
func (t *task) findContainer() (r *dockerRunner, ended bool) {
	r = &dockerRunner{task: t, name: containerName(t.containerID)}
	ctx, cancel := context.WithTimeout(t.agent.ctx, dockerTimeout)
	defer cancel()
	if t.group != nil {
		_ = t.group.exec.findNetwork(t)
	}
	_, _ = readJSON(filepath.Join(t.checkpointDir, containerFile), &r.containerRecord)
	state, err := r.inspect(ctx)
	ended = errdefs.IsNotFound(err) || err == nil && !state.Running
	r.unstarted = err == nil && state.Status == container.StateCreated
	r.logs = r.copyLogs(true)
	return r, ended
}

// inspect learns the addresses of the container and how it is to be stopped, and returns its state. Only the goroutine
// of the task may call it, before the others begin.
func (r *dockerRunner) inspect(ctx context.Context) (*container.State, error) {
	c, err := r.task.agent.docker.ContainerInspect(ctx, r.name)
	if err != nil {
		return nil, err
	}
	r.ID, r.MainPID, r.TTY, r.StopSignal = c.ID, c.State.Pid, c.Config.Tty, c.Config.StopSignal
	if r.task.group != nil {
		r.Networks = r.task.group.exec.networks
	} else if c.State.Running { // else it has no addresses any more
		r.Networks = addressesOf(c, r.task.info.Container)
	}
	r.task.save(containerFile, r.containerRecord)
	return c.State, nil
}

// addressesOf are the addresses of a container in the order of its networks; nil in the network of the host.
func addressesOf(c container.InspectResponse, info *mesos.ContainerInfo) []mesos.NetworkInfo {
	var out []mesos.NetworkInfo
	add := func(name string, info mesos.NetworkInfo) {
		if n := c.NetworkSettings.Networks[name]; n != nil && n.IPAddress != "" {
			info.PortMappings = nil
			info.IPAddresses = []mesos.NetworkInfo_IPAddress{{Protocol: mesos.IPv4.Enum(), IPAddress: &n.IPAddress}}
			out = append(out, info)
		}
	}
	for _, n := range info.GetNetworkInfos() {
		add(dockerNetwork(n), n)
	}
	if len(out) == 0 {
		add(c.HostConfig.NetworkMode.NetworkName(), mesos.NetworkInfo{})
	}
	return out
}

func (r *dockerRunner) pid() int { return r.MainPID }

// signal sends sig to the container; instead of SIGTERM that which its image asks for. If the daemon is away, it gets
// the signal when it is back.
func (r *dockerRunner) signal(sig syscall.Signal) {
	name := unix.SignalName(sig)
	if sig == syscall.SIGTERM && r.StopSignal != "" {
		name = r.StopSignal
	}
	r.mu.Lock()
	r.pending = name
	r.mu.Unlock()
	r.deliver()
}

func (r *dockerRunner) deliver() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.pending == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), dockerTimeout)
	defer cancel()
	err := r.task.agent.docker.ContainerKill(ctx, r.name, r.pending)
	if err == nil || errdefs.IsNotFound(err) || errdefs.IsConflict(err) { // a conflict: it does not run
		r.pending = ""
	}
}

// awaitEnd returns the exit status when the container has ended and is removed. While the daemon is away, it waits.
func (r *dockerRunner) awaitEnd(ctx context.Context) (exitRecord, error) {
	path := filepath.Join(r.task.checkpointDir, exitFile)
	if !wantsDocker(r.task.info.Container) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		go r.watchMemory(ctx)
	}
	for {
		if r.unstarted { // more than once: its start may still be under way
			r.task.agent.removeContainer(r.name)
		}
		r.deliver()
		rec, err := r.exitStatus(ctx)
		if ctx.Err() != nil {
			return exitRecord{}, ctx.Err()
		}
		if errdefs.IsNotFound(err) {
			// Removed by an earlier agent, which wrote the status down, or by somebody else.
			if found, err := readJSON(path, &rec); err != nil || !found {
				rec = exitRecord{lost: true}
			}
			return rec, nil
		}
		if err != nil {
			pause(ctx, dockerRetryPause)
			continue
		}
		if r.logs.finish(ctx); ctx.Err() != nil {
			return exitRecord{}, ctx.Err()
		}
		if rec.Status == notFoundStatus<<8 {
			rec.NotStarted = r.initFailure()
		}
		r.task.save(exitFile, rec)
		r.task.agent.removeContainer(r.name)
		return rec, nil
	}
}

// exitStatus waits until the container does not run.
func (r *dockerRunner) exitStatus(ctx context.Context) (exitRecord, error) {
	done, failed := r.task.agent.docker.ContainerWait(ctx, r.name, container.WaitConditionNotRunning)
	select {
	case err := <-failed:
		return exitRecord{}, err
	case <-done:
	}
	c, err := r.task.agent.docker.ContainerInspect(ctx, r.name)
	if err != nil {
		return exitRecord{}, err
	}
	state := c.State
	if state.Running { // the daemon was restarted meanwhile
		return exitRecord{}, errors.New("the container still runs")
	}
	if state.Status == container.StateCreated { // and nobody will start it
		return exitRecord{lost: true}, nil
	}
	rec := exitRecord{Status: state.ExitCode << 8, OutOfMemory: r.outOfMemory(ctx, state)}
	// The Mesos containerizer sees the signal itself, of which Docker tells as a shell does.
	if sig := state.ExitCode - signalExitBase; sig > 0 && sig <= int(unix.SIGSYS) &&
		!wantsDocker(r.task.info.Container) {
		rec.Status = sig
	}
	return rec, nil
}

// outOfMemory tells whether a container has ended for lack of memory. One of the Docker containerizer may have outlived
// the process that the kernel has killed.
func (r *dockerRunner) outOfMemory(ctx context.Context, state *container.State) bool {
	killed := state.ExitCode == signalExitBase+int(unix.SIGKILL)
	if state.OOMKilled || r.exceeded.Load() {
		return killed || !wantsDocker(r.task.info.Container)
	}
	if order, silent := r.task.orders(); order != nil || silent || !killed {
		return false
	}
	// A daemon that hears of the exit first may never set OOMKilled, but it sends the event.
	ctx, cancel := context.WithTimeout(ctx, oomEventTimeout)
	defer cancel()
	return r.awaitOutOfMemory(ctx)
}

// awaitOutOfMemory waits until the kernel kills, or has killed, a process of the container for its memory. It is false
// if the context ends or the daemon goes away.
func (r *dockerRunner) awaitOutOfMemory(ctx context.Context) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	found, failed := r.task.agent.docker.Events(ctx, events.ListOptions{Since: "1", // all that the daemon remembers
		Filters: filters.NewArgs(filters.Arg("container", r.name), filters.Arg("event", string(events.ActionOOM)))})
	select {
	case <-found:
		return true
	case <-failed:
		return false
	}
}

// watchMemory kills the whole container when one of its processes is killed for its memory, as the Mesos containerizer
// does.
func (r *dockerRunner) watchMemory(ctx context.Context) {
	for ; ctx.Err() == nil; pause(ctx, dockerRetryPause) {
		if r.awaitOutOfMemory(ctx) {
			r.exceeded.Store(true)
			r.signal(syscall.SIGKILL)
			return
		}
	}
}

// initFailure is why the init process of the container could not start the command, which it has written to stderr. It
// is empty if it could.
func (r *dockerRunner) initFailure() string {
	f, err := openRegular(filepath.Join(r.task.sandbox, stderrName), os.O_RDONLY)
	if err != nil {
		return ""
	}
	defer func() { _ = f.Close() }()
	text, _ := io.ReadAll(io.LimitReader(f, maxInitFailure))
	_, why, _ := strings.Cut(string(text), "[FATAL tini (")
	_, why, _ = strings.Cut(why, "] ")
	return strings.TrimSpace(why)
}

// execOptions are a command as docker exec takes it.
func execOptions(cmd *mesos.CommandInfo) (container.ExecOptions, error) {
	argv := []string{"/bin/sh", "-c", cmd.GetValue()}
	if !cmd.GetShell() {
		if argv = []string{cmd.GetValue()}; len(cmd.Arguments) > 1 {
			argv = append(argv, cmd.Arguments[1:]...)
		}
	}
	env, err := withVariables(nil, cmd.GetEnvironment())
	return container.ExecOptions{Cmd: argv, Env: env, AttachStdout: true, AttachStderr: true}, err
}

// exec runs the command of a check in the container and gives its exit code. It is killed when ctx ends.
func (r *dockerRunner) exec(ctx context.Context, cmd *mesos.CommandInfo) (code int, answered bool) {
	docker := r.task.agent.docker
	o, err := execOptions(cmd)
	if err != nil {
		return 0, false
	}
	id, err := docker.ContainerExecCreate(ctx, r.name, o)
	if err != nil {
		return 0, false
	}
	conn, err := docker.ContainerExecAttach(ctx, id.ID, container.ExecAttachOptions{})
	if err != nil {
		return 0, false
	}
	stop := context.AfterFunc(ctx, conn.Close)
	_, _ = io.Copy(io.Discard, conn.Reader)
	if stop() {
		conn.Close()
	}
	status, err := r.task.awaitExec(ctx, id.ID)
	return status >> 8, err == nil && ctx.Err() == nil
}

// dial connects from within the network of the container, as the checks of Mesos do. That takes root and a daemon on
// this machine; otherwise the address of the container stands for its loopback address.
func (r *dockerRunner) dial(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{FallbackDelay: -1} // or other goroutines would connect
	var conn net.Conn
	var err error
	if inContainer(r.MainPID, r.ID) &&
		inNetworkOf(r.MainPID, func() { conn, err = dialer.DialContext(ctx, network, address) }) {
		return conn, err
	}
	if host, port, _ := net.SplitHostPort(address); net.ParseIP(host).IsLoopback() && len(r.Networks) > 0 {
		address = net.JoinHostPort(r.Networks[0].IPAddresses[0].GetIPAddress(), port)
	}
	return dialer.DialContext(ctx, network, address)
}

// inContainer tells by its cgroup whether a pid of the daemon means the same process here.
func inContainer(pid int, id string) bool {
	cgroup, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	return id != "" && strings.Contains(string(cgroup), id)
}

// inNetworkOf runs f in the network namespace of a process, if it may enter that.
func inNetworkOf(pid int, f func()) (entered bool) {
	enter := func(ns *os.File) bool { return unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET) == nil }
	theirs, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", pid))
	if err != nil {
		return false
	}
	defer func() { _ = theirs.Close() }()
	var own sync.WaitGroup
	own.Go(func() { // a thread that cannot return stays locked, and so ends with this goroutine
		runtime.LockOSThread()
		ours, err := os.Open("/proc/thread-self/ns/net")
		defer func() { _ = ours.Close() }()
		if entered = err == nil && enter(theirs); entered {
			f()
		}
		if !entered || enter(ours) {
			runtime.UnlockOSThread()
		}
	})
	own.Wait()
	return entered
}

// String is the account as docker run --user takes it.
func (acc account) String() string {
	if !acc.change {
		return fmt.Sprintf("%d:%d", unix.Geteuid(), unix.Getegid())
	}
	return strconv.FormatUint(uint64(acc.uid), 10) + ":" + strconv.FormatUint(uint64(acc.gid), 10)
}
