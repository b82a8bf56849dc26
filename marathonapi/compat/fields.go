package compat

import (
	"strings"

	"stadion/core"
)

// field is a field of a definition that Marathon added after 1.4.
type field struct {
	since core.CompatVersion
	path  []string // If the path crosses a list, it applies to every element.
}

func addedIn(since core.CompatVersion, path string) field {
	return field{since, strings.Split(path, ".")}
}

// appFields are the fields that were added to apps after 1.4. The networking fields of 1.5 are not listed because they
// replaced older fields; see networks_1_4.go.
var appFields = []field{
	addedIn(core.Compat1_5, "tty"),
	addedIn(core.Compat1_5, "container.docker.pullConfig"),
	addedIn(core.Compat1_6, "executorResources"),
	addedIn(core.Compat1_6, "healthChecks.ipProtocol"),
	addedIn(core.Compat1_6, "container.volumes.persistent.profileName"),
	addedIn(core.Compat1_8, "check"),
	addedIn(core.Compat1_8, "container.linuxInfo"),
	addedIn(core.Compat1_8, "container.volumes.external.shared"),
	addedIn(core.Compat1_9, "role"),
	addedIn(core.Compat1_9, "container.linuxInfo.ipcInfo"),
	addedIn(core.Compat1_10, "resourceLimits"),
}

// podFields are the fields that were added to pods after 1.4.
var podFields = []field{
	addedIn(core.Compat1_5, "containers.tty"),
	addedIn(core.Compat1_5, "containers.image.pullConfig"),
	addedIn(core.Compat1_5, "containers.endpoints.networkNames"),
	addedIn(core.Compat1_8, "containers.linuxInfo"),
	addedIn(core.Compat1_9, "role"),
	addedIn(core.Compat1_9, "linuxInfo"),
	addedIn(core.Compat1_9, "containers.linuxInfo.ipcInfo"),
	addedIn(core.Compat1_10, "legacySharedCgroups"),
	addedIn(core.Compat1_10, "containers.resourceLimits"),
}

// hideFields removes the fields that a release did not have.
func hideFields(o *object, fields []field, version core.CompatVersion) {
	for _, f := range fields {
		if version.Before(f.since) {
			o.removePath(f.path)
		}
	}
}

// DefaultMaxLaunchDelay returns a release's default for the maximum launch delay, in seconds.
func DefaultMaxLaunchDelay(version core.CompatVersion) int {
	if version.Before(core.Compat1_8) {
		return 3600
	}
	return 300
}

// releases holds the full version numbers that /v2/info reports. The newest compatibility version has no entry, because
// /v2/info then reports the server's own version.
var releases = map[core.CompatVersion]string{
	core.Compat1_4:  "1.4.13",
	core.Compat1_5:  "1.5.15",
	core.Compat1_6:  "1.6.590",
	core.Compat1_7:  "1.7.236",
	core.Compat1_8:  "1.8.244",
	core.Compat1_9:  "1.9.109",
	core.Compat1_10: "1.10.26",
}
