package definitions

import (
	"reflect"

	"stadion/core"
	"stadion/offers"
)

// podDraft is a decoded pod with its defaults, plus the information about the body that normalization needs.
type podDraft struct {
	pod              core.Pod
	idText           string
	upgradeGiven     bool
	unreachableGiven bool
	ruleViolations   violations
	ignored          violations // see decoder.ignored
}

// decodePod reads a pod from a request body. It fails if the body violates the schema.
func decodePod(body []byte) (*podDraft, error) {
	r, v, err := newDecoder(body)
	if err != nil {
		return nil, err
	}
	o, ok := r.rootObject(v)
	if !ok {
		return nil, r.err()
	}
	d := &podDraft{}
	if o.require("id", errString) {
		if id := readID(o); id != nil {
			d.idText = *id
		}
	}
	o.timestamp("version")
	fill(o, reflect.ValueOf(&d.pod).Elem())
	if o.m["role"] == "" {
		o.fail("role", errMinLength)
	}
	scheduling, _ := o.m["scheduling"].(map[string]any)
	_, d.upgradeGiven = scheduling["upgrade"].(map[string]any)
	d.unreachableGiven = scheduling["unreachableStrategy"] != nil
	checkBounds(o, &d.pod)
	d.ruleViolations, d.ignored = r.ruleViolations, r.ignored
	return d, r.err()
}

func omitEmpty[V any](m map[string]V) map[string]V {
	if len(m) == 0 {
		return nil
	}
	return m
}

// readVariables reads the env of an app or the environment of a pod. For pods, it also validates the variable names.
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

// podCheck is the general check of a pod's container. Marathon validates its schema and then drops it.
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
		checkBounds(check, new(readStruct[podCheck](check)))
	}
	artifacts, _ := o.m["artifacts"].([]any)
	for i, artifact := range artifacts {
		m, _ := artifact.(map[string]any)
		checkLength(object{r: o.r, path: o.path.field("artifacts").at(i), m: m}, "uri")
	}
}

// readPodVolume reads the first kind of volume that fits the object, trying them in Marathon's order. Marathon turns
// a volume that fits no kind into an ephemeral one, which would lose data, so its violations are kept as ignored.
func readPodVolume(o object) core.PodVolume {
	name := o.requiredText("name")
	for _, kind := range []string{"persistent", "secret", "host"} {
		if !o.has(kind) {
			continue
		}
		v := core.PodVolume{Name: name}
		found := o.attempt(func(o object) {
			readPodVolumeKind(o, kind, &v)
			checkBounds(o, &v)
		})
		if len(found) > 0 {
			o.r.ignored.Merge(found)
			continue
		}
		if kind != "host" && name != "" {
			return v // the name is checked against the mounts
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
		v.Secret = o.optText(kind)
	case "host":
		v.Host = o.optText(kind)
	default:
		if p, ok := o.child(kind); ok {
			v.Persistent = readPersistent(p)
		}
	}
}

func checkVolumeName(o object) {
	if name, ok := o.m["name"].(string); ok {
		if keys := forms["name"].broken(name); len(keys) > 0 {
			o.r.schema.Add(o.path.field("name").String(), keys...)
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
	if s.m["kind"] != "fixed" {
		o.fail("scaling", errString)
		return out
	}
	o.r.ignored.Merge(s.attempt(func(s object) {
		out.Instances = s.integer("instances", 1)
		out.MaxInstances = s.optInteger("maxInstances")
	}))
	return out
}

func readPodConstraint(o object) core.PodConstraint {
	o.terse = true
	o.require("operator", errEnum)
	return core.PodConstraint{FieldName: o.requiredText("fieldName"),
		Operator: o.enum("operator", "", offers.Operators()), Value: o.optText("value")}
}
