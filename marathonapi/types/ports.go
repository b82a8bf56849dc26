package types

import (
	"regexp"
	"slices"

	"stadion/core"
)

var portVariable = regexp.MustCompile(`\$\{?PORT`)

// HasOnlyDefaultMapping reports whether an app's only port mapping is an unused default mapping. Marathon adds the
// default mapping to a definition that has no mappings. The mapping is unused if no command, argument or health check
// refers to it.
//
// Such an app listens on the ports that its image defines. Those ports are not mapped, so they are reachable only at
// the container's IP address.
func HasOnlyDefaultMapping(app *core.App) bool {
	if app.Container == nil || len(app.Container.PortMappings) != 1 {
		return false
	}

	m := app.Container.PortMappings[0]
	hasDefaultName := m.Name != nil && *m.Name == "default"
	isDefault := hasDefaultName && m.ContainerPort == 0 && len(m.Labels) == 0

	isUsedByCommand := app.Cmd != nil && portVariable.MatchString(*app.Cmd)
	isUsedByArgs := slices.ContainsFunc(app.Args, portVariable.MatchString)
	isUsedByCheck := slices.ContainsFunc(app.HealthChecks, func(check core.HealthCheck) bool { return check.PortIndex != nil })
	isUsed := isUsedByCommand || isUsedByArgs || isUsedByCheck

	return isDefault && !isUsed
}
