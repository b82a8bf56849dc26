package compat

import (
	"encoding/json"
	"slices"
	"strings"

	"stadion/core"
)

// Definition returns a stored app or pod as the body of a PUT request to a real Marathon of the given release. An app
// must be sent with partialUpdate=false; otherwise, omitted fields keep their old values. Fields that the release does
// not have are left out. Call Unsupported to find out whether the definition depends on any of them.
func Definition(spec core.RunSpec, version core.CompatVersion) json.RawMessage {
	o := parseSpec(spec)
	o.remove("version", "versionInfo")
	if spec.IsPod() {
		hideFields(&o, podFields, version)
		o.edit("scheduling", func(scheduling *object) { scheduling.removeEmpty("placement") })
		return json.RawMessage(o.String())
	}

	(&Translator{Version: version}).app(&o)
	if version.AtLeast(core.Compat1_6) {
		o.remove("residency") // Marathon derives this field from the volumes, and 1.11 may reject it in a PUT.
	}
	if version == core.Compat1_4 {
		// 1.4 rejects a request that has both "uris" and "fetch", and ignores the ports of a bridged app.
		o.remove("uris", "storeUrls", "ports")
		if app := spec.(*core.App); !app.HostNetworking() {
			o.remove("portDefinitions")
		}
		o.edit("ipAddress", func(address *object) {
			if parseObject(address.get("discovery")).isEmpty("ports") {
				address.remove("discovery")
			}
		})
	}
	return json.RawMessage(o.String())
}

// Unsupported returns the paths of the fields that an app or pod uses but the given release does not support.
// defaultRole is that Marathon's --mesos_role. Before 1.9, Marathon cannot use any other role.
func Unsupported(spec core.RunSpec, version core.CompatVersion, defaultRole string) (paths []string) {
	o, fields := parseSpec(spec), appFields
	if spec.IsPod() {
		fields = podFields
	}

	removeDefaults(&o, defaultRole)
	for _, f := range fields {
		if version.Before(f.since) && o.removePath(f.path) {
			paths = append(paths, strings.Join(f.path, "."))
		}
	}

	if version == core.Compat1_4 && !spec.IsPod() {
		networksAs14(&o)
		if o.get("networks") != "" {
			paths = append(paths, "networks")
		}
	}
	return append(paths, unsupportedVolumes(spec, version)...)
}

// removeDefaults removes each newer field whose value requests the behavior that older releases always have.
func removeDefaults(o *object, defaultRole string) {
	removeIf := func(key, value string) func(*object) {
		return func(o *object) {
			if o.get(key) == value {
				o.remove(key)
			}
		}
	}

	removeIf("role", encode(defaultRole))(o)
	o.remove("legacySharedCgroups") // Older releases always share cgroups.
	o.edit("healthChecks", removeIf("ipProtocol", `"IPv4"`))
	o.edit("container", func(container *object) {
		container.edit("volumes", func(volume *object) { volume.edit("external", removeIf("shared", "false")) })
	})
}

// unsupportedVolumes returns the kinds of volumes that a definition uses but the release does not support.
func unsupportedVolumes(spec core.RunSpec, version core.CompatVersion) (paths []string) {
	report := func(isUnsupported bool, path string) {
		if isUnsupported && !slices.Contains(paths, path) {
			paths = append(paths, path)
		}
	}

	if pod, ok := spec.(*core.Pod); ok {
		for _, v := range pod.Volumes {
			report(v.Secret != nil && version.Before(core.Compat1_5), "volumes.secret")
			report(v.Persistent != nil && version.Before(core.Compat1_6), "volumes.persistent")
			report(v.Content != nil, "volumes.content")
		}
	} else if container := spec.(*core.App).Container; container != nil {
		for _, v := range container.Volumes {
			isCSI := v.External != nil && v.External.Provider == core.ProviderCSI
			report(v.Secret != nil && version.Before(core.Compat1_5), "container.volumes.secret")
			report(isCSI && version.Before(core.Compat1_11), "container.volumes.external (CSI)")
			report(v.Content != nil, "container.volumes.content")
		}
	}
	return paths
}
