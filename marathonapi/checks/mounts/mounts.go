// Package mounts finds the volumes that look durable, but are only a new directory in the sandbox of each task.
package mounts

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"stadion/core"
)

// Mount is a volume with a relative host path.
type Mount struct {
	Field    string // such as container.volumes.0.hostPath
	HostPath string
	// ContainerPath and IsWritable are set only for apps, because each container of a pod has its own values.
	ContainerPath string
	IsWritable    bool
}

// FindUnprovided returns the volumes of an app or pod whose relative host path is neither another volume nor a fetched file.
func FindUnprovided(spec core.RunSpec) []Mount {
	var s sandbox
	switch spec := spec.(type) {
	case *core.App:
		s.addApp(spec)
	case *core.Pod:
		s.addPod(spec)
	}
	return slices.DeleteFunc(s.mounts, s.provides)
}

// sandbox describes the directory in which a task starts.
type sandbox struct {
	mounts    []Mount
	volumes   []string // the container paths of all other volumes
	artifacts []core.Artifact
}

func isRelative(hostPath *string) bool { return hostPath != nil && !path.IsAbs(*hostPath) }

func (s *sandbox) addApp(app *core.App) {
	if app.Container == nil {
		return
	}

	s.artifacts = app.Fetch
	for n, v := range app.Container.Volumes {
		if isRelative(v.HostPath) {
			s.mounts = append(s.mounts, Mount{Field: fmt.Sprintf("container.volumes.%d.hostPath", n), HostPath: *v.HostPath,
				ContainerPath: v.ContainerPath, IsWritable: v.Mode == "RW"})
		} else {
			s.volumes = append(s.volumes, v.ContainerPath)
		}
	}
}

func (s *sandbox) addPod(pod *core.Pod) {
	for n, v := range pod.Volumes {
		if isRelative(v.Host) {
			s.mounts = append(s.mounts, Mount{Field: fmt.Sprintf("volumes.%d.host", n), HostPath: *v.Host})
		}
	}

	for n := range pod.Containers {
		c := &pod.Containers[n]
		s.artifacts = append(s.artifacts, c.Artifacts...)
		for _, m := range c.VolumeMounts {
			if slices.ContainsFunc(pod.Volumes, func(v core.PodVolume) bool { return v.Name == m.Name && !isRelative(v.Host) }) {
				s.volumes = append(s.volumes, m.MountPath)
			}
		}
	}
}

func (s *sandbox) provides(m Mount) bool {
	name := firstElement(m.HostPath)
	return slices.ContainsFunc(s.volumes, func(volume string) bool { return firstElement(volume) == name }) ||
		slices.ContainsFunc(s.artifacts, func(a core.Artifact) bool { return mayCreate(a, name) })
}

var archiveName = regexp.MustCompile(`\.(tar(\.\w+)?|tgz|tbz2|txz|zip)$`)

// mayCreate reports whether fetching an artifact can create the given file or directory in the sandbox.
func mayCreate(a core.Artifact, name string) bool {
	location, _, _ := strings.Cut(a.URI, "?")
	file := path.Base(location)
	if a.DestPath != nil {
		file = *a.DestPath
	}

	// An archive can contain anything, except for the one that holds the login to a registry.
	if a.Extract && archiveName.MatchString(file) && file != "docker.tar.gz" {
		return true
	}
	return firstElement(file) == name || file == name+".gz"
}

// firstElement returns the first name in a relative path, and "" for an absolute path.
func firstElement(p string) string {
	first, _, _ := strings.Cut(path.Clean(p), "/")
	return first
}
