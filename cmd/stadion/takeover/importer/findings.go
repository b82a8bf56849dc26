package importer

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/marathonapi/checks/schema"
)

// Finding is a way in which Stadion would behave differently from Marathon, or a check that was not possible.
type Finding struct {
	// Name has the form KIND:SUBJECT, such as plugin:vault. The operator accepts a finding by its name or its kind.
	Name    string
	Message string        // the difference and its remedy, without values that may be secret
	Specs   []core.PathID // the affected apps, pods and groups; may be empty
}

// Describe returns the finding as one line. Unless isVerbose is set, the line names only the first few specs.
func (f Finding) Describe(isVerbose bool) string {
	const maxSpecs = 5
	var specs []string
	for n, id := range f.Specs {
		if n == maxSpecs && !isVerbose {
			specs = append(specs, fmt.Sprintf("and %d more", len(f.Specs)-n))
			break
		}
		specs = append(specs, string(id))
	}

	line := f.Message
	if len(specs) > 0 {
		line = strings.Join(specs, ", ") + ": " + line
	}
	if f.Name != "" {
		line = "[" + f.Name + "] " + line
	}
	return line
}

// Findings is a list in which equal findings of several specs share an entry.
type Findings []Finding

// unsafeInName matches the characters that would need quoting in a list of names on a command line.
var unsafeInName = regexp.MustCompile(`[^\w:./-]`)

// Add records a finding. The name and the spec may be empty.
func (list *Findings) Add(name string, spec core.PathID, format string, args ...any) {
	added := Finding{Name: unsafeInName.ReplaceAllString(name, "_"), Message: fmt.Sprintf(format, args...)}
	n := slices.IndexFunc(*list, func(f Finding) bool { return f.Name == added.Name && f.Message == added.Message })
	if n < 0 {
		n = len(*list)
		*list = append(*list, added)
	}

	f := &(*list)[n]
	if spec != "" && !slices.Contains(f.Specs, spec) {
		f.Specs = append(f.Specs, spec)
	}
}

// Describe returns one line per finding.
func (list Findings) Describe(isVerbose bool) (lines []string) {
	for _, f := range list {
		lines = append(lines, f.Describe(isVerbose))
	}
	return lines
}

// pluginRemedies holds the advice for each package of Marathon's plugin interfaces.
var pluginRemedies = map[string]string{
	"auth":       "give Stadion the same users and rules with --http_credentials_file or --oidc_issuer, and --http_permissions_file",
	"task":       `put its changes to tasks into the definitions, and its secrets into a provider (see "A Vault plugin" in the manual)`,
	"scheduler":  "express its placement rules as constraints",
	"validation": "enforce its rules in your pipelines or with --http_permissions_file",
	"http":       "serve its endpoints from another program",
}

// readPlugins reports each of Marathon's plugins.
func (b *builder) readPlugins() error {
	if b.src.Plugins == nil {
		return nil
	}

	var list struct {
		Plugins []struct{ ID, Plugin, Implementation string }
	}
	err := decode("/v2/plugins", b.src.Plugins, &list)
	for _, p := range list.Plugins {
		kind, _, _ := strings.Cut(strings.TrimPrefix(p.Plugin, "mesosphere.marathon.plugin."), ".")
		remedy, isKnown := pluginRemedies[kind]
		if !isKnown {
			remedy = "check that nothing depends on it"
		}
		b.report.Extensions.Add("plugin:"+p.ID, "", "Stadion does not run the plugin %s (%s); %s", p.ID, p.Implementation, remedy)
	}
	return err
}

// reportUnknownFields reports the fields of an app or pod that no release of Marathon has.
func (b *builder) reportUnknownFields(kind schema.Kind, data []byte) {
	paths := b.conversions.unknownFields.get(data, func() []string {
		var definition map[string]any
		_ = json.Unmarshal(data, &definition) // The callers report malformed definitions.
		return schema.FindMistakes(kind, definition, nil).UnknownFields
	})
	for _, path := range paths {
		b.reportUnknownField(gjson.GetBytes(data, "id").Str, path)
	}
}

// reportUnknownGroupFields is like reportUnknownFields for a group and its nested groups, but not their apps and pods.
func (b *builder) reportUnknownGroupFields(group gjson.Result) {
	definition := map[string]any{}
	for name, value := range group.ForEach {
		switch name.Str {
		case "groups":
			for _, child := range value.Array() {
				b.reportUnknownGroupFields(child)
			}
		case "apps", "pods":
		default:
			definition[name.Str] = value.Value()
		}
	}

	for _, path := range schema.FindMistakes(schema.Group, definition, nil).UnknownFields {
		b.reportUnknownField(group.Get("id").Str, path)
	}
}

func (b *builder) reportUnknownField(id, path string) {
	b.report.Extensions.Add("field:"+path, core.PathID(id), "Stadion does not know the field %s and would drop it; "+
		"this Marathon may be patched, so check that nothing depends on the field", path)
}
