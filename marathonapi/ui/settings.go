package ui

import (
	"regexp"
	"slices"
	"strings"

	"stadion/core/format"
	"stadion/marathonapi/definitions/specdiff"
	"stadion/marathonapi/types"
)

// settingsSection is a group of values on the Configuration tab.
type settingsSection struct {
	Title  string
	Values []types.Fact
}

// settingsLayout lists the sections in the order of the editor's form. A value belongs to the first section that has a
// prefix of its name.
var settingsLayout = []struct {
	title    string
	prefixes []string
}{
	{"General", []string{"image", "cmd", "args", "user", "name", "exec.", "fetch", "artifacts", "dependencies"}},
	{"Resources", []string{"instances", "scaling", "cpus", "mem", "disk", "gpus", "resource", "executorResources"}},
	{"Ports and networks", []string{"port", "container.port", "endpoints", "requirePorts", "networks"}},
	{"Health", []string{"health", "readiness", "check"}},
	{"Environment", []string{"env", "secrets"}},
	{"Labels", []string{"labels"}},
	{"Volumes", []string{"container.volumes", "volume"}},
	{"Container", []string{"container.", "linuxInfo", "tty"}},
	{"Placement", []string{"constraints", "role", "acceptedResourceRoles", "scheduling.placement"}},
	{"Upgrades and restarts", []string{"upgrade", "backoff", "maxLaunchDelay", "kill", "taskKill", "unreachable", "scheduling"}},
	{"Other", []string{""}},
}

// podContainerPrefix matches the start of the names of a pod container's values, which are sorted like those of an app.
var podContainerPrefix = regexp.MustCompile(`^containers\[\d+\]\.`)

// settings returns the values of a definition in sections. It omits empty sections and top-level fields with zero values,
// and it masks secrets.
func (p *page) settings(definition []byte) []settingsSection {
	values := slices.DeleteFunc(specdiff.Values(definition), func(v types.Fact) bool {
		isTopLevel := !strings.Contains(v.Name, ".")
		isZero := slices.Contains([]string{`""`, "0", "0 MiB", "false"}, v.Text)
		return isTopLevel && isZero && v.Name != "instances"
	})

	all := make([]settingsSection, len(settingsLayout))
	for _, v := range values {
		name := podContainerPrefix.ReplaceAllString(v.Name, "")
		for n, section := range settingsLayout {
			if slices.ContainsFunc(section.prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
				all[n].Title = section.title
				all[n].Values = append(all[n].Values, v)
				break
			}
		}
	}

	for n := range all {
		shown := all[n].Values[:min(len(all[n].Values), maxSettings)]
		for k, v := range shown {
			shown[k].Text = specdiff.DisplayValue(p.Secret, v.Name, v.Text)
		}
		if more := len(all[n].Values) - len(shown); more > 0 {
			all[n].Values = append(shown, types.Fact{Name: "…", Text: format.Count(more, "more value") + " in the JSON"})
		}
	}
	return slices.DeleteFunc(all, func(s settingsSection) bool { return len(s.Values) == 0 })
}
