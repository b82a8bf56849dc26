package changes

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/definitions/editable"
	"stadion/marathonapi/definitions/specdiff"
)

// IsPod reports whether the JSON of a definition describes a pod.
func IsPod(definition []byte) bool { return gjson.GetBytes(definition, "containers").Exists() }

// OmitsCount reports whether the definition of an app or pod has no instance count.
func OmitsCount(definition json.RawMessage) bool {
	field := "instances"
	if IsPod(definition) {
		field = "scaling.instances"
	}
	return gjson.GetBytes(definition, field).Type == gjson.Null
}

// addDeletions adds the apps and pods that the verb deploy deletes to its change. It skips those that are already gone, so that
// the request can be repeated.
func (c *Builder) addDeletions(tree core.Tree, ch *core.Change, isDefined map[core.PathID]bool) error {
	for n, rawID := range c.Delete {
		field := fmt.Sprintf("/delete(%d)", n)
		id, err := core.ParsePath(rawID, core.Root)
		if err != nil || isDefined[id] {
			return core.NewValidationError(field, "must be the ID of an app or pod that the request does not define")
		}
		if !c.Request.Actor.Allowed(auth.Delete, id) {
			return auth.Denied(auth.Delete, string(id))
		}

		if _, isSpec := tree.Spec(id); isSpec {
			ch.Remove = append(ch.Remove, id)
			ch.DestroyRequest = core.SpecDeleted
			ch.GroupID = core.Root
		} else if _, isGroup := tree.Group(id); isGroup {
			return core.NewValidationError(field, "must not be a group")
		}
	}
	return nil
}

// annotateDefinitionError returns the error for the definition at index n, with its hints moved into the details. If
// the request has several definitions, the message names the invalid one.
func (c *Builder) annotateDefinitionError(n int, err error) error {
	e, ok := errors.AsType[*core.Error](err)
	if !ok {
		return err
	}

	annotated := *e
	annotated.Details = slices.Concat(e.Hints, e.Details)
	annotated.Hints = nil
	if len(c.Definitions) > 1 {
		annotated.Message = fmt.Sprintf("Definition %d (%s): %s", n+1, gjson.GetBytes(c.Definitions[n], "id").Str, e.Message)
	}
	return &annotated
}

// parseDefinition parses a complete app or pod definition. If the definition omits the instance count, an existing spec
// keeps its current count.
func (c *Builder) parseDefinition(tree core.Tree, definition []byte) (spec core.RunSpec, err error) {
	id, err := core.ParsePath(gjson.GetBytes(definition, "id").Str, core.Root)
	if err != nil || id == core.Root {
		return nil, core.NewValidationError("/id",
			"must be a path of lowercase letters, digits, hyphens and dots, such as /shop/web")
	}
	if !c.Request.Actor.Allowed(auth.Create|auth.Update, id) {
		return nil, auth.Denied(auth.Create|auth.Update, string(id))
	}
	if err := c.checkPrecondition(tree, id); err != nil {
		return nil, err
	}

	spec, err = c.decodeSpec(tree, id, definition)
	if err != nil {
		return spec, err
	}

	current, exists := tree.Spec(id)
	if !exists {
		return spec, nil
	}

	spec = c.omitDefaultPort(tree, current, spec, definition)
	if OmitsCount(definition) {
		spec = omitDefaultPortIndexes(current, spec, definition)
		return c.parseDefinition(tree, specdiff.Definition(spec.WithInstances(current.InstanceCount())))
	}
	return omitDefaultPortIndexes(current, c.keepStoredDefaults(tree, current, spec), definition), nil
}

// omitDefaultPortIndexes returns spec without the port indexes that decoding has added to health checks that are stored without one.
// They would appear as a change that the user has not made. An app with several ports keeps them, because it is invalid without them.
func omitDefaultPortIndexes(current, spec core.RunSpec, definition []byte) core.RunSpec {
	stored, wasApp := current.(*core.App)
	decoded, isApp := spec.(*core.App)
	if !wasApp || !isApp || len(decoded.ServicePorts()) != 1 {
		return spec
	}

	app := *decoded
	app.HealthChecks = slices.Clone(app.HealthChecks)
	for n, old := range stored.HealthChecks[:min(len(stored.HealthChecks), len(app.HealthChecks))] {
		hadNoPort := old.Protocol != "COMMAND" && old.Port == nil && old.PortIndex == nil
		if hadNoPort && !gjson.GetBytes(definition, fmt.Sprint("healthChecks.", n, ".portIndex")).Exists() {
			app.HealthChecks[n].PortIndex = nil
		}
	}
	return &app
}

func (c *Builder) decodeSpec(tree core.Tree, id core.PathID, definition []byte) (core.RunSpec, error) {
	if IsPod(definition) {
		return c.Request.Definitions.PutPod(id, definition, tree)
	}
	return c.Request.Definitions.PutApp(id, definition, false, tree)
}

// keepStoredDefaults returns the current spec with the count of spec if decoding is the only reason why they differ. Decoding a stored
// definition can add defaults, such as the port index of a health check, and saving it unchanged must restart nothing.
func (c *Builder) keepStoredDefaults(tree core.Tree, current, spec core.RunSpec) core.RunSpec {
	if hasOtherServicePorts(current, spec) || current.SameConfig(spec) {
		return spec
	}

	scaled := current.WithInstances(spec.InstanceCount())
	if decoded, err := c.decodeSpec(tree, current.SpecID(), specdiff.Definition(scaled)); err == nil && decoded.SameDefinition(spec) {
		return scaled
	}
	return spec
}

// hasOtherServicePorts reports whether two apps differ in the number of a service port, which no decoding changes. That is the case
// whenever a definition leaves its ports to the server.
func hasOtherServicePorts(current, spec core.RunSpec) bool {
	a, wasApp := current.(*core.App)
	b, isApp := spec.(*core.App)
	if !wasApp || !isApp {
		return false
	}

	old, requested := a.ServicePorts(), b.ServicePorts()
	return len(old) == len(requested) && !slices.Equal(old, requested)
}

// omitDefaultPort returns spec without the default port if adding that port would be the only reason to restart the current app,
// or if the app cannot change its ports. PUT /v2/apps adds no default port, so the same definition may have created the app.
func (c *Builder) omitDefaultPort(tree core.Tree, current, spec core.RunSpec, definition []byte) core.RunSpec {
	app, isApp := current.(*core.App)
	isPortlessHostApp := isApp && app.HostNetworking() && len(app.PortDefinitions) == 0
	listsPorts := gjson.GetBytes(definition, "portDefinitions").IsArray() || gjson.GetBytes(definition, "ports").IsArray()
	if !isPortlessHostApp || listsPorts {
		return spec
	}

	portless := editable.Definition(definition)
	portless.Set("portDefinitions", []any{})
	alternative, err := c.Request.Definitions.PutApp(app.ID, portless.JSON(), false, tree)
	if err != nil { // The definition needs the port, for example for a health check.
		return spec
	}

	if app.IsResident() || app.SameDefinition(alternative.WithInstances(app.InstanceCount())) {
		return alternative
	}
	return spec
}

func (c *Builder) deploy(tree core.Tree) (core.Change, error) {
	if len(c.Definitions) == 0 {
		return core.Change{}, core.NewValidationError("/definitions", "must contain at least one app or pod")
	}

	specs := make([]core.RunSpec, len(c.Definitions))
	seen := map[core.PathID]bool{}
	for n, definition := range c.Definitions {
		spec, err := c.parseDefinition(tree, definition)
		if err != nil {
			return core.Change{}, c.annotateDefinitionError(n, err)
		}
		if seen[spec.SpecID()] {
			err := core.NewValidationError("/id", "appears in more than one definition")
			return core.Change{}, c.annotateDefinitionError(n, err)
		}
		specs[n] = spec
		seen[spec.SpecID()] = true
	}

	ch := c.Request.Definitions.SpecChange(tree, specs...)
	ch.Separately = c.Separately
	err := c.addDeletions(tree, &ch, seen)
	return ch, err
}
