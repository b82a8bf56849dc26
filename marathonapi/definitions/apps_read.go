package definitions

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"stadion/core"
)

// fieldSet is a bit set of the app fields that are present in a body, indexed by their position in core.App.
type fieldSet uint64

func (s fieldSet) has(name string) bool { return s&fieldBit(name) != 0 }
func (s *fieldSet) set(name string)     { *s |= fieldBit(name) }

func fieldBit(name string) fieldSet {
	i, known := appFieldIndex[name]
	if !known {
		panic("definitions: an app has no field " + name)
	}
	return 1 << i
}

// appField describes how one field of an app is read from a body into a draft.
type appField struct {
	name  string
	index int // position in core.App
	read  func(object, *draft)
}

// appFields lists all fields that a body may set on an app. The ID and the deprecated fields are read separately.
var (
	appFields     []appField
	appFieldIndex = map[string]int{}
	defaultApp    core.App // app with the default value in every field
)

// draftReaders holds the readers for the fields that a draft represents differently from core.App.
var draftReaders = map[string]func(object, *draft){
	"constraints":  readAppConstraints,
	"container":    readContainer,
	"dependencies": func(o object, d *draft) { d.legacy.Dependencies = unique(o.stringList("dependencies")) },
	"residency":    readResidency,
	"role":         readRole,
}

func initAppFields() {
	t := reflect.TypeFor[core.App]()
	defaults := reflect.ValueOf(&defaultApp).Elem()
	registerStruct(reflect.TypeFor[core.Container]())

	for i := range t.NumField() {
		f := t.Field(i)
		name := jsonName(f)
		if serverAssignedTypes[f.Type] {
			continue
		}

		read := draftReaders[name]
		if read == nil {
			defaults.Field(i).Set(defaultValue(f))
			value := newFieldReader(f, name, false) // keep empty lists, because rules check them
			read = func(o object, d *draft) { value(o, reflect.ValueOf(&d.app).Elem().Field(i)) }
		}

		appFieldIndex[name] = i
		appFields = append(appFields, appField{name, i, read})
	}

	// This default cannot be declared in struct tags, because default tags would make each of the two fields optional.
	// A body that has an upgradeStrategy must specify both fields.
	defaultApp.UpgradeStrategy = core.UpgradeStrategy{MaximumOverCapacity: 1, MinimumHealthCapacity: 1}
}

// mergeInto returns a copy of the app a, overwritten with the fields that are present in the draft.
func (d *draft) mergeInto(a core.App, r roleSet) appUnderCheck {
	to, from := reflect.ValueOf(&a).Elem(), reflect.ValueOf(&d.app).Elem()
	for _, f := range appFields {
		if d.present&(1<<f.index) != 0 {
			to.Field(f.index).Set(from.Field(f.index))
		}
	}

	return appUnderCheck{App: &a, roles: r, decodeViolations: d.ruleViolations, hasResidency: d.present.has("residency")}
}

// draft holds the values that a request body specifies for one app, before they are merged into an app. It records
// which fields are present, and keeps the deprecated fields separately.
type draft struct {
	present        fieldSet
	app            core.App // fields that the body omits hold their defaults
	legacy         legacyFields
	hasID          bool
	version        *core.Timestamp
	hasVersionInfo bool
	path           *path // location of the app in the body
	ruleViolations violations
}

// legacyFields holds the deprecated fields of Marathon 1.4 and older, and the IDs that have not been resolved yet.
type legacyFields struct {
	ID           string   `json:"id"`
	Dependencies []string `json:"-"`
	// URIs has no validate tag, because Marathon does not limit the length of its items.
	URIs      []string   `json:"-"`
	Ports     []int      `json:"ports" validate:"dive,min=0,max=65535"` // nil if absent
	IPAddress *ipAddress `json:"ipAddress"`
	// DockerNetwork is HOST, BRIDGE, USER or NONE, or empty if absent.
	DockerNetwork  string             `json:"-"`
	DockerMappings []core.PortMapping `json:"container.docker.portMappings" validate:"dive"` // nil if absent
}

// ipAddress is the deprecated predecessor of the networks field.
type ipAddress struct {
	NetworkName *string           `json:"networkName" validate:"omitnil,min=1"`
	Labels      map[string]string `json:"-"`
	// Discovery holds the discovery ports, converted to port mappings.
	Discovery    []core.PortMapping `json:"discovery.ports" validate:"dive"`
	HasDiscovery bool               `json:"-"` // whether the discovery field is present
}

// readDraft reads one app of a body. Schema violations are recorded in o's decoder.
func readDraft(o object) *draft {
	d := &draft{app: defaultApp, path: o.path}
	o.dec.ruleViolations = nil
	o.dec.patterns = core.PatternBudget{}

	for _, f := range appFields {
		if o.has(f.name) {
			d.present |= 1 << f.index
			f.read(o, d)
		}
	}

	if id := readID(o); id != nil {
		d.hasID = true
		d.legacy.ID = *id
	}
	readLegacy(o, &d.legacy)
	d.version = o.timestamp("version")
	d.hasVersionInfo = readVersionInfo(o)

	checkTagLimits(o, &d.app)
	checkTagLimits(o, &d.legacy)

	for _, violation := range o.dec.ruleViolations {
		// Rule violations are reported relative to the app, even if it is nested in a group body.
		at := strings.TrimPrefix(violation.Path, o.path.String())
		d.ruleViolations.Add(cmp.Or(at, "/"), violation.Errors...)
	}

	return d
}

func readLegacy(o object, legacy *legacyFields) {
	legacy.URIs = o.stringList("uris")
	legacy.Ports = o.integers("ports")

	ip, ok := o.child("ipAddress")
	if !ok {
		return
	}
	legacy.IPAddress = &ipAddress{NetworkName: ip.optString("networkName"), Labels: ip.stringMap("labels")}
	ip.stringList("groups") // the field's type is checked, but its value is ignored

	if discovery, ok := ip.child("discovery"); ok {
		legacy.IPAddress.HasDiscovery = true
		legacy.IPAddress.Discovery = readObjects(discovery, "ports", readDiscoveryPort)
	}
}

func readRole(o object, d *draft) {
	d.app.Role = o.str("role", "")
	if o.values["role"] == "" {
		o.addError("role", errMinLength)
	}
}

// readID returns the id field of an app, pod or group without resolving it. It returns nil if the field is absent.
func readID(o object) *string {
	id := o.optString("id")
	if id != nil {
		if keys := stringFormats["pathid"].check(*id); len(keys) > 0 {
			o.dec.schema.Add(o.path.field("id").String(), keys...)
		}
	}
	return id
}

// readVersionInfo validates the versionInfo field of an app and reports whether the field is present. The values in the
// field are ignored.
func readVersionInfo(o object) bool {
	info, ok := o.child("versionInfo")
	if !ok {
		return false
	}

	info.shortErrors = true
	for _, name := range []string{"lastScalingAt", "lastConfigChangeAt"} {
		if info.require(name, errDate) {
			info.timestamp(name)
		}
	}
	return true
}

// uniqueByJSON is like unique, for values with pointers or maps. It compares them by their JSON form.
func uniqueByJSON[T any](in []T) []T {
	if len(in) < 2 {
		return in
	}

	seen := make(map[string]bool, len(in))
	return slices.DeleteFunc(slices.Clone(in), func(v T) bool {
		key, _ := core.EncodeJSON(v) // cannot fail, because a definition holds only strings and finite numbers
		duplicate := seen[string(key)]
		seen[string(key)] = true
		return duplicate
	})
}

// unique returns a copy of a list without duplicates. It keeps the first occurrence of each value.
func unique[T comparable](in []T) []T {
	out := in[:0:0]
	seen := make(map[T]bool, len(in))
	for _, v := range in {
		if !seen[v] {
			seen[v] = true
			out = append(out, v)
		}
	}
	return out
}
