package cli

import (
	"strings"

	"stadion/core"
)

// inputGuides lists the commands whose input is not a definition. It maps each command to the page of the manual that
// describes its input.
var inputGuides = map[string]string{"restore": "/docs/backup", "job schedule": "/docs/jobs#change-the-schedule"}

// manualLink returns a line that links to a page of the manual on the connected server. It returns "" if manualPath is
// empty, or if the command is not connected to a Stadion server.
func (c *invocation) manualLink(manualPath string) string {
	if manualPath == "" || c.api == nil {
		return ""
	}
	if guide, ok := inputGuides[c.commandName()]; ok && manualPath == core.Invalid.ManualPath() {
		manualPath = guide
	}
	server, _, _ := strings.Cut(c.endpoint.Server, ",")
	return "Manual: " + strings.TrimSuffix(server, "/") + manualPath
}

// withManual adds a link to the manual page for the given kind of error.
func (e *Error) withManual(kind core.ErrorKind) *Error {
	e.manualPath = kind.ManualPath()
	return e
}
