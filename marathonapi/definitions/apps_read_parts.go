package definitions

import (
	"strings"
	"unicode/utf8"

	"stadion/core"
)

var taskLostBehaviors = []string{"WAIT_FOREVER", "RELAUNCH_AFTER_TIMEOUT"}

const (
	defaultDelaySeconds = 15 // default delaySeconds of a health check
	unlimited           = "unlimited"
	protocolCommand     = "COMMAND"
	defaultPortName     = "default"

	unreachableDisabled = "disabled"
)

// finishHealthCheck resets the fields whose values depend on the protocol. The value of ignoreHttp1xx in the body is
// ignored, although its type has been validated.
func finishHealthCheck(h *core.HealthCheck) {
	h.IgnoreHTTP1xx = nil
	if h.Protocol == "HTTP" || h.Protocol == "HTTPS" {
		h.IgnoreHTTP1xx = new(false)
	}
	if h.IsRunByServer() && h.DelaySeconds >= 0 {
		// Only checks that an executor runs use delaySeconds, so reset it for a check that the server runs. A negative
		// delay is kept so that validation reports it.
		h.DelaySeconds = defaultDelaySeconds
	}
}

// trimHealthCheck removes the fields that the check's protocol does not use, as Marathon does. It also removes an empty
// path from a command check, because go-marathon's NewDefaultHealthCheck and the Terraform provider send an empty path.
func trimHealthCheck(h *core.HealthCheck) {
	switch h.Protocol {
	case protocolCommand:
		h.PortIndex = nil
		if h.Path != nil && *h.Path == "" {
			h.Path = nil
		}
	case "TCP", "MESOS_TCP":
		h.Path = nil
	}
}

// readCommand reads a required command, which has either the shell form or the argv form. As in Marathon, a value that
// is not an object is reported as a violation of the argv form.
func readCommand(o object, name string) core.ShellOrArgv {
	v, given := o.values[name]
	if !given {
		o.reportMissing(name)
		return core.ShellOrArgv{}
	}

	at := o.path.field(name)
	m, ok := v.(map[string]any)
	if !ok {
		o.dec.schema.Add(at.field("argv").String(), o.dec.source.quote(at)+" is not an object")
		return core.ShellOrArgv{}
	}
	return readShellOrArgv(object{dec: o.dec, path: at, values: m})
}

// maxPathLength is the maximum length of paths and URIs in Marathon's schema, in characters.
const maxPathLength = 1024

// checkLength checks the length of an optional path or URI. It is used for fields whose struct in package core declares
// no length limits.
func checkLength(o object, name string) {
	value, ok := o.values[name].(string)
	if !ok {
		return
	}

	switch {
	case value == "":
		o.addError(name, errMinLength)
	case utf8.RuneCountInString(value) > maxPathLength:
		o.addError(name, errMaxLength)
	}
}

// readSeccomp reads a seccomp configuration. As in Marathon, the unconfined field is false unless its value is the
// boolean true.
func readSeccomp(o object, name string) *core.Seccomp {
	s, ok := o.child(name)
	if !ok {
		return nil
	}
	return &core.Seccomp{ProfileName: s.optString("profileName"), Unconfined: s.values["unconfined"] == true}
}

// readShellOrArgv reads a command in the shell form or, failing that, in the argv form. Only violations of the argv
// form are reported.
func readShellOrArgv(o object) core.ShellOrArgv {
	if shell, ok := o.values["shell"].(string); ok && shell != "" {
		return core.ShellOrArgv{Shell: &shell}
	}

	if !o.require("argv", errArray) {
		return core.ShellOrArgv{}
	}
	argv := o.stringList("argv")
	if l, ok := o.values["argv"].([]any); ok && len(l) == 0 {
		o.addError("argv", errMinLength)
	}
	return core.ShellOrArgv{Argv: argv}
}

// readConstraints reads a list of constraints, each of which is an array of strings, and removes duplicates. The
// content of the constraints is validated later.
func readConstraints(o object, name string) [][]string {
	if !o.has(name) {
		return nil
	}

	l := o.list(name)
	p := o.path.field(name)
	out := make([][]string, 0, len(l))
	for i, v := range l {
		e, ok := v.([]any)
		if !ok {
			o.dec.schema.Add(p.at(i).String(), errArray)
			continue
		}
		out = append(out, o.dec.strings(e, p.at(i)))
	}
	return uniqueByJSON(out)
}

// readEnv reads environment variables, whose values are strings or references to secrets. It also records rule
// violations for an empty variable name and for an empty secret reference. The latter cannot be detected later, because
// core.EnvValue cannot represent it.
func readEnv(o object, name string) map[string]core.EnvValue {
	c, ok := o.child(name)
	if !ok {
		return nil
	}

	if _, has := c.values[""]; has {
		at := c.path.field("keys").at(o.dec.source.keyPosition(c.path, ""))
		o.dec.ruleViolations.Add(at.String(), msgMustNotBeEmpty)
	}

	out := make(map[string]core.EnvValue, len(c.values))
	for _, k := range c.keys() {
		if value, ok := c.values[k].(string); ok {
			out[k] = core.EnvValue{Value: value}
			continue
		}

		ref, ok := c.dec.object(c.values[k], c.path.field(k))
		if !ok {
			continue
		}
		ref.shortErrors = true
		out[k] = core.EnvValue{Secret: ref.requiredString("secret")}
		if ref.values["secret"] == "" {
			o.dec.ruleViolations.Add(ref.path.field("secret").String(), msgUndefinedSecret)
		}
	}
	return out
}

func readSecrets(o object) map[string]core.Secret {
	c, ok := o.child("secrets")
	if !ok {
		return nil
	}

	out := make(map[string]core.Secret, len(c.values))
	for _, k := range c.keys() {
		s, ok := c.dec.object(c.values[k], c.path.field(k))
		if !ok {
			continue
		}

		v := s.requiredString("source")
		if s.values["source"] == "" {
			s.addError("source", errMinLength)
		}
		out[k] = core.Secret{Source: v}
	}
	return out
}

func readLimit(o object, name string) *core.Limit {
	if s, ok := o.values[name].(string); ok {
		if s != unlimited {
			o.dec.ruleViolations.Add(o.path.field(name).String(),
				"'"+s+"' is an invalid resource limit. It must be 'unlimited' or a number")
		}
		return &core.Limit{Unlimited: true}
	}

	if !o.has(name) {
		return nil
	}
	return &core.Limit{Value: o.number(name, 0)}
}

func readUnreachable(o object) core.UnreachableStrategy {
	if s, ok := o.values["unreachableStrategy"].(string); ok && strings.EqualFold(s, unreachableDisabled) {
		return core.UnreachableStrategy{Disabled: true}
	}

	u, ok := o.child("unreachableStrategy")
	if !ok {
		return core.UnreachableStrategy{}
	}
	return core.UnreachableStrategy{
		InactiveAfterSeconds: int(u.long("inactiveAfterSeconds", 0)),
		ExpungeAfterSeconds:  int(u.long("expungeAfterSeconds", 0)),
	}
}

// readResidency validates the residency field and discards its value. The residency field in responses always has fixed
// values.
func readResidency(o object, _ *draft) {
	r, ok := o.child("residency")
	if !ok {
		return
	}

	if r.long("relaunchEscalationTimeoutSeconds", 0) < 0 {
		r.addError("relaunchEscalationTimeoutSeconds", errMin)
	}
	r.enum("taskLostBehavior", "WAIT_FOREVER", taskLostBehaviors)
}
