package definitions

import (
	"fmt"
	"strings"

	"stadion/core"
)

// CreateApp reads the body of POST /v2/apps, which must be a complete definition with an unused ID. The returned app
// has no version yet.
func (c *Config) CreateApp(body []byte, tree core.Tree) (*core.App, error) {
	d, err := decodeApp(body, idRequired)
	if err != nil {
		return nil, err
	}

	id := canonicalPath(d.legacy.ID, core.Root)
	a, err := c.buildApp(id, d, core.Root, c.rolesFor(id, tree, nil))
	if err != nil {
		return nil, err
	}
	if err := c.checkNormalizedApp(a); err != nil {
		return nil, err
	}

	if _, ok := core.Lookup[*core.App](tree, id); ok {
		return nil, core.Errorf(core.Conflict, "An app with id [%s] already exists.", id)
	}
	return a.App, c.checkSize(a.App, len(body))
}

// idRule selects how the id field in an app's body is validated.
type idRule int

const (
	idRequired idRule = iota
	idOptional        // the URL names the app; the field is optional but must be well-formed if present
	idIgnored         // the URL names the app, and the field is not read
)

// decodeApp reads a body that holds one app. It fails if the body violates the schema.
func decodeApp(body []byte, id idRule) (*draft, error) {
	dec, v, err := newDecoder(body)
	if err != nil {
		return nil, err
	}
	o, ok := dec.rootObject(v)
	if !ok {
		return nil, dec.err()
	}

	switch id {
	case idRequired:
		o.require("id", errString)
	case idIgnored:
		delete(o.values, "id")
	}

	return readDraft(o), dec.err()
}

// err returns the error for the schema violations that were found, or nil if there are none.
func (r *decoder) err() error {
	if len(r.schema) == 0 {
		return nil
	}
	return &core.Error{Kind: core.Invalid, Message: msgInvalidJSON, Details: r.schema, Hints: r.hints}
}

// buildApp turns a complete definition into a normalized app that satisfies requestRules. Relative dependencies are
// resolved against base. The caller must still call checkNormalizedApp or CheckChange to apply the remaining rules.
func (c *Config) buildApp(id core.PathID, d *draft, base core.PathID, r roleSet) (appUnderCheck, error) {
	if err := checkDraft(d, legacyRules, translationRules); err != nil {
		return appUnderCheck{}, err
	}

	hasPortDefs := len(d.app.PortDefinitions) > 0
	c.translateLegacy(d, base)

	a := d.newApp(id, r)
	err := c.normalize(a, hasPortDefs)
	if err != nil && !hasPortDefs && len(d.legacy.Ports) > 1 {
		// If an app lists several ports in the deprecated ports field, Marathon rejects a health check that names no
		// port. Stadion instead gives the check the default port index, and accepts the app if it is otherwise valid.
		indexed := d.newApp(id, r)
		if c.normalize(indexed, true) == nil && c.checkNormalizedApp(indexed) == nil {
			return indexed, nil
		}
	}

	return a, err
}

// newApp returns the default app overwritten with the fields of the draft. The draft's deprecated fields must already
// have been translated.
func (d *draft) newApp(id core.PathID, r roleSet) appUnderCheck {
	a := d.mergeInto(defaultApp, r)
	a.ID = id
	a.omitsUpgrade = !d.present.has("upgradeStrategy")
	a.omitsUnreachable = !d.present.has("unreachableStrategy")
	setDefaultStrategies(a)
	return a
}

// MsgPathPattern is the violation message for a path with an invalid segment.
const MsgPathPattern = `must fully match regular expression '^(([a-z0-9]|[a-z0-9][a-z0-9\-]*[a-z0-9])\.)*` +
	`([a-z0-9]|[a-z0-9][a-z0-9\-]*[a-z0-9])|(\.|\.\.)$'`

// canonicalPath makes a path absolute without validating its segments. As in Marathon, ".." has no effect at the root,
// so "../../db" relative to the root is "/db". Published example definitions rely on this behavior.
func canonicalPath(raw string, base core.PathID) core.PathID {
	if !strings.HasPrefix(raw, "/") {
		raw = string(base) + "/" + raw
	}

	var segments []string
	for s := range strings.SplitSeq(raw, "/") {
		switch s {
		case "", ".":
			continue
		case "..":
			segments = segments[:max(len(segments)-1, 0)]
		default:
			segments = append(segments, s)
		}
	}

	return core.PathID("/" + strings.Join(segments, "/"))
}

// maxGrowthFactor is the maximum ratio of a definition's stored size to the size of its request body. A definition
// grows because defaults are filled in; for example, the port mapping "{}" expands to a complete object. checkSize uses
// the ratio to skip bodies that are too short to exceed the limit.
const maxGrowthFactor = 40

// checkSize rejects a definition whose stored form is too large for one value in etcd.
func (c *Config) checkSize(spec core.RunSpec, bodyBytes int) error {
	if bodyBytes < c.maxBytes()/maxGrowthFactor {
		return nil
	}

	data, err := core.EncodeJSON(spec)
	if err != nil {
		return fmt.Errorf("measure %s: %w", spec.SpecID(), err)
	}
	if len(data) <= c.maxBytes() {
		return nil
	}

	return core.NewValidationError("/",
		fmt.Sprintf("the definition has %d bytes, more than the allowed %d", len(data), c.maxBytes()))
}
