package definitions

import (
	"stadion/core"
)

// These are the allowed values of the enumerations that have no enum tag in package core.
var (
	dockerNetworks  = []string{"BRIDGE", "HOST", "NONE", "USER"}
	volumeModes     = []string{"RO", "RW"}
	persistentTypes = []string{"root", "path", "mount"}
	csiAccessTypes  = []string{csiMount, "block"}
	csiAccessModes  = []string{"SINGLE_NODE_WRITER", "SINGLE_NODE_READER_ONLY", "MULTI_NODE_READER_ONLY",
		"MULTI_NODE_SINGLE_WRITER", "MULTI_NODE_MULTI_WRITER"}
)

// csiMount is the CSI access type for volumes with a file system.
const csiMount = "mount"

// maxPort is the highest valid port number.
const maxPort = 65535

// readContainer reads a container. It also reads the deprecated fields container.docker.network and
// container.docker.portMappings of Marathon 1.4.
func readContainer(o object, d *draft) {
	c, ok := o.child("container")
	if !ok {
		return
	}
	d.app.Container = new(readStruct[core.Container](c))

	if docker, ok := c.values["docker"].(map[string]any); ok {
		old := object{dec: c.dec, path: c.path.field("docker"), values: docker}
		d.legacy.DockerNetwork = old.enum("network", "", dockerNetworks)
		d.legacy.DockerMappings = readObjects(old, "portMappings", readStruct[core.PortMapping])
	}
}

// discoveryPort is an element of the deprecated field ipAddress.discovery.ports.
type discoveryPort struct {
	Number   int               `json:"number"`
	Name     string            `json:"name" need:"value"`
	Protocol string            `json:"protocol" default:"tcp" enum:"tcp|udp|udp,tcp"`
	Labels   map[string]string `json:"labels"`
}

// readDiscoveryPort reads a discovery port and converts it to a port mapping.
func readDiscoveryPort(o object) core.PortMapping {
	d := readStruct[discoveryPort](o)
	p := core.PortMapping{ContainerPort: d.Number, Labels: d.Labels, Name: &d.Name, Protocol: d.Protocol}

	switch n := p.ContainerPort; {
	case n < 0:
		o.addError("number", errMin)
		p.ContainerPort = 0
	case n > maxPort:
		o.addError("number", errMax)
		p.ContainerPort = 0
	}
	return p
}

func nilIfEmpty[T any](l []T) []T {
	if len(l) == 0 {
		return nil
	}
	return l
}

// readVolumes reads the volumes of an app. The result is never nil, because responses always include the list.
func readVolumes(o object, name string) []core.AppVolume {
	if list := readObjects(o, name, readVolume); list != nil {
		return list
	}
	return []core.AppVolume{}
}

// readVolume tries each kind of volume in Marathon's order and returns the first kind that matches the object. The last
// kind is the host volume. If no kind matches, Marathon reports only the violations for a host volume, which may hide
// the real problem. readVolume therefore records the violations for the kind that the user intended in decoder.hints.
func readVolume(o object) core.AppVolume {
	var cause violations
	for _, kind := range []string{"persistent", "external", "secret", "content"} {
		if !o.has(kind) {
			continue
		}

		var v core.AppVolume
		found := o.tryRead(func(o object) {
			v = readVolumeKind(o, kind)
			checkTagLimits(o, &v)
		})
		if len(found) == 0 {
			return v
		}

		cause.Merge(found)
	}

	before := len(o.dec.schema)
	v := readVolumeKind(o, "hostPath")
	for _, d := range cause {
		// Marathon silently turns an invalid volume that also has a hostPath into a host volume. Reject it instead.
		if len(o.dec.schema) == before || d.Errors[0] == errObject {
			o.dec.schema.Merge(cause)
			return v
		}
	}

	o.dec.hints.Merge(cause)
	return v
}

func readVolumeKind(o object, kind string) core.AppVolume {
	v := core.AppVolume{ContainerPath: o.requiredString("containerPath")}
	switch kind {
	case "persistent":
		if p, ok := o.child(kind); ok {
			v.Persistent = readPersistent(p)
			checkDeclaredDiskType(p, v.Persistent)
		}
	case "external":
		if e, ok := o.child(kind); ok {
			v.External = readExternal(e)
		}
	case "secret":
		v.Secret = new(o.str(kind, ""))
		return v
	case "content":
		v.Content = new(o.str(kind, ""))
		return v
	default:
		v.HostPath = new(o.requiredString(kind))
	}

	if o.require("mode", errEnum) {
		v.Mode = o.enum("mode", "RW", volumeModes)
	}
	return v
}

func (o object) has(name string) bool {
	_, ok := o.get(name)
	return ok
}

func readPersistent(o object) *core.PersistentVolume {
	p := &core.PersistentVolume{ProfileName: o.optString("profileName")}

	def := "root"
	if p.ProfileName != nil {
		def = "mount"
	}
	p.Type = o.enum("type", def, persistentTypes)

	if o.require("size", errNumber) {
		p.Size = o.long("size", 0)
	}
	if o.has("maxSize") {
		p.MaxSize = new(o.long("maxSize", 0))
	}

	p.Constraints = []core.Constraint{}
	for _, parts := range readConstraints(o, "constraints") {
		p.Constraints = append(p.Constraints, readVolumeConstraint(o, parts))
	}
	p.Constraints = unique(p.Constraints)
	return p
}

// checkDeclaredDiskType applies the rules for root disks to a volume that has a profile but no type. The profile makes
// the volume a mount disk, but Marathon validates it with the default type, which is root.
func checkDeclaredDiskType(o object, p *core.PersistentVolume) {
	if !o.has("type") && p.ProfileName != nil {
		written := *p
		written.Type = "root"
		checkDisk(&written, o.path.String(), &o.dec.ruleViolations)
	}
}

// readExternal reads an external volume. As in Marathon, the structure of the options determines whether the volume is
// read as a DVDI or a CSI volume. The provider field does not determine the kind.
func readExternal(o object) (e *core.ExternalVolume) {
	asDVDI := o.tryRead(func(o object) { e = readDVDI(o) })
	if len(asDVDI) == 0 {
		return e
	}

	if o.values["provider"] != core.ProviderCSI && !hasCSIShape(o) {
		o.dec.schema.Merge(asDVDI)
		return e
	}

	e = &core.ExternalVolume{Name: o.requiredString("name"), Provider: o.requiredString("provider")}
	if o.require("options", errObject) {
		if options, ok := o.child("options"); ok {
			e.Options.CSI = readCSI(options)
		}
	}

	checkProvider(o, e.Provider)
	return e
}

func hasCSIShape(o object) bool {
	options, _ := o.values["options"].(map[string]any)
	return options["capability"] != nil
}

// readDVDI reads a DVDI volume. It also checks the name and the provider, because their rules distinguish an absent
// field from an empty string, which is not possible after decoding.
func readDVDI(o object) *core.ExternalVolume {
	e := &core.ExternalVolume{
		Name:     o.str("name", ""),
		Provider: o.str("provider", ""),
		Shared:   new(o.boolean("shared", false)),
	}
	if o.has("size") {
		e.Size = new(int(o.long("size", 0)))
	}
	e.Options.DVDI = nilIfEmptyMap(o.stringMap("options"))

	v := &o.dec.ruleViolations
	name := o.path.field("name").String()
	provider := o.path.field("provider").String()

	lacksDVDIName := e.Name == "" && e.Provider == core.ProviderDVDI
	if !o.has("name") || lacksDVDIName {
		v.Add(name, msgMustNotBeEmpty)
	}
	if !o.has("name") && e.Provider == core.ProviderDVDI {
		v.Add(name, msgNotDefined)
	}

	if !o.has("provider") {
		v.Add(provider, msgNotDefined)
		return e
	}
	checkPattern(e.Provider, labelPattern, provider, v)
	checkProvider(o, e.Provider)
	return e
}

func checkProvider(o object, provider string) {
	if provider != core.ProviderDVDI && provider != core.ProviderCSI {
		o.dec.ruleViolations.Add(o.path.field("provider").String(), "is unknown provider")
	}
}

func readCSI(o object) *core.CSIOptions {
	c := &core.CSIOptions{
		PluginName:        o.requiredString("pluginName"),
		NodeStageSecret:   nilIfEmptyMap(o.stringMap("nodeStageSecret")),
		NodePublishSecret: nilIfEmptyMap(o.stringMap("nodePublishSecret")),
		VolumeContext:     nilIfEmptyMap(o.stringMap("volumeContext")),
	}

	if !o.require("capability", errObject) {
		return c
	}
	capability, ok := o.child("capability")
	if !ok {
		return c
	}

	c.Capability.AccessType = capability.requiredString("accessType")
	c.Capability.AccessMode = capability.requiredString("accessMode")
	fsType := capability.optString("fsType")
	flags := nilIfEmpty(capability.stringList("mountFlags"))
	if c.Capability.AccessType == csiMount {
		c.Capability.FSType, c.Capability.MountFlags = fsType, flags
	}
	return c
}

func emptyIfNil(m map[string]string) map[string]string {
	if m == nil {
		return map[string]string{}
	}
	return m
}
