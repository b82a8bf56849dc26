package agent

import (
	"fmt"
	"strings"
	"syscall"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

// statusParts holds the fields that vary between the status updates of one task.
type statusParts struct {
	state     mesos.TaskState
	source    mesos.TaskStatus_Source
	reason    *mesos.TaskStatus_Reason
	message   string
	healthy   *bool
	check     *mesos.CheckStatusInfo
	limit     *mesos.TaskResourceLimitation
	container containerDetail
}

// containerDetail selects how much container information a status update includes.
type containerDetail int

const (
	noContainer   containerDetail = iota // none, for statuses that the agent generates
	containerOnly                        // only the ID, for a nested container that is not running
	containerFull                        // the ID, the addresses and the executor PID
)

// agentStatus returns a status with the agent as its source. It is used when the task has no executor that could send
// the status.
func agentStatus(state mesos.TaskState, reason mesos.TaskStatus_Reason, message string) statusParts {
	return statusParts{state: state, source: mesos.SOURCE_AGENT, reason: reason.Enum(), message: message}
}

// executorTerminated returns the terminal status of a task whose executor has died.
func executorTerminated() statusParts {
	return agentStatus(mesos.TASK_FAILED, mesos.REASON_EXECUTOR_TERMINATED, "Executor terminated")
}

// killedBeforeDelivery returns the terminal status of a task that was killed before it reached its executor.
func killedBeforeDelivery() statusParts {
	return agentStatus(mesos.TASK_KILLED, mesos.REASON_TASK_KILLED_DURING_LAUNCH,
		"Killed before delivery to the executor")
}

// status builds a complete status update for the task from p.
func (t *task) status(p statusParts) mesos.TaskStatus {
	now := float64(time.Now().UnixMicro()) / 1e6
	update := mesos.TaskStatus{
		TaskID:      t.info.TaskID,
		State:       p.state.Enum(),
		Source:      p.source.Enum(),
		Reason:      p.reason,
		ExecutorID:  &mesos.ExecutorID{Value: t.executorID()},
		Timestamp:   &now,
		Healthy:     p.healthy,
		CheckStatus: p.check,
		Limitation:  p.limit,
	}
	if p.message != "" {
		update.Message = &p.message
	}

	if p.container == noContainer {
		return update
	}

	id := &mesos.ContainerID{Value: t.containerID}
	if t.group != nil {
		id.Parent = &mesos.ContainerID{Value: t.group.exec.containerID}
	}
	update.ContainerStatus = &mesos.ContainerStatus{ContainerID: id}
	if p.container == containerFull {
		update.ContainerStatus.NetworkInfos = t.networks()
		if pid := uint32(t.executorPID()); pid != 0 {
			update.ContainerStatus.ExecutorPID = &pid
		}
	}
	return update
}

// networks returns the addresses of the task's container, or the agent's address if the container has none.
func (t *task) networks() []mesos.NetworkInfo {
	if r, ok := t.runner.(*dockerRunner); ok && len(r.Networks) > 0 {
		return r.Networks
	}
	ip := t.agent.cfg.IP
	return []mesos.NetworkInfo{{
		IPAddresses: []mesos.NetworkInfo_IPAddress{{Protocol: mesos.IPv4.Enum(), IPAddress: &ip}},
	}}
}

// memoryLimitStatus returns the terminal status of a container that exceeded its memory limit. The argument p is the
// status that the task would otherwise get. For a task of a default executor, the result is based on p.
func (t *task) memoryLimitStatus(p statusParts) statusParts {
	limit := sumScalar(t.info.Resources, "mem")
	if l, ok := t.info.Limits["mem"]; ok {
		limit = l.Value
	}

	message := fmt.Sprintf("Memory limit exceeded: Requested: %.15gMB Maximum Used: %.15gMB", limit, limit)
	resource := mesos.Resource{Name: "mem", Type: mesos.SCALAR.Enum(), Scalar: &mesos.Value_Scalar{Value: limit}}
	if t.group == nil {
		p = agentStatus(mesos.TASK_FAILED, mesos.REASON_CONTAINER_LIMITATION_MEMORY, message)
	} else {
		p.state = mesos.TASK_FAILED
		p.reason = mesos.REASON_CONTAINER_LIMITATION_MEMORY.Enum()
		p.message += ": " + message
	}
	p.limit = &mesos.TaskResourceLimitation{Resources: []mesos.Resource{resource}}
	return p
}

// describeExit returns the Mesos message for a wait status, such as "Command exited with status 3" or "Command
// terminated with signal Killed".
func describeExit(raw int) string {
	ws := syscall.WaitStatus(raw)
	if !ws.Signaled() {
		return fmt.Sprintf("Command exited with status %d", ws.ExitStatus())
	}

	name := ws.Signal().String()
	msg := "Command terminated with signal " + strings.ToUpper(name[:1]) + name[1:]
	if ws.CoreDump() {
		msg += " (core dumped)"
	}
	return msg
}

// exitMessage is like describeExit, but uses the Docker executor's wording for tasks of the Docker containerizer.
func (t *task) exitMessage(raw int) string {
	msg := describeExit(raw)
	if rest, ok := strings.CutPrefix(msg, "Command"); ok && wantsDocker(t.info.Container) {
		return "Container" + rest
	}
	return msg
}

// emptyCheck returns the status of a check that has no result yet. The status has the check's type and an empty message
// for that type. emptyCheck returns nil if c is nil.
func emptyCheck(c *mesos.CheckInfo) *mesos.CheckStatusInfo {
	if c == nil {
		return nil
	}

	st := &mesos.CheckStatusInfo{Type: c.Type.Enum()}
	switch c.Type {
	case mesos.CheckInfo_COMMAND:
		st.Command = &mesos.CheckStatusInfo_Command{}
	case mesos.CheckInfo_HTTP:
		st.HTTP = &mesos.CheckStatusInfo_Http{}
	case mesos.CheckInfo_TCP:
		st.TCP = &mesos.CheckStatusInfo_Tcp{}
	}
	return st
}
