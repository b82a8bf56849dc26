package definitions

import (
	"stadion/core"
)

// The words of enumerations (http-api.md 4.8) that stand at no field of core.
var (
	dockerNetworks  = []string{"BRIDGE", "HOST", "NONE", "USER"}
	volumeModes     = []string{"RO", "RW"}
	persistentTypes = []string{"root", "path", "mount"}
	csiAccessTypes  = []string{csiMount, "block"}
	csiAccessModes  = []string{"SINGLE_NODE_WRITER", "SINGLE_NODE_READER_ONLY", "MULTI_NODE_READER_ONLY",
		"MULTI_NODE_SINGLE_WRITER", "MULTI_NODE_MULTI_WRITER"}
)

// csiMount is the access type that has a file system.
const csiMount = "mount"

// maxPort is the highest port.
const maxPort = 65535

// readContainer reads a container, and beside it the network and the ports that Marathon 1.4 had below docker.
func readContainer(o object, d *draft) {
	c, ok := o.child("container")
	if !ok {
		return
	}
	d.app.Container = new(readStruct[core.Container](c))
	if docker, ok := c.m["docker"].(map[string]any); ok {
		old := object{c.r, c.path.field("docker"), docker}
		d.legacy.DockerNetwork = old.enum("network", "", dockerNetworks)
		d.legacy.DockerMappings = objects(old, "portMappings", readStruct[core.PortMapping])
	}
}

// discoveryPort is a port of ipAddress.discovery (http-api.md 4.9).
type discoveryPort struct {
	Number   int               `json:"number"`
	Name     string            `json:"name" need:"text"`
	Protocol string            `json:"protocol" default:"tcp" enum:"tcp|udp|udp,tcp"`
	Labels   map[string]string `json:"labels"`
}

// readDiscoveryPort reads a port as the mapping that it becomes.
func readDiscoveryPort(o object) core.PortMapping {
	d := readStruct[discoveryPort](o)
	p := core.PortMapping{ContainerPort: d.Number, Labels: d.Labels, Name: &d.Name, Protocol: d.Protocol}
	switch n := p.ContainerPort; {
	case n < 0:
		o.fail("number", errMin)
		p.ContainerPort = 0
	case n > maxPort:
		o.fail("number", errMax)
		p.ContainerPort = 0
	}
	return p
}

func nonEmpty[T any](l []T) []T {
	if len(l) == 0 {
		return nil
	}
	return l
}

// readVolumes reads the volumes of an app, which are always shown.
func readVolumes(o object, name string) []core.AppVolume {
	if list := objects(o, name, readVolume); list != nil {
		return list
	}
	return []core.AppVolume{}
}

// readVolume takes the first kind that the object names. Where that kind is incomplete Marathon goes on to the next
// and ends by missing hostPath; both the precise violation and that one are reported (http-api.md 1.13).
func readVolume(o object) core.AppVolume {
	v := core.AppVolume{ContainerPath: o.requiredText("containerPath")}
	before := len(o.r.schema)
	switch {
	case o.has("persistent"):
		if p, ok := o.child("persistent"); ok {
			v.Persistent = readPersistent(p)
		}
	case o.has("external"):
		if e, ok := o.child("external"); ok {
			v.External = readExternal(e)
		}
	case o.has("secret"):
		v.Secret = new(o.text("secret", ""))
	default:
		v.HostPath = new(o.requiredText("hostPath"))
	}
	if v.Secret == nil && o.require("mode") {
		v.Mode = o.enum("mode", "RW", volumeModes)
	}
	if v.HostPath == nil && len(o.r.schema) > before && !o.has("hostPath") {
		o.missing("hostPath")
	}
	return v
}

func (o object) has(name string) bool {
	_, ok := o.get(name)
	return ok
}

func readPersistent(o object) *core.PersistentVolume {
	p := &core.PersistentVolume{ProfileName: o.optText("profileName")}
	def := "root"
	if p.ProfileName != nil {
		def = "mount"
	}
	p.Type = o.enum("type", def, persistentTypes)
	if o.require("size") {
		p.Size = o.long("size", 0)
	}
	if o.has("maxSize") {
		p.MaxSize = new(o.long("maxSize", 0))
	}
	p.Constraints = []core.Constraint{}
	for i, c := range readConstraints(o, "constraints") {
		if con, text := volumeConstraint(c, &o.r.patterns); text != "" {
			o.r.ruleViolations.Add(o.path.field("constraints").at(i).String(), text)
		} else {
			p.Constraints = append(p.Constraints, con)
		}
	}
	// A profile makes the type mount, but Marathon's rules look at what was written.
	if !o.has("type") && p.ProfileName != nil {
		written := *p
		written.Type = "root"
		checkDisk(&written, o.path.String(), &o.r.ruleViolations)
	}
	return p
}

func readExternal(o object) *core.ExternalVolume {
	e := &core.ExternalVolume{Name: o.text("name", ""), Provider: o.text("provider", "")}
	if e.Provider == core.ProviderCSI {
		if opt, ok := o.child("options"); ok {
			e.Options.CSI = readCSI(opt)
		} else if !o.has("options") {
			o.missing("options")
		}
		return e
	}
	if o.has("size") {
		e.Size = new(int(o.long("size", 0)))
	}
	e.Shared = new(o.boolean("shared", false))
	e.Options.DVDI = omitEmpty(o.textMap("options"))
	return e
}

func readCSI(o object) *core.CSIOptions {
	c := &core.CSIOptions{PluginName: o.requiredText("pluginName"),
		NodeStageSecret:   omitEmpty(o.textMap("nodeStageSecret")),
		NodePublishSecret: omitEmpty(o.textMap("nodePublishSecret")),
		VolumeContext:     omitEmpty(o.textMap("volumeContext"))}
	cp, ok := o.child("capability")
	if !ok {
		if !o.has("capability") {
			o.missing("capability")
		}
		return c
	}
	if cp.require("accessType") {
		c.Capability.AccessType = cp.enum("accessType", "", csiAccessTypes)
	}
	if cp.require("accessMode") {
		c.Capability.AccessMode = cp.enum("accessMode", "", csiAccessModes)
	}
	fsType, flags := cp.optText("fsType"), nonEmpty(cp.texts("mountFlags"))
	if c.Capability.AccessType == csiMount {
		c.Capability.FSType, c.Capability.MountFlags = fsType, flags
	}
	return c
}

func orEmpty(m map[string]string) map[string]string {
	if m == nil {
		return map[string]string{}
	}
	return m
}
