package definitions

import (
	"reflect"

	"stadion/core"
	"stadion/offers"
)

// podDraft is a decoded pod with its defaults, plus the information about the body that normalization needs.
type podDraft struct {
	pod            core.Pod
	rawID          string
	hasUpgrade     bool
	hasUnreachable bool
	ruleViolations violations
	ignored        violations // see decoder.ignored
}

// decodePod reads a pod from a request body. It fails if the body violates the schema.
func decodePod(body []byte) (*podDraft, error) {
	dec, v, err := newDecoder(body)
	if err != nil {
		return nil, err
	}
	o, ok := dec.rootObject(v)
	if !ok {
		return nil, dec.err()
	}

	d := &podDraft{}
	if o.require("id", errString) {
		if id := readID(o); id != nil {
			d.rawID = *id
		}
	}
	o.timestamp("version")
	decodeStruct(o, reflect.ValueOf(&d.pod).Elem())
	if o.values["role"] == "" {
		o.addError("role", errMinLength)
	}

	scheduling, _ := o.values["scheduling"].(map[string]any)
	_, d.hasUpgrade = scheduling["upgrade"].(map[string]any)
	d.hasUnreachable = scheduling["unreachableStrategy"] != nil

	checkTagLimits(o, &d.pod)
	d.ruleViolations, d.ignored = dec.ruleViolations, dec.ignored
	return d, dec.err()
}

func nilIfEmptyMap[V any](m map[string]V) map[string]V {
	if len(m) == 0 {
		return nil
	}
	return m
}

// readVariables reads the env field of an app or the environment field of a pod. For pods, it also validates the
// variable names.
func readVariables(o object, name string) map[string]core.EnvValue {
	env := readEnv(o, name)
	if name == "env" {
		return env
	}

	for _, k := range sortedKeys(env) {
		if !envNamePattern.MatchString(k) {
			o.dec.schema.Add(o.path.field(name).field(k).String(), errPattern)
		}
	}
	return nilIfEmptyMap(env)
}

// podCheck is the check field of a pod's container, which is distinct from the healthCheck field. Marathon validates
// the check field against the schema and then discards it.
type podCheck struct {
	HTTP            *core.PodHTTPCheck `json:"http"`
	TCP             *core.PodTCPCheck  `json:"tcp"`
	Exec            *core.CheckExec    `json:"exec"`
	IntervalSeconds int                `json:"intervalSeconds" validate:"min=0"`
	TimeoutSeconds  int                `json:"timeoutSeconds" validate:"min=0"`
	DelaySeconds    int                `json:"delaySeconds" validate:"min=0"`
}

// checkContainerSchema checks the parts of a container's schema that core.PodContainer does not declare.
func checkContainerSchema(o object) {
	if check, ok := o.child("check"); ok {
		checkTagLimits(check, new(readStruct[podCheck](check)))
	}

	artifacts, _ := o.values["artifacts"].([]any)
	for i, artifact := range artifacts {
		m, _ := artifact.(map[string]any)
		checkLength(object{dec: o.dec, path: o.path.field("artifacts").at(i), values: m}, "uri")
	}
}

// readPodVolume tries each kind of volume in Marathon's order and returns the first kind that matches the object. If no
// kind matches, Marathon silently uses an ephemeral volume, which would lose data. readPodVolume therefore records the
// violations in decoder.ignored, so that the request is rejected later.
func readPodVolume(o object) core.PodVolume {
	name := o.requiredString("name")
	for _, kind := range []string{"persistent", "secret", "host", "content"} {
		if !o.has(kind) {
			continue
		}

		v := core.PodVolume{Name: name}
		found := o.tryRead(func(o object) {
			readPodVolumeKind(o, kind, &v)
			checkTagLimits(o, &v)
		})
		if len(found) > 0 {
			o.dec.ignored.Merge(found)
			continue
		}

		if kind != "host" && name != "" {
			return v // the name is validated later, by matching it with the volume mounts
		}
		checkVolumeName(o)
		return v
	}

	checkVolumeName(o)
	return core.PodVolume{Name: name}
}

func readPodVolumeKind(o object, kind string, v *core.PodVolume) {
	switch kind {
	case "secret":
		v.Secret = o.optString(kind)
	case "content":
		v.Content = o.optString(kind)
	case "host":
		v.Host = o.optString(kind)
	default:
		if p, ok := o.child(kind); ok {
			v.Persistent = readPersistent(p)
		}
	}
}

func checkVolumeName(o object) {
	if name, ok := o.values["name"].(string); ok {
		if keys := stringFormats["name"].check(name); len(keys) > 0 {
			o.dec.schema.Add(o.path.field("name").String(), keys...)
		}
	}
}

// readScaling reads the scaling policy of a pod. As in Marathon, a missing or unknown kind is reported at the path of
// the scaling object.
func readScaling(o object) core.PodScaling {
	out := core.PodScaling{Kind: "fixed", Instances: 1}
	s, ok := o.child("scaling")
	if !ok {
		return out
	}
	if s.values["kind"] != "fixed" {
		o.addError("scaling", errString)
		return out
	}

	o.dec.ignored.Merge(s.tryRead(func(s object) {
		out.Instances = s.integer("instances", 1)
		out.MaxInstances = s.optInteger("maxInstances")
	}))
	return out
}

func readPodConstraint(o object) core.PodConstraint {
	o.shortErrors = true
	o.require("operator", errEnum)
	return core.PodConstraint{
		FieldName: o.requiredString("fieldName"),
		Operator:  o.enum("operator", "", offers.Operators()),
		Value:     o.optString("value"),
	}
}
