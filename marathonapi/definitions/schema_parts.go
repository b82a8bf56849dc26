package definitions

import (
	"encoding/json"
	"slices"
	"strings"

	"stadion/core"
)

var taskLostBehaviors = []string{"WAIT_FOREVER", "RELAUNCH_AFTER_TIMEOUT"}

const (
	defaultDelay    = 15 // of a health check
	unlimited       = "unlimited"
	protocolCommand = "COMMAND"
	defaultPortName = "default"

	unreachableDisabled = "disabled"
)

// finishHealthCheck drops what only some protocols have. Of ignoreHttp1xx the type counts, not the value.
func finishHealthCheck(h *core.HealthCheck) {
	h.IgnoreHTTP1xx = nil
	if h.Protocol == "HTTP" || h.Protocol == "HTTPS" {
		h.IgnoreHTTP1xx = new(false)
	}
	if h.ServerRun() && h.DelaySeconds >= 0 {
		h.DelaySeconds = defaultDelay // a delay is for the executor only; a negative one is still a violation
	}
}

// trimHealthCheck drops the fields that the protocol has no use for, as Marathon's model does. An empty path with a
// command says nothing either: go-marathon's NewDefaultHealthCheck and the Terraform provider send one.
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

func readCommand(o object, name string) (out core.ShellOrArgv) {
	if o.require(name) {
		if c, ok := o.child(name); ok {
			out = readShellOrArgv(c)
		}
	}
	return out
}

// readShellOrArgv tries the shell form first and reports the violation of the other form last.
func readShellOrArgv(o object) core.ShellOrArgv {
	if shell, ok := o.m["shell"].(string); ok && shell != "" {
		return core.ShellOrArgv{Shell: &shell}
	}
	if !o.require("argv") {
		return core.ShellOrArgv{}
	}
	argv := o.texts("argv")
	if l, ok := o.m["argv"].([]any); ok && len(l) == 0 {
		o.fail("argv", errMinLength)
	}
	return core.ShellOrArgv{Argv: argv}
}

// readConstraints reads an array of arrays of strings; what they mean is a rule.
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
			o.r.schema.Add(p.at(i).String(), errArray)
			continue
		}
		out = append(out, o.r.strings(e, p.at(i)))
	}
	return out
}

// readEnv reads values and references to secrets; of a value that is neither, the violation of the second form is
// reported (http-api.md 1.13).
func readEnv(o object, name string) map[string]core.EnvValue {
	c, ok := o.child(name)
	if !ok {
		return nil
	}
	out := make(map[string]core.EnvValue, len(c.m))
	for _, k := range c.keys() {
		switch v := c.m[k].(type) {
		case string:
			out[k] = core.EnvValue{Value: v}
		case map[string]any:
			e := object{c.r, c.path.field(k), v}
			out[k] = core.EnvValue{Secret: e.requiredText("secret")}
		default:
			text, _ := json.Marshal(v)
			c.r.schema.Add(c.path.field(k).field("secret").String(), "'secret' is undefined on object: "+string(text))
		}
	}
	return out
}

func readSecrets(o object) map[string]core.Secret {
	c, ok := o.child("secrets")
	if !ok {
		return nil
	}
	out := make(map[string]core.Secret, len(c.m))
	for _, k := range c.keys() {
		s, ok := c.r.object(c.m[k], c.path.field(k))
		if !ok {
			continue
		}
		v := s.requiredText("source")
		if s.m["source"] == "" {
			s.fail("source", errMinLength)
		}
		out[k] = core.Secret{Source: v}
	}
	return out
}

func readLimit(o object, name string) *core.Limit {
	if s, ok := o.m[name].(string); ok {
		if s != unlimited {
			o.r.ruleViolations.Add(o.path.field(name).String(),
				"'"+s+"' is an invalid resource limit. It must be 'unlimited' or a number")
		}
		return &core.Limit{Unlimited: true}
	}
	if !o.has(name) {
		return nil
	}
	l := &core.Limit{Value: o.number(name, 0)}
	if l.Value < 0 {
		o.fail(name, errMin)
	}
	return l
}

func readUnreachable(o object) core.UnreachableStrategy {
	if s, ok := o.m["unreachableStrategy"].(string); ok && strings.EqualFold(s, unreachableDisabled) {
		return core.UnreachableStrategy{Disabled: true}
	}
	u, ok := o.child("unreachableStrategy")
	if !ok {
		return core.UnreachableStrategy{}
	}
	return core.UnreachableStrategy{InactiveAfterSeconds: int(u.long("inactiveAfterSeconds", 0)),
		ExpungeAfterSeconds: int(u.long("expungeAfterSeconds", 0))}
}

// readResidency only checks the shape: what is shown is fixed (http-api.md 4.7).
func readResidency(o object, _ *draft) {
	r, ok := o.child("residency")
	if !ok {
		return
	}
	if r.long("relaunchEscalationTimeoutSeconds", 0) < 0 {
		r.fail("relaunchEscalationTimeoutSeconds", errMin)
	}
	r.enum("taskLostBehavior", "WAIT_FOREVER", taskLostBehaviors)
	if !hasPersistent(o) {
		checkWishedResidency(o)
	}
}

// hasPersistent tells whether the body of an app gives it a persistent volume.
func hasPersistent(o object) bool {
	k, _ := o.m["container"].(map[string]any)
	list, _ := k["volumes"].([]any)
	return slices.ContainsFunc(list, func(v any) bool {
		m, _ := v.(map[string]any)
		return m["persistent"] != nil
	})
}

// checkWishedResidency holds an app that asks for residency to its rules even when it has no persistent volume, without
// which the wish has no other effect (http-api.md 4.12). With one, the rules on resident apps say the same.
func checkWishedResidency(o object) {
	broken := &o.r.ruleViolations
	if u, ok := o.m["upgradeStrategy"].(map[string]any); ok {
		over := object{&decoder{}, o.path, u}.number("maximumOverCapacity", 0)
		expectZero(over, o.path.field("upgradeStrategy").field("maximumOverCapacity").String(), broken)
	}
	if v, ok := o.get("unreachableStrategy"); ok && v != unreachableDisabled {
		broken.Add(o.path.String(), textResidentUnreachable)
	}
	if l, ok := o.m["acceptedResourceRoles"].([]any); ok && (len(l) != 1 || l[0] != "*") {
		broken.Add(o.path.field("acceptedResourceRoles").String(), residentRoles("app"))
	}
}
