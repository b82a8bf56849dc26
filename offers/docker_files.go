package offers

import (
	"path"
	"slices"
	"strconv"

	"stadion/core"
)

const (
	// SandboxMountPoint is the path at which the sandbox is mounted in a container that has an image.
	SandboxMountPoint = "/mnt/mesos/sandbox"

	// FetchedSecretsDir is the directory in a sandbox that holds the secret volumes of a DOCKER container. It outlives the
	// task and its definition, so its name alone must identify the files that are secret.
	FetchedSecretsDir = ".stadion-secrets"
	fetchedConfigDir  = ".stadion-files"
)

// ReasonFilesNotDownloaded is the status reason of a task whose agent could not download its DockerFiles.
const ReasonFilesNotDownloaded = "FILES_NOT_DOWNLOADED"

// AbsoluteContainerPath resolves the path of a volume in a container that has an image.
func AbsoluteContainerPath(name string) string {
	if path.IsAbs(name) {
		return path.Clean(name)
	}
	return path.Join(SandboxMountPoint, name)
}

// DockerFiles returns the configuration files and secret volumes of an app with the container type DOCKER. Mesos ignores
// secret volumes in such a container, so the agent must download these files instead.
func DockerFiles(spec core.RunSpec) (files []core.AppVolume) {
	app, isApp := spec.(*core.App)
	if !isApp || app.Container == nil || app.Container.Type != "DOCKER" || app.Container.Docker == nil {
		return nil
	}

	for _, v := range app.Container.Volumes {
		if v.Content != nil || v.Secret != nil {
			files = append(files, v)
		}
	}
	return files
}

// WithFetchedFiles returns a copy of a task that downloads files[n] from urls[n] into its sandbox, and mounts it from there.
func (t TaskInfo) WithFetchedFiles(files []core.AppVolume, urls []string) *TaskInfo {
	var uris []URI
	var mounts []VolumeInfo
	for n, file := range files {
		dir := fetchedConfigDir
		if file.Secret != nil {
			dir = FetchedSecretsDir
		}
		name := path.Join(dir, strconv.Itoa(n))
		uris = append(uris, URI{Value: urls[n], OutputFile: name})

		// Mesos rejects a volume whose two paths are both relative.
		mounts = append(mounts, VolumeInfo{HostPath: &name, ContainerPath: AbsoluteContainerPath(file.ContainerPath), Mode: "RO"})
	}

	extend := func(command CommandInfo, container ContainerInfo) (*CommandInfo, *ContainerInfo) {
		// The files come first, so that a slow artifact does not keep their URLs valid.
		command.URIs = slices.Concat(uris, command.URIs)
		others := slices.DeleteFunc(slices.Clone(container.Volumes), func(v VolumeInfo) bool { return v.Content != nil })
		container.Volumes = slices.Concat(others, mounts)
		return &command, &container
	}

	if t.Executor == nil {
		t.Command, t.Container = extend(*t.Command, *t.Container)
		return &t
	}

	t.Executor = new(*t.Executor)
	t.Executor.Command, t.Executor.Container = extend(*t.Executor.Command, *t.Executor.Container)
	return &t
}
