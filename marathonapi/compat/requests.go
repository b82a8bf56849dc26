package compat

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"stadion/core"
	"stadion/marathonapi/definitions"
)

// TranslateBody translates a request body to the form of 1.11. A body that is not valid JSON is returned as it is, so
// that the handler reports the error.
//
// The client's version determines the defaults and the known fields. The cluster's version matters as well, because the
// stored definitions were created with that version's defaults. Resending an unchanged definition must not cause a
// restart, even if the client's version has different defaults.
func (t *Translator) TranslateBody(body []byte) ([]byte, error) {
	read := requestReaders[t.Route]
	var valid json.RawMessage
	if read == nil || definitions.Parse(body, &valid) != nil {
		return body, nil
	}

	value := decode(string(valid))
	if err := read(t, value); err != nil {
		return nil, err
	}
	return core.EncodeJSON(value)
}

// OldestVersion returns the older of the client's and the cluster's version. It determines which definitions are valid
// and what deprecated fields mean.
func (t *Translator) OldestVersion() core.CompatVersion {
	if cluster := t.View.CompatVersion(); cluster.Before(t.Version) {
		return cluster
	}
	return t.Version
}

// isPartial reports whether the request is merged into existing apps instead of replacing them.
func (t *Translator) isPartial() bool {
	flag := strings.TrimSpace(t.Query.Get("partialUpdate"))
	return strings.HasPrefix(t.Route, "PATCH ") || flag == "" || strings.EqualFold(flag, "true")
}

func (t *Translator) readNewApp(body any) error {
	app := asDocument(body)
	return t.readApp(app, app.id(core.Root), false)
}

func (t *Translator) readAppUpdate(body any) error {
	return t.readApp(asDocument(body), t.ID, t.isPartial())
}

func (t *Translator) readAppList(body any) error {
	for _, app := range asDocuments(body) {
		if err := t.readApp(app, app.id(core.Root), t.isPartial()); err != nil {
			return err
		}
	}
	return nil
}

func (t *Translator) readGroupBody(body any) error { return t.readGroup(asDocument(body), t.ID) }

func (t *Translator) readGroup(group document, parent core.PathID) error {
	id := parent
	if group.str("id") != "" {
		id = group.id(parent)
	}
	if id == "" {
		return nil // The handler rejects the ID.
	}

	if t.Version.Before(core.Compat1_9) {
		delete(group, "enforceRole")
	}

	for _, app := range group.children("apps") {
		if err := t.readApp(app, app.id(id), false); err != nil {
			return err
		}
	}
	for _, child := range group.children("groups") {
		if err := t.readGroup(child, id); err != nil {
			return err
		}
	}
	return nil
}

// readChange translates the definitions that "stadion deploy" and the web UI send.
func (t *Translator) readChange(body any) error {
	for _, definition := range asDocument(body).children("definitions") {
		if definition.has("containers") {
			t.readPod(definition)
		} else if err := t.readApp(definition, definition.id(core.Root), false); err != nil {
			return err
		}
	}
	return nil
}

// readRelease translates the apps, the pods and the group in the body of POST /v2/releases.
func (t *Translator) readRelease(body any) error {
	if request := asDocument(body); request.has("group") {
		if err := t.readGroup(asDocument(request["group"]), core.Root); err != nil {
			return err
		}
	}
	return t.readChange(body)
}

// storedDefinition returns the current definition of an app or pod, both as a RunSpec and as a JSON document. Both
// results are nil if the app or pod does not exist.
func storedDefinition[T core.RunSpec](t *Translator, id core.PathID) (core.RunSpec, document) {
	spec, ok := core.Lookup[T](t.View, id)
	if !ok {
		return nil, nil
	}
	return spec, asDocument(decode(encode(spec)))
}

// readApp translates the definition of the app with the given ID. The partial flag is ignored if the app does not
// exist.
func (t *Translator) readApp(app document, id core.PathID, partial bool) error {
	spec, current := storedDefinition[*core.App](t, id)
	partial = partial && spec != nil

	// A partial update that has a version field is a rollback. A rollback allows no other fields, so add no defaults.
	isRollback := partial && app.has("version")
	if app == nil || isRollback {
		return nil
	}

	if t.OldestVersion() == core.Compat1_4 {
		if err := readApp14(app, current, partial); err != nil {
			return err
		}
	}
	if t.OldestVersion().Before(core.Compat1_6) {
		readURIs15(app, current)
	}

	t.restoreFields(app, current, appFields, partial)
	t.dropUnusableRoles19(app, app, id, []any{"*"})
	if !partial {
		app.setDefault("maxLaunchDelaySeconds", t.maxLaunchDelay(spec))
		t.keepUnreachableStrategy(app, spec)
	}
	return nil
}

func (t *Translator) readPodBody(body any) error {
	if pod := asDocument(body); pod != nil {
		t.readPod(pod)
	}
	return nil
}

func (t *Translator) readPod(pod document) {
	spec, current := storedDefinition[*core.Pod](t, pod.id(core.Root))
	if t.OldestVersion() == core.Compat1_4 {
		readPod14(pod)
	}
	t.restoreFields(pod, current, podFields, false)

	scheduling := pod.ensureChild("scheduling")
	t.dropUnusableRoles19(scheduling.child("placement"), pod, pod.id(core.Root), []any{})
	scheduling.ensureChild("backoff").setDefault("maxLaunchDelay", t.maxLaunchDelay(spec))
	t.keepUnreachableStrategy(scheduling, spec)
}

// restoreFields prevents a request from changing the fields that the client's release did not have.
func (t *Translator) restoreFields(definition, current document, fields []field, partial bool) {
	for _, f := range fields {
		if t.Version.AtLeast(f.since) {
			continue
		}
		if partial && len(f.path) == 1 {
			delete(definition, f.path[0])
		} else {
			definition.restore(f.path, current)
		}
	}
}

// dropUnusableRoles19 removes from acceptedResourceRoles every role other than "*" and the definition's own role, as
// Marathon 1.9 does. Older releases keep such roles, and newer releases reject them. The placement argument is the
// object within the definition that holds the list. If no role remains, the list becomes the fallback.
func (t *Translator) dropUnusableRoles19(placement, definition document, id core.PathID, fallback []any) {
	if t.OldestVersion() != core.Compat1_9 || id == "" || placement.list("acceptedResourceRoles") == nil {
		return
	}

	role := t.DefaultRole
	if spec, exists := t.View.Spec(id); exists {
		role = spec.SpecRole()
	} else if top, _ := t.View.Group(id.TopLevel()); top.EnforceRole != nil && *top.EnforceRole {
		role = top.ID.Name()
	}
	role = cmp.Or(definition.str("role"), role)

	usable := slices.DeleteFunc(slices.Clone(placement.list("acceptedResourceRoles")), func(accepted any) bool {
		return accepted != "*" && accepted != role
	})
	if len(usable) == 0 {
		usable = fallback
	}
	placement["acceptedResourceRoles"] = usable
}

// maxLaunchDelay returns the default for a definition that omits its maximum launch delay. The current argument is the
// stored definition, or nil. If the stored definition has the default of the cluster's version, that value is kept.
// Otherwise, the default of the client's version applies.
func (t *Translator) maxLaunchDelay(current core.RunSpec) int {
	clusterDefault := DefaultMaxLaunchDelay(t.View.CompatVersion())
	if current != nil && current.BackoffPolicy().MaxLaunchDelaySec == float64(clusterDefault) {
		return clusterDefault
	}
	return DefaultMaxLaunchDelay(t.Version)
}

// earlyUnreachableDefaults are the default strategies of early patch releases of 1.4 and 1.5.
var earlyUnreachableDefaults = []core.UnreachableStrategy{
	{InactiveAfterSeconds: 300, ExpungeAfterSeconds: 600},
	{InactiveAfterSeconds: 900, ExpungeAfterSeconds: 604800},
}

// keepUnreachableStrategy keeps the stored strategy if the request omits the field and the stored value is one of
// earlyUnreachableDefaults. The compatibility version does not identify the patch release, so the stored value may be
// the default that the client expects. Replacing it would change a definition that the client has not changed.
func (t *Translator) keepUnreachableStrategy(parent document, current core.RunSpec) {
	if current != nil && t.OldestVersion().Before(core.Compat1_6) &&
		slices.Contains(earlyUnreachableDefaults, current.UnreachablePolicy()) {
		parent.setDefault("unreachableStrategy", current.UnreachablePolicy())
	}
}

// readApp14 rewrites the parts of an app that 1.4 accepted or returned, but that 1.11 rejects or interprets
// differently.
func readApp14(app, current document, partial bool) error {
	if len(app.list("storeUrls")) > 0 {
		return core.NewValidationError("/storeUrls", "Stadion has no artifact store; list these URLs in fetch instead")
	}

	readNetworks14(app, current, partial)
	if uris, isList := app["uris"].([]any); isList {
		sameURI := func(uri any, artifact document) bool { return uri == any(artifact.str("uri")) }
		// A 1.4 response lists each artifact in both uris and fetch, and clients may send both back.
		if slices.EqualFunc(uris, app.children("fetch"), sameURI) {
			app.setDefault("fetch", []any{})
			delete(app, "uris")
		}
	}

	strategy := app.child("upgradeStrategy")
	strategy.setDefault("minimumHealthCapacity", 1)
	strategy.setDefault("maximumOverCapacity", 1)

	for _, check := range app.children("healthChecks") {
		if check["protocol"] == "COMMAND" {
			delete(check, "path")
			delete(check, "port")
			continue
		}
		delete(check, "command")
		if !check.has("port") && (partial || hasPorts14(app)) {
			check.setDefault("portIndex", 0)
		}
	}
	return nil
}

// hasPorts14 reports whether a complete definition gives an app at least one port.
func hasPorts14(app document) bool {
	switch {
	case len(app.child("container").child("docker").list("portMappings")) > 0:
		return true
	case app.has("ipAddress"), app.has("networks"):
		return false
	case app.has("portDefinitions"):
		return len(app.list("portDefinitions")) > 0
	}
	return !app.has("ports") || len(app.list("ports")) > 0
}

// archiveSuffixes15 lists the file extensions of the archives that Marathon 1.4 and 1.5 extract. Later releases extract
// more formats.
var archiveSuffixes15 = []string{".tgz", ".tar.gz", ".tbz2", ".tar.bz2", ".txz", ".tar.xz", ".zip"}

// readURIs15 converts "uris" to "fetch". An artifact that the app already has keeps its stored "extract" flag. The flag
// cannot be derived from the URI alone, because in 1.4 it depends on whether the app was last written with POST or PUT.
func readURIs15(app, current document) {
	uris := app.list("uris")
	if len(uris) == 0 || len(app.list("fetch")) > 0 {
		return
	}

	wasExtracted := map[string]any{}
	for _, artifact := range current.children("fetch") {
		wasExtracted[artifact.str("uri")] = artifact["extract"]
	}

	fetch := make([]any, len(uris))
	for n, value := range uris {
		uri, isString := value.(string)
		if !isString {
			return
		}
		artifact := document{"uri": uri, "extract": wasExtracted[uri]}
		artifact.setDefault("extract", slices.ContainsFunc(archiveSuffixes15, func(suffix string) bool {
			return strings.HasSuffix(uri, suffix)
		}))
		fetch[n] = map[string]any(artifact)
	}

	app["fetch"] = fetch
	delete(app, "uris")
}

// readPod14 removes the empty lists that 1.4 returns and 1.11 rejects.
func readPod14(pod document) {
	for _, container := range pod.children("containers") {
		for _, endpoint := range container.children("endpoints") {
			endpoint.removeEmptyList("protocol")
		}
	}
	pod.child("scheduling").child("placement").removeEmptyList("acceptedResourceRoles")
}
