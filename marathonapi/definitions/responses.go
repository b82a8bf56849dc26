package definitions

import (
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"

	"stadion/core"
)

// Imported is a definition that was read from a response of Marathon.
type Imported struct {
	Spec core.RunSpec // without version stamps
	// Violations describes the validation rules that the definition violates, or is nil. Marathon ran the definition
	// anyway, because the rule was added later or because a flag or plugin allowed it.
	Violations error
}

// ImportApp reads an app from a response of Marathon 1.4 or newer. Unlike a request, a response is not rejected for
// violating a validation rule. The error means that Stadion cannot run the app as Marathon did.
func (c *Config) ImportApp(response []byte) (Imported, error) {
	r := &decoder{}
	o, err := r.response(response)
	if err != nil {
		return Imported{}, err
	}
	removeRedundantAppFields(o.m)
	d := readDraft(o)
	if err := r.typeErr(); err != nil {
		return Imported{}, err
	}
	if d.legacy.DockerNetwork == "NONE" {
		return Imported{}, errors.New("the Docker network NONE is not supported")
	}
	id, err := importedID(d.legacy.ID)
	if err != nil {
		return Imported{}, err
	}
	namesPorts := len(d.app.PortDefinitions) > 0
	c.translate(d, core.Root)
	a := d.newApp(id, roles{fallback: c.mesosRole()})
	if err := readStoredConstraints(response, a.App); err != nil {
		return Imported{}, err
	}
	normalizeBeforeRules(a, namesPorts)
	c.normalizeAfterRules(a)
	return c.imported(a.App, r), nil
}

// ImportPod is like ImportApp for a pod.
func (c *Config) ImportPod(response []byte) (Imported, error) {
	r := &decoder{}
	o, err := r.response(response)
	if err != nil {
		return Imported{}, err
	}
	removeEmptyPodLists(o.m)
	scheduling := childMap(o.m, "scheduling")
	d := &podDraft{upgradeGiven: scheduling["upgrade"] != nil, unreachableGiven: scheduling["unreachableStrategy"] != nil}
	d.idText = o.requiredText("id")
	fill(o, reflect.ValueOf(&d.pod).Elem())
	r.schema.Merge(r.ignored)
	if err := r.typeErr(); err != nil {
		return Imported{}, err
	}
	if d.pod.ID, err = importedID(d.idText); err != nil {
		return Imported{}, err
	}
	defaultPodStrategies(d)
	c.normalizePod(&d.pod, roles{fallback: c.mesosRole()})
	return c.imported(&d.pod, r), nil
}

func importedID(text string) (core.PathID, error) {
	id, err := core.ParsePath(text, core.Root)
	if err != nil {
		return "", core.NotValid("/id", err.Error())
	}
	if id == core.Root {
		return "", core.NotValid("/id", textEmptyPath)
	}
	return id, nil
}

// imported returns a definition with the violations that the decoder found and those of all rules.
func (c *Config) imported(spec core.RunSpec, r *decoder) Imported {
	var v violations
	for _, found := range append(c.checkStages(spec), r.schema, r.ruleViolations) {
		v.Merge(without(found, v))
	}
	return Imported{spec, v.Err(core.NotValidMessage)}
}

// response parses a response that must be a JSON object.
func (r *decoder) response(text []byte) (object, error) {
	v, err := parse(text)
	if err != nil {
		return object{}, err
	}
	o, _ := r.rootObject(v)
	return o, r.err()
}

// typeErr returns the schema violations for which a value could not be read. It ignores violated limits and patterns,
// which leave the value intact.
func (r *decoder) typeErr() error {
	var v violations
	for _, d := range r.schema {
		for _, key := range d.Errors {
			if !slices.Contains([]string{errPattern, errMinLength, errMaxLength, errMin, errMax}, key) {
				v.Add(d.Path, key)
			}
		}
	}
	return v.Err(msgInvalidJSON)
}

// readStoredConstraints sets the constraints of an app and its volumes exactly as the response lists them. The reader
// of requests omits constraints that are not valid, which would let the app run where it must not.
func readStoredConstraints(response []byte, a *core.App) error {
	var stored struct {
		Constraints []core.Constraint
		Container   struct {
			Volumes []struct {
				Persistent struct{ Constraints []core.Constraint }
			}
		}
	}
	if err := json.Unmarshal(response, &stored); err != nil {
		return err
	}
	a.Constraints = stored.Constraints
	for n, v := range stored.Container.Volumes {
		if len(v.Persistent.Constraints) > 0 {
			a.Container.Volumes[n].Persistent.Constraints = v.Persistent.Constraints
		}
	}
	return nil
}

// childMap returns the object in a field of m, or nil if there is none.
func childMap(m map[string]any, name string) map[string]any {
	child, _ := m[name].(map[string]any)
	return child
}

// childMaps returns the objects in a list field of m.
func childMaps(m map[string]any, name string) (children []map[string]any) {
	list, _ := m[name].([]any)
	for _, v := range list {
		if child, ok := v.(map[string]any); ok {
			children = append(children, child)
		}
	}
	return children
}

// removeEmpty removes the named fields of m if they are empty lists or empty strings.
func removeEmpty(m map[string]any, names ...string) {
	maps.DeleteFunc(m, func(name string, v any) bool {
		list, isList := v.([]any)
		return slices.Contains(names, name) && (isList && len(list) == 0 || !isList && v == "")
	})
}

// removeRedundantAppFields removes the fields that Marathon 1.4 derives from other fields when it writes a response,
// and empty values that mean the same as an absent field.
func removeRedundantAppFields(app map[string]any) {
	removeEmpty(app, "cmd", "user", "acceptedResourceRoles")
	if len(childMaps(app, "fetch")) > 0 {
		delete(app, "uris")
	}
	if app["portDefinitions"] != nil {
		delete(app, "ports")
	}
	docker := childMap(childMap(app, "container"), "docker")
	removeEmpty(docker, "portMappings")
	if docker["network"] != "BRIDGE" && docker["network"] != "USER" {
		return
	}
	// The port definitions repeat the service ports of the mappings. Without mappings they are the app's only ports,
	// and become mappings as they do when Marathon itself is upgraded to 1.5.
	if docker["portMappings"] == nil && app["portDefinitions"] != nil {
		mappings := []any{}
		for _, p := range childMaps(app, "portDefinitions") {
			mappings = append(mappings, map[string]any{"servicePort": p["port"], "name": p["name"],
				"protocol": p["protocol"], "labels": p["labels"]})
		}
		docker["portMappings"] = mappings
	}
	delete(app, "portDefinitions")
	delete(app, "ports")
}

// removeEmptyPodLists removes the empty lists that Marathon 1.4 writes for absent fields.
func removeEmptyPodLists(pod map[string]any) {
	removeEmpty(childMap(childMap(pod, "scheduling"), "placement"), "acceptedResourceRoles")
	for _, container := range childMaps(pod, "containers") {
		for _, endpoint := range childMaps(container, "endpoints") {
			removeEmpty(endpoint, "protocol")
		}
	}
}
