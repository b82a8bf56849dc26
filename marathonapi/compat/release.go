package compat

import (
	"slices"

	"stadion/core"
	"stadion/marathonapi/definitions"
)

// Release translates single apps, pods and tasks for a compatibility version. The handlers of the lists that clients poll apply it
// before they cache an element, so they translate only the elements that have changed. It implements render.Translation.
type Release core.CompatVersion

// Version returns the compatibility version.
func (r Release) Version() core.CompatVersion { return core.CompatVersion(r) }

// App translates an app together with its embedded tasks and statistics.
func (r Release) App(encoded []byte) string {
	app := parseObject(formatNumbers(r.Version(), encoded))
	r.translator().app(&app)
	return app.String()
}

// PodStatus translates the status of a pod.
func (r Release) PodStatus(encoded []byte) string {
	status := parseObject(formatNumbers(r.Version(), encoded))
	r.translator().podStatus(&status)
	return status.String()
}

// Task translates a task, and reports whether the release would include it in a task list.
func (r Release) Task(encoded []byte) (translated string, isListed bool) {
	task := parseObject(formatNumbers(r.Version(), encoded))
	isListed = r.translator().translateListedTask(&task)
	return task.String(), isListed
}

func (r Release) translator() *Translator { return &Translator{Version: r.Version()} }

// HasGroupList reports whether a group has the list "apps", "pods" or "groups", given the request's embed parameters. Releases
// before 1.9 omitted the lists that the request did not ask to embed, whereas later releases return them empty.
func (r Release) HasGroupList(key string, embeds []string) bool {
	return r.Version().AtLeast(core.Compat1_9) || len(embeds) == 0 || slices.Contains(embeds, "group."+key)
}

// EnforceRole returns the value of a group's field enforceRole, or nil if the response omits the field.
func (r Release) EnforceRole(stored *bool) *bool {
	switch version := r.Version(); {
	case version.Before(core.Compat1_9):
		return nil
	case stored == nil && version != core.CompatNewest: // 1.9 and 1.10 show the field for every group, including the root.
		return new(false)
	}
	return stored
}

// formatNumbers returns JSON with the numbers of a release. Since 1.9, whole numbers are written as 128.0. Earlier releases write 128.
func formatNumbers(version core.CompatVersion, encoded []byte) string {
	if version.Before(core.Compat1_9) {
		encoded = definitions.PlainNumbers(encoded)
	}
	return string(encoded)
}
