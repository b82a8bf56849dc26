package agent

import (
	"context"
	"fmt"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"stadion/core/ctxtime"
)

const (
	// dockerTimeout is the timeout for short requests to the Docker daemon.
	dockerTimeout = 10 * time.Second
	// workDirLabel is the container label that holds the work directory of the owning agent.
	workDirLabel = "minimesos.work_dir"
	// orphanInterval is the interval between scans for containers that have no task.
	orphanInterval = 10 * time.Second
)

// newDocker creates a client for the Docker daemon at DOCKER_HOST, or for the local daemon by default. It does not
// connect yet.
func newDocker() (*client.Client, error) {
	c, err := client.New(client.FromEnv)
	if err != nil {
		return nil, fmt.Errorf("create Docker client: %w", err)
	}
	return c, nil
}

// checkDocker returns an error if the Docker daemon is unreachable or too old.
func (a *Agent) checkDocker(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, dockerTimeout)
	defer cancel()
	if _, err := a.docker.Ping(ctx, client.PingOptions{NegotiateAPIVersion: true}); err != nil {
		return fmt.Errorf("Docker is not available on this agent: %w", err) //nolint:staticcheck // Docker is a name.
	}
	return nil
}

// wantsDocker reports whether c requests the Docker containerizer. It avoids c.GetType, because that method also
// returns DOCKER when the type is unset.
func wantsDocker(c *mesos.ContainerInfo) bool {
	return c != nil && c.Type != nil && *c.Type == mesos.ContainerInfo_DOCKER
}

// image returns the task's Docker image, or "" if the task runs on the host file system.
func (t *task) image() string {
	c := t.info.Container
	if wantsDocker(c) {
		return c.Docker.GetImage()
	}
	return c.GetMesos().GetImage().GetDocker().GetName()
}

// inDocker reports whether the task runs as a Docker container, regardless of the containerizer it requested.
func (t *task) inDocker() bool { return t.image() != "" }

func containerName(id string) string { return "mesos-" + id }

// inspectContainer returns the configuration and the state of a container.
func (a *Agent) inspectContainer(ctx context.Context, name string) (container.InspectResponse, error) {
	result, err := a.docker.ContainerInspect(ctx, name, client.ContainerInspectOptions{})
	return result.Container, err
}

// sweepOrphans periodically removes containers that have no task, until the agent stops. A single pass at startup is
// not enough for two reasons. The Docker daemon may be down at that time. The daemon may also still be creating a
// container that the previous agent requested just before it was killed.
func (a *Agent) sweepOrphans() {
	for a.ctx.Err() == nil {
		a.removeOrphans()
		ctxtime.Sleep(a.ctx, orphanInterval)
	}
}

// removeOrphans removes the containers that are labeled with this agent's work directory but belong to no task. Such
// containers are left behind when an agent is killed before it can clean up.
func (a *Agent) removeOrphans() {
	ctx, cancel := context.WithTimeout(a.ctx, dockerTimeout)
	defer cancel()
	list, err := a.docker.ContainerList(ctx, client.ContainerListOptions{
		All: true, Filters: client.Filters{}.Add("label", workDirLabel+"="+a.cfg.WorkDir),
	})
	if err != nil { // Docker is unavailable
		return
	}

	// List the containers first and read the tasks afterward. A task is added before its container is created, so this
	// order ensures that a new container is never mistaken for an orphan.
	a.mu.Lock()
	known := make(map[string]bool)
	for _, t := range a.tasks {
		known["/"+containerName(t.containerID)] = true
	}
	for _, e := range a.executors {
		known["/"+containerName(e.containerID)] = true
	}
	a.mu.Unlock()

	for _, c := range list.Items {
		if len(c.Names) > 0 && !known[c.Names[0]] {
			a.removeContainer(c.ID)
		}
	}
}

// removeContainer kills and removes a container and its anonymous volumes. Errors are ignored because removeOrphans
// cleans up leftover containers later.
func (a *Agent) removeContainer(name string) {
	ctx, cancel := context.WithTimeout(context.Background(), dockerTimeout)
	defer cancel()
	_, _ = a.docker.ContainerRemove(ctx, name, client.ContainerRemoveOptions{Force: true, RemoveVolumes: true})
}
