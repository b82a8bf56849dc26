package definitions

import (
	"reflect"
	"strings"

	"stadion/core"
	"stadion/offers"
)

// podDraft is what a body says about a pod: the pod with its defaults, and what normalisation must know beyond.
type podDraft struct {
	pod              core.Pod
	idText           string
	upgradeGiven     bool
	unreachableGiven bool
	ruleViolations   violations
}

// decodePod reads a pod and stops at violations of the schema (http-api.md 7.3, 7.4).
func decodePod(v any) (*podDraft, error) {
	r := &decoder{}
	o, ok := r.rootObject(v)
	if !ok {
		return nil, r.err()
	}
	d := &podDraft{}
	d.readID(o)
	fill(o, reflect.ValueOf(&d.pod).Elem())
	scheduling, _ := o.m["scheduling"].(map[string]any)
	_, d.upgradeGiven = scheduling["upgrade"].(map[string]any)
	d.unreachableGiven = scheduling["unreachableStrategy"] != nil
	checkBounds(o, &d.pod)
	d.ruleViolations = r.ruleViolations
	return d, r.schema.Err(msgInvalidJSON)
}

func (d *podDraft) readID(o object) {
	d.idText = o.requiredText("id")
	text, isText := o.m["id"].(string)
	switch {
	case isText && text == "":
		o.fail("id", errMinLength)
	case isText && !pathPattern.MatchString(text):
		o.fail("id", errPattern)
	}
	if v, ok := o.get("version"); ok {
		if _, isText := v.(string); !isText {
			o.fail("version", errDate)
		}
	}
}

func omitEmpty[V any](m map[string]V) map[string]V {
	if len(m) == 0 {
		return nil
	}
	return m
}

// readVariables reads the env of an app, or the environment of a pod, whose names have a form.
func readVariables(o object, name string) map[string]core.EnvValue {
	env := readEnv(o, name)
	if name == "env" {
		return env
	}
	for _, k := range sortedKeys(env) {
		if !envNamePattern.MatchString(k) {
			o.r.schema.Add(o.path.field(name).field(k).String(), errPattern)
		}
	}
	return omitEmpty(env)
}

// discardCheck looks at a general check of a container, which Marathon reads and drops; a scheme it cannot convert
// is refused (http-api.md 7.3, 18).
func discardCheck(o object) {
	k, ok := o.child("check")
	if !ok {
		return
	}
	h, ok := k.child("http")
	if ok && strings.EqualFold(h.text("scheme", "HTTP"), "HTTPS") {
		o.r.ruleViolations.Add(h.path.field("scheme").String(), "a check must use the scheme HTTP")
	}
}

func readPodVolume(o object) core.PodVolume {
	v := core.PodVolume{Name: o.requiredText("name")}
	switch {
	case o.has("persistent"):
		if p, ok := o.child("persistent"); ok {
			v.Persistent = readPersistent(p)
		}
	case o.has("secret"):
		v.Secret = o.optText("secret")
	case o.has("host"):
		v.Host = o.optText("host")
	}
	return v
}

// readScaling reads the count. A missing or unknown kind is told at the object, as Marathon does (http-api.md 1.13).
func readScaling(o object) core.PodScaling {
	out := core.PodScaling{Kind: "fixed", Instances: 1}
	s, ok := o.child("scaling")
	if !ok {
		return out
	}
	if kind, ok := s.m["kind"].(string); !ok || !strings.EqualFold(kind, "fixed") {
		o.fail("scaling", errString)
		return out
	}
	out.Instances = s.integer("instances", 1)
	out.MaxInstances = s.optInteger("maxInstances")
	return out
}

func readPodConstraint(o object) core.PodConstraint {
	o.require("operator")
	return core.PodConstraint{FieldName: o.requiredText("fieldName"),
		Operator: o.enum("operator", "", offers.Operators()), Value: o.optText("value")}
}
