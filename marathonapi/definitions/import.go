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
	Spec core.RunSpec // without version or versionInfo
	// Violations describes the validation rules that the definition violates, or is nil. Marathon may run a definition
	// that violates a rule, because the rule was added in a later release or because a flag or plugin allowed the
	// definition.
	Violations error
}

// ImportApp reads an app from a response of Marathon 1.4 or newer. Unlike a request, a response is not rejected for
// violating a validation rule. ImportApp returns an error only if Stadion cannot run the app as Marathon did.
func (c *Config) ImportApp(response []byte) (Imported, error) {
	dec := &decoder{}
	o, err := dec.parseResponse(response)
	if err != nil {
		return Imported{}, err
	}

	removeRedundantAppFields(o.values)
	d := readDraft(o)
	if err := dec.typeErr(); err != nil {
		return Imported{}, err
	}
	if d.legacy.DockerNetwork == "NONE" {
		return Imported{}, errors.New("the Docker network NONE is not supported")
	}
	id, err := parseImportedID(d.legacy.ID)
	if err != nil {
		return Imported{}, err
	}

	hasPortDefs := len(d.app.PortDefinitions) > 0
	c.translateLegacy(d, core.Root)
	a := d.newApp(id, roleSet{defaultRole: c.mesosRole()})
	if err := readStoredConstraints(response, a.App); err != nil {
		return Imported{}, err
	}

	normalizeBeforeRules(a, hasPortDefs)
	c.normalizeAfterRules(a)
	return c.newImported(a.App, dec), nil
}

// ImportPod is like ImportApp for a pod.
func (c *Config) ImportPod(response []byte) (Imported, error) {
	dec := &decoder{}
	o, err := dec.parseResponse(response)
	if err != nil {
		return Imported{}, err
	}

	removeEmptyPodLists(o.values)
	scheduling := childMap(o.values, "scheduling")
	d := &podDraft{
		hasUpgrade:     scheduling["upgrade"] != nil,
		hasUnreachable: scheduling["unreachableStrategy"] != nil,
	}
	d.rawID = o.requiredString("id")
	decodeStruct(o, reflect.ValueOf(&d.pod).Elem())
	dec.schema.Merge(dec.ignored)
	if err := dec.typeErr(); err != nil {
		return Imported{}, err
	}

	id, err := parseImportedID(d.rawID)
	if err != nil {
		return Imported{}, err
	}
	d.pod.ID = id

	setDefaultPodStrategies(d)
	c.normalizePod(&d.pod, roleSet{defaultRole: c.mesosRole()})
	return c.newImported(&d.pod, dec), nil
}

func parseImportedID(raw string) (core.PathID, error) {
	id, err := core.ParsePath(raw, core.Root)
	if err != nil {
		return "", core.NewValidationError("/id", err.Error())
	}
	if id == core.Root {
		return "", core.NewValidationError("/id", msgEmptyPath)
	}
	return id, nil
}

// newImported returns an Imported that holds the spec and all of its violations. These include the violations that the
// decoder recorded and the violations of the rules.
func (c *Config) newImported(spec core.RunSpec, dec *decoder) Imported {
	var v violations
	for _, found := range append(c.checkStages(spec), dec.schema, dec.ruleViolations) {
		v.Merge(subtractViolations(found, v))
	}
	return Imported{spec, v.Err(core.ValidationFailedMessage)}
}

// parseResponse parses a response that must be a JSON object.
func (r *decoder) parseResponse(data []byte) (object, error) {
	v, err := parse(data)
	if err != nil {
		return object{}, err
	}
	o, _ := r.rootObject(v)
	return o, r.err()
}

// typeErr returns an error for the schema violations that prevented a value from being read. It ignores violations of
// limits and patterns, because those values were still read correctly.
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

// readStoredConstraints sets the constraints of an app and its volumes exactly as the response lists them. The decoder
// for requests cannot be used for this, because it drops invalid constraints. Without those constraints, an imported
// app could run on agents that it must avoid.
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
		if !slices.Contains(names, name) {
			return false
		}
		if list, isList := v.([]any); isList {
			return len(list) == 0
		}
		return v == ""
	})
}

// removeRedundantAppFields removes the fields that Marathon 1.4 derives from other fields when it writes a response. It
// also removes empty values that mean the same as an absent field.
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

	// If the app has port mappings, its port definitions only repeat their service ports and can be dropped. If it has
	// no mappings, the port definitions are the app's only ports. Convert them to mappings, as Marathon does when it is
	// upgraded to 1.5.
	if docker["portMappings"] == nil && app["portDefinitions"] != nil {
		mappings := []any{}
		for _, p := range childMaps(app, "portDefinitions") {
			mappings = append(mappings, map[string]any{
				"servicePort": p["port"],
				"name":        p["name"],
				"protocol":    p["protocol"],
				"labels":      p["labels"],
			})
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
