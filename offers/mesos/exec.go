package mesos

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"syscall"
	"time"

	"github.com/google/uuid"
	mesos "github.com/mesos/mesos-go/api/v1/lib"
	"github.com/mesos/mesos-go/api/v1/lib/agent"

	"stadion/core"
	"stadion/offers/inspect"
)

const (
	contentTypeRecordIO = "application/recordio"
	signalExitBase      = 128     // added to a signal number to form the exit code, as in shells
	maxOutputFrame      = 1 << 20 // bytes

	// silentCommandDelay is the time after which a command counts as started although it has printed nothing.
	silentCommandDelay = 5 * time.Second
)

// nestedSession is a container that is nested inside a task's container. The agent destroys the nested container when
// the connection of the launch call closes.
type nestedSession struct {
	agent      endpoint
	id         mesos.ContainerID
	user       string
	isInDocker bool // the task belongs to the Docker containerizer
}

// Exec runs a process in a nested container. Apache Mesos does not support this for tasks of the Docker containerizer.
func (d *Driver) Exec(ctx context.Context, t inspect.Task, p core.Process) (int, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	s, err := d.newNestedSession(ctx, t)
	if err != nil {
		return 0, err
	}

	output, err := s.launch(ctx, p)
	if hasStatus(err, http.StatusBadRequest) {
		return 0, core.Errorf(core.Conflict, "%v. (Apache Mesos cannot run commands in DOCKER containers.)", err)
	}
	if err != nil {
		return 0, err
	}
	defer output.Close()

	hasOutput := make(chan struct{})
	p.Stdout = announcingWriter{p.Stdout, sync.OnceFunc(func() { close(hasOutput) })}
	go s.attachInput(ctx, p, hasOutput)

	if s.isInDocker {
		return s.finishInDocker(ctx, output, p)
	}

	if err := copyOutput(output, p); err != nil {
		return 0, err
	}

	defer s.remove(ctx)
	return s.wait(ctx)
}

// newNestedSession prepares a session in a task's container. It queries the master for the task's container ID and
// user. The user must be passed to the agent explicitly. Otherwise, the process would run as the executor's user, which
// is root if the task has an image.
func (d *Driver) newNestedSession(ctx context.Context, t inspect.Task) (s nestedSession, err error) {
	m, framework, err := d.leadingMaster()
	if err != nil {
		return s, err
	}

	var list struct {
		Tasks []struct {
			User      string
			Container struct{ Type string }
			Statuses  []struct {
				Container struct {
					ID *mesos.ContainerID `json:"container_id"`
				} `json:"container_status"`
			}
		}
	}
	query := url.Values{"framework_id": {framework}, "task_id": {string(t.ID)}}
	if err := m.get(ctx, "/tasks", query, &list); err != nil {
		return s, err
	}

	s.id.Value = uuid.NewString()
	for _, task := range list.Tasks {
		s.user = cmp.Or(task.User, d.cfg.Framework.User)
		s.isInDocker = task.Container.Type == "DOCKER"
		for _, status := range task.Statuses {
			s.id.Parent = cmp.Or(status.Container.ID, s.id.Parent)
		}
	}
	if s.id.Parent == nil {
		return s, core.Errorf(core.NotFound, "Mesos has no container for this task. If the task is running, check that "+
			"the master's ACLs view_frameworks and view_tasks allow --mesos_authentication_principal.")
	}

	s.agent, err = m.agentEndpoint(ctx, t.AgentID)
	return s, err
}

func (s nestedSession) launch(ctx context.Context, p core.Process) (io.ReadCloser, error) {
	launch := &agent.Call_LaunchNestedContainerSession{
		ContainerID: s.id,
		Command:     &mesos.CommandInfo{Shell: new(false), Value: &p.Command[0], Arguments: p.Command},
	}
	if s.user != "" {
		launch.Command.User = &s.user
	}
	if p.TTY {
		launch.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), TTYInfo: ttyInfo(p.Size)}
		launch.Command.Environment = &mesos.Environment{
			Variables: []mesos.Environment_Variable{{Name: "TERM", Value: new("xterm")}},
		}
	}

	call := agent.Call{Type: agent.Call_LAUNCH_NESTED_CONTAINER_SESSION, LaunchNestedContainerSession: launch}
	data, err := call.Marshal()
	if err != nil {
		return nil, err
	}

	header := http.Header{
		"Content-Type":   {contentTypeProtobuf},
		"Accept":         {contentTypeRecordIO},
		"Message-Accept": {contentTypeProtobuf},
	}
	return s.agent.open(ctx, http.MethodPost, operatorPath, header, bytes.NewReader(data))
}

func ttyInfo(size core.TerminalSize) *mesos.TTYInfo {
	return &mesos.TTYInfo{WindowSize: &mesos.TTYInfo_WindowSize{Rows: uint32(size.Rows), Columns: uint32(size.Columns)}}
}

func copyOutput(output io.Reader, p core.Process) error {
	records := newRecordReader(output, maxOutputFrame)
	for {
		record, err := records.next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}

		var m agent.ProcessIO
		if err := m.Unmarshal(record); err != nil {
			return err
		}

		switch m.Data.GetType() {
		case agent.ProcessIO_Data_STDOUT:
			_, err = p.Stdout.Write(m.Data.Data)
		case agent.ProcessIO_Data_STDERR:
			_, err = p.Stderr.Write(m.Data.Data)
		}
		if err != nil {
			return err
		}
	}
}

// attachInput streams the process's stdin and terminal size changes to the agent. It uses one request that lasts as
// long as the process. That request fails harmlessly if the process has already exited, so attachInput ignores all
// errors except 403 Forbidden.
func (s nestedSession) attachInput(ctx context.Context, p core.Process, hasOutput <-chan struct{}) {
	body, pipe := io.Pipe()
	context.AfterFunc(ctx, func() { _ = pipe.Close() })
	go inputStream{pipe}.run(ctx, &s.id, p, hasOutput)

	header := http.Header{
		"Content-Type":         {contentTypeRecordIO},
		"Message-Content-Type": {contentTypeProtobuf},
		"Accept":               {contentTypeProtobuf},
	}

	// The agent can respond before the input has ended, so the connection is not safe to reuse. This client keeps none.
	s.agent.client = s.agent.client.withoutTimeout()
	resp, err := s.agent.open(ctx, http.MethodPost, operatorPath, header, body)
	if err == nil {
		_ = resp.Close()
	} else if hasStatus(err, http.StatusForbidden) {
		_, _ = fmt.Fprintf(p.Stderr, "Failed to attach input to the command: %v\r\n", err)
	}
}

// inputStream writes the request body of ATTACH_CONTAINER_INPUT. The pipe serializes concurrent writes, so records are
// never interleaved.
type inputStream struct{ pipe *io.PipeWriter }

// run sends the input and the terminal's sizes until ctx is done. The caller closes hasOutput at the process's first output.
func (in inputStream) run(ctx context.Context, id *mesos.ContainerID, p core.Process, hasOutput <-chan struct{}) {
	if in.send(agent.Call_AttachContainerInput{Type: agent.Call_AttachContainerInput_CONTAINER_ID, ContainerID: id}) != nil {
		return
	}

	// Apache Mesos ignores the terminal's size in the launch call.
	var err error
	if p.TTY {
		err = in.resize(awaitCommand(ctx, p, hasOutput))
	}

	go func() {
		if _, err := io.Copy(in, p.Stdin); err == nil {
			_, _ = in.Write([]byte{}) // an empty record signals EOF
		}
	}()

	for err == nil {
		select {
		case size := <-p.Resize:
			err = in.resize(size)
		case <-ctx.Done():
			return
		}
	}
}

// awaitCommand waits until the command of a terminal has started, and returns the terminal's latest size. A new size raises SIGWINCH,
// and the launcher of Mesos exits on any signal that arrives earlier. Input must wait too, because its echo would look like output.
func awaitCommand(ctx context.Context, p core.Process, hasOutput <-chan struct{}) core.TerminalSize {
	ctx, cancel := context.WithTimeout(ctx, silentCommandDelay)
	defer cancel()

	size := p.Size
	for {
		select {
		case size = <-p.Resize:
		case <-hasOutput:
			return size
		case <-ctx.Done():
			return size
		}
	}
}

// announcingWriter calls announce before each write.
type announcingWriter struct {
	next     io.Writer
	announce func()
}

func (w announcingWriter) Write(data []byte) (int, error) {
	w.announce()
	return w.next.Write(data)
}

func (in inputStream) resize(size core.TerminalSize) error {
	control := &agent.ProcessIO_Control{Type: agent.ProcessIO_Control_TTY_INFO, TTYInfo: ttyInfo(size)}
	return in.sendIO(agent.ProcessIO{Type: agent.ProcessIO_CONTROL, Control: control})
}

func (in inputStream) Write(data []byte) (int, error) {
	stdin := &agent.ProcessIO_Data{Type: agent.ProcessIO_Data_STDIN, Data: data}
	return len(data), in.sendIO(agent.ProcessIO{Type: agent.ProcessIO_DATA, Data: stdin})
}

func (in inputStream) sendIO(m agent.ProcessIO) error {
	return in.send(agent.Call_AttachContainerInput{Type: agent.Call_AttachContainerInput_PROCESS_IO, ProcessIO: &m})
}

func (in inputStream) send(m agent.Call_AttachContainerInput) error {
	data, err := (&agent.Call{Type: agent.Call_ATTACH_CONTAINER_INPUT, AttachContainerInput: &m}).Marshal()
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(in.pipe, "%d\n%s", len(data), data)
	return err
}

// wait returns the exit code of the process, as soon as it has exited.
func (s nestedSession) wait(ctx context.Context) (int, error) {
	var resp agent.Response
	wait := &agent.Call{
		Type:                agent.Call_WAIT_NESTED_CONTAINER,
		WaitNestedContainer: &agent.Call_WaitNestedContainer{ContainerID: s.id},
	}
	if err := s.agent.call(ctx, wait, &resp); err != nil {
		return 0, err
	}

	if resp.WaitNestedContainer == nil || resp.WaitNestedContainer.ExitStatus == nil {
		return 0, errors.New("the agent did not report the command's exit status")
	}
	status := syscall.WaitStatus(*resp.WaitNestedContainer.ExitStatus)
	if status.Signaled() {
		return signalExitBase + int(status.Signal()), nil
	}
	return status.ExitStatus(), nil
}

// remove deletes the directories of the nested container.
func (s nestedSession) remove(ctx context.Context) {
	// An error is ignored, because the agent later deletes the container's directories together with the task's
	// directories.
	remove := &agent.Call{
		Type:                  agent.Call_REMOVE_NESTED_CONTAINER,
		RemoveNestedContainer: &agent.Call_RemoveNestedContainer{ContainerID: s.id},
	}
	_ = s.agent.call(ctx, remove, &agent.Response{})
}
