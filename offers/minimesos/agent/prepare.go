package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

func launchFailed(reason string) statusParts {
	return agentStatus(mesos.TASK_FAILED, mesos.REASON_CONTAINER_LAUNCH_FAILED, "Failed to launch container: "+reason)
}

// prepare creates the checkpoint, the sandbox and its volumes, fetches the URIs and pulls the image. If the task cannot
// start, prepare returns the task's terminal status.
//
// A task in a group does not start fetching until all tasks in the group have emitted TASK_STARTING. A failed fetch
// kills the rest of the group, and a task that had not emitted TASK_STARTING yet would be reported as "Killed before
// delivery".
func (t *task) prepare() *statusParts {
	status := t.setUpSandbox()
	if t.group != nil {
		t.group.delivered.Done()
		t.group.delivered.Wait()
	}

	if status != nil {
		return status
	}
	if status := t.fetchAll(); status != nil {
		return status
	}
	return t.provision()
}

// setUpSandbox creates the checkpoint, the sandbox and its volumes. It returns a terminal status on failure.
func (t *task) setUpSandbox() *statusParts {
	if status := t.checkSupported(); status != nil {
		return status
	}
	if err := t.saveRecord(); err != nil {
		status := launchFailed(err.Error())
		return &status
	}

	if status := t.initSandbox(); status != nil {
		return status
	}
	if err := t.mount(); err != nil {
		status := launchFailed(err.Error())
		return &status
	}

	if t.group != nil {
		return t.reportStarting()
	}
	return nil
}

// checkSupported returns a terminal status if this agent cannot run the task, and nil otherwise.
func (t *task) checkSupported() *statusParts {
	if err := errors.Join(checkPathPart("task id", t.info.TaskID.Value), checkPathPart("executor id", t.executorID()),
		checkPathPart("framework id", t.frameworkID), checkPathPart("agent id", t.agentID)); err != nil {
		status := agentStatus(mesos.TASK_ERROR, mesos.REASON_TASK_INVALID, err.Error())
		return &status
	}

	needsPodNetwork := t.group != nil && !t.inDocker() && len(t.executorContainer().GetNetworkInfos()) > 0
	if needsPodNetwork && slices.ContainsFunc(t.group.tasks, (*task).inDocker) {
		status := launchFailed("in minimesos, a container without an image cannot join the network of a pod with " +
			"images; specify an image or use host networking")
		return &status
	}

	img, usesDocker := t.info.Container.GetMesos().GetImage(), wantsDocker(t.info.Container)
	if inner := t.executorContainer(); inner != nil && !t.inDocker() {
		img, usesDocker = inner.GetMesos().GetImage(), wantsDocker(inner)
	}
	if img == nil && !usesDocker {
		return nil
	}

	cause := errors.New("images are not supported for executors")
	if t.inDocker() && t.custom == nil {
		cause = t.agent.checkDocker(t.launchCtx)
	}
	if cause == nil {
		return nil
	}
	if request, silent := t.killState(); request != nil || silent { // a kill interrupted the Docker check
		return t.reportStarting()
	}

	// Mesos omits the cause from its message. Append the cause to the message, and also write it to the task's stderr
	// file.
	if t.initSandbox() == nil {
		t.writeToStderr(cause)
	}
	if !usesDocker {
		status := launchFailed(fmt.Sprintf("Unsupported container image type: %s (%v)", img.GetType(), cause))
		return &status
	}
	status := agentStatus(mesos.TASK_FAILED, mesos.REASON_EXECUTOR_TERMINATED,
		fmt.Sprintf("Abnormal executor termination: unknown container (%v)", cause))
	return &status
}

func (t *task) executorContainer() *mesos.ContainerInfo {
	switch {
	case t.custom != nil:
		return t.custom.Container
	case t.group == nil:
		return nil
	}
	return t.group.exec.info.Container
}

// container returns the ContainerInfo of the custom executor if there is one, and otherwise that of the task.
func (t *task) container() *mesos.ContainerInfo {
	if t.custom != nil {
		return t.custom.Container
	}
	return t.info.Container
}

// command returns the CommandInfo of the custom executor if there is one, and otherwise that of the task.
func (t *task) command() *mesos.CommandInfo {
	if t.custom != nil {
		return t.custom.Command
	}
	return t.info.Command
}

// initSandbox looks up the task's user and creates the sandbox directory with empty output files. It returns a terminal
// status on failure.
func (t *task) initSandbox() *statusParts {
	user, name, err := t.agent.lookupAccount(t.fw, t.command())
	dir := t.sandbox
	if err != nil {
		reason := err.Error()
		if errors.Is(err, errUnknownUser) {
			reason = fmt.Sprintf("No such user '%s'", name)
		}
		status := agentStatus(mesos.TASK_DROPPED, mesos.REASON_EXECUTOR_TERMINATED,
			fmt.Sprintf("Failed to create executor directory '%s': Failed to chown directory to '%s': %s", dir, name,
				reason))
		return &status
	}

	t.user = user
	if err := t.createSandbox(); err != nil {
		status := agentStatus(mesos.TASK_DROPPED, mesos.REASON_EXECUTOR_TERMINATED,
			fmt.Sprintf("Failed to create executor directory '%s': %s", dir, err))
		return &status
	}
	return nil
}

func (t *task) createSandbox() error {
	if t.group == nil {
		if err := createRunDir(t.sandbox); err != nil {
			return err
		}
	} else {
		if err := t.group.exec.prepare(t); err != nil {
			return err
		}
		if err := os.MkdirAll(t.sandbox, dirMode); err != nil {
			return err
		}
		link := filepath.Join(t.group.exec.sandbox, "tasks", t.info.TaskID.Value)
		if err := os.Remove(link); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		if err := os.Symlink(filepath.Join("..", "containers", t.containerID), link); err != nil {
			return err
		}
	}

	if err := createOutputFiles(t.sandbox); err != nil {
		return err
	}
	return t.user.chownTree(t.sandbox)
}

// mount links the volumes of the task into its sandbox.
func (t *task) mount() error {
	if t.inDocker() { // Docker mounts the volumes
		return t.prepareDockerSandbox()
	}

	parent := ""
	if t.group != nil {
		parent = t.group.exec.sandbox
	}
	if err := t.agent.mountPersistent(t.sandbox, t.info.Resources, t.user); err != nil {
		return err
	}
	if err := mountVolumes(t.sandbox, parent, t.container(), t.user); err != nil {
		return err
	}
	_, err := t.mounts() // only validate the mounts; they are created when the process starts
	return err
}

// prepareDockerSandbox prepares the sandbox of a DOCKER container for its volumes.
func (t *task) prepareDockerSandbox() error {
	if !wantsDocker(t.info.Container) {
		return nil
	}

	// Docker would create the parents of a mount point as root, and an ordinary user could then not remove the sandbox.
	for _, v := range t.info.Container.Volumes {
		name, isInSandbox := strings.CutPrefix(filepath.Clean(absContainerPath(v.ContainerPath)), dockerSandbox+"/")
		if !isInSandbox {
			continue
		}
		if err := os.MkdirAll(filepath.Join(t.sandbox, filepath.Dir(name)), dirMode); err != nil {
			return err
		}
	}

	// As in Mesos, other users cannot enter the sandbox. That includes the user to which an image switches.
	return os.Chmod(t.sandbox, 0o750)
}

// fetchAll fetches the command's URIs into the sandbox. It returns a terminal status if fetching fails or the task is
// killed.
func (t *task) fetchAll() *statusParts {
	uris := t.command().GetURIs()
	if len(uris) == 0 {
		return nil
	}

	err := t.fetch(uris)
	if request, silent := t.killState(); request != nil || silent {
		return t.killedWhileFetching()
	}
	if err == nil {
		return nil
	}

	t.writeToStderr(err)
	if t.group != nil {
		// The default executor reports a failed fetch in the same way as a failed command.
		status := statusParts{
			state:     mesos.TASK_FAILED,
			source:    mesos.SOURCE_EXECUTOR,
			message:   describeExit(execFailedStatus),
			check:     emptyCheck(t.info.Check),
			container: containerOnly,
		}
		return &status
	}
	status := launchFailed(fmt.Sprintf("Failed to fetch all URIs for container '%s': exited with status 1", t.containerID))
	return &status
}

// provision pulls the task's image. It returns a terminal status if the pull fails or the task is killed.
func (t *task) provision() *statusParts {
	if !t.inDocker() {
		return nil
	}

	err := t.pullImage(t.launchCtx)
	if request, silent := t.killState(); request != nil || silent {
		return t.killedWhileFetching()
	}
	if err != nil {
		status := launchFailed(fmt.Sprintf("Failed to pull image '%s': %v", t.image(), err))
		return &status
	}
	return nil
}

// killedWhileFetching returns the terminal status of a task that was killed before its process started. For a command
// task, the status says that the task was killed before delivery to its executor. A task in a group gets the same
// updates as a running task that is killed.
func (t *task) killedWhileFetching() *statusParts {
	if t.group == nil {
		return t.reportStarting()
	}
	if t.hasCapability(mesos.FrameworkInfo_Capability_TASK_KILLING_STATE) {
		t.emit(statusParts{
			state:     mesos.TASK_KILLING,
			source:    mesos.SOURCE_EXECUTOR,
			check:     emptyCheck(t.info.Check),
			container: containerOnly,
		})
	}
	return &statusParts{
		state:     mesos.TASK_KILLED,
		source:    mesos.SOURCE_EXECUTOR,
		message:   describeExit(int(syscall.SIGKILL)),
		check:     emptyCheck(t.info.Check),
		container: containerOnly,
	}
}

// writeToStderr appends the cause of a failure to the task's stderr file.
func (t *task) writeToStderr(err error) {
	f, openErr := openOutput(filepath.Join(t.sandbox, stderrName))
	if openErr != nil {
		return
	}
	_, _ = fmt.Fprintln(f, err)
	_ = f.Close()
}
