package minimesos

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	api "github.com/mesos/mesos-go/api/v1/lib/agent"

	processes "stadion/offers/minimesos/agent"
)

const (
	typeRecordIO     = "application/recordio"
	maxInputRecord   = 4 << 20     // bytes
	sessionRetention = time.Minute // how long a finished session's exit status stays available
)

// session is a nested container that lives as long as the request that launched it. Unlike Apache Mesos, minimesos also
// supports sessions for tasks of the Docker containerizer. The session calls support only the protobuf encoding.
type session struct {
	*processes.Session
	tty    bool
	exited chan struct{}
	status *int32 // raw wait status after exit; nil if unknown
}

// launchSession handles LAUNCH_NESTED_CONTAINER_SESSION.
func (n *node) launchSession(w http.ResponseWriter, r *http.Request, call *api.Call_LaunchNestedContainerSession) {
	if r.Header.Get("Accept") != typeRecordIO || r.Header.Get("Message-Accept") != typeProtobuf {
		writeText(w, http.StatusNotAcceptable, "Expecting 'Accept' of "+typeRecordIO+" with messages in protobuf")
		return
	}

	parent := call.GetContainerID().Parent
	agent := n.agentForContainer(parent)
	if agent == nil {
		badRequest("Parent container %s does not exist", parent.GetValue()).write(w)
		return
	}

	size := call.Container.GetTTYInfo().GetWindowSize()
	started, err := agent.StartSession(r.Context(), parent.Value, call.Command, size)
	if err != nil {
		badRequest("%s", err.Error()).write(w)
		return
	}

	s := &session{Session: started, tty: size != nil, exited: make(chan struct{})}
	n.sessions.Store(call.ContainerID.Value, s)
	w.Header().Set("Content-Type", typeRecordIO)
	w.Header().Set("Message-Content-Type", typeProtobuf)
	_ = http.NewResponseController(w).Flush()

	var mu sync.Mutex
	status, err := s.Wait(sessionOutput{w, &mu, api.ProcessIO_Data_STDOUT}, sessionOutput{w, &mu, api.ProcessIO_Data_STDERR})
	if err == nil {
		s.status = new(int32(status))
	}
	close(s.exited)
	time.AfterFunc(sessionRetention, func() { n.sessions.Delete(call.ContainerID.Value) })
}

// agentForContainer returns the node's processes.Agent if the node has a running task in the given container, and nil
// otherwise.
func (n *node) agentForContainer(container *mesos.ContainerID) *processes.Agent {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()

	runner, runsProcesses := n.runner.(*processRunner)
	if !runsProcesses || container == nil {
		return nil
	}

	for _, t := range n.tasks {
		isRunning := t.state == mesos.TASK_RUNNING || t.state == mesos.TASK_KILLING
		if isRunning && container.Equal(t.lastStatus.GetContainerStatus().GetContainerID()) {
			return runner.agent
		}
	}
	return nil
}

// sessionOutput writes a session's stdout or stderr to the response as RecordIO records.
type sessionOutput struct {
	w    http.ResponseWriter
	mu   *sync.Mutex
	kind api.ProcessIO_Data_Type
}

func (o sessionOutput) Write(data []byte) (int, error) {
	m := api.ProcessIO{Type: api.ProcessIO_DATA, Data: &api.ProcessIO_Data{Type: o.kind, Data: data}}
	record, err := m.Marshal()
	if err != nil {
		return 0, err
	}

	o.mu.Lock()
	defer o.mu.Unlock()
	_, _ = fmt.Fprintf(o.w, "%d\n%s", len(record), record) // Flush reports write errors
	return len(data), http.NewResponseController(o.w).Flush()
}

func (n *node) session(id string) *session {
	found, _ := n.sessions.Load(id)
	s, _ := found.(*session)
	return s
}

// attachInput handles ATTACH_CONTAINER_INPUT, the only call with a streaming request body.
func (n *node) attachInput(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Message-Content-Type") != typeProtobuf {
		writeText(w, http.StatusUnsupportedMediaType, "Expecting 'Message-Content-Type' of "+typeProtobuf)
		return
	}

	in := bufio.NewReader(r.Body)
	s := n.session(nextInput(in).GetContainerID().GetValue())
	if s == nil {
		notFound(w, r)
		return
	}

	for m := nextInput(in); m != nil; m = nextInput(in) {
		data := m.ProcessIO.GetData()
		size := m.ProcessIO.GetControl().GetTTYInfo().GetWindowSize()
		switch {
		case size != nil && s.tty:
			s.Resize(*size)
		case len(data.GetData()) > 0:
			_, _ = s.Stdin.Write(data.Data) // the process may have closed its input
		case data != nil && !s.tty:
			_ = s.CloseStdin()
		}
	}
}

// nextInput reads the next record of an ATTACH_CONTAINER_INPUT stream. It returns nil at the end of the stream or if
// the record is malformed.
func nextInput(in *bufio.Reader) *api.Call_AttachContainerInput {
	var length uint
	if _, err := fmt.Fscanln(in, &length); err != nil || length > maxInputRecord {
		return nil
	}

	var call api.Call
	record := make([]byte, length)
	if _, err := io.ReadFull(in, record); err != nil || call.Unmarshal(record) != nil {
		return nil
	}
	return call.AttachContainerInput
}

// waitSession handles WAIT_NESTED_CONTAINER.
func (n *node) waitSession(id mesos.ContainerID) (*api.Response, httpResult) {
	s := n.session(id.Value)
	if s == nil {
		return nil, httpResult{http.StatusNotFound, "Container " + id.Value + " cannot be found"}
	}
	<-s.exited
	return &api.Response{Type: api.Response_WAIT_NESTED_CONTAINER,
		WaitNestedContainer: &api.Response_WaitNestedContainer{ExitStatus: s.status}}, httpResult{}
}
