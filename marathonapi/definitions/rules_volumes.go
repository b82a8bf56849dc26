package definitions

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/lazyregexp"
)

const optionDriver = "dvdi/driver"

// The patterns for the names and options of DVDI volumes. Error messages quote them.
var (
	labelPattern     = lazyregexp.New(`^[a-z0-9](?:[-a-z0-9]*[a-z0-9])?$`)
	optionKeyPattern = lazyregexp.New(
		`^[a-z0-9](?:[-a-z0-9]*[a-z0-9])?/[A-Za-z0-9](?:[-A-Za-z0-9\._:]*[A-Za-z0-9])?$`)
)

func checkPattern(value string, pattern *lazyregexp.Regexp, at string, v *violations) {
	if !pattern.MatchString(value) {
		v.Add(at, "must match regular expression '"+pattern.Compiled().String()+"'")
	}
}

func volumesOf(a *core.App) []core.AppVolume {
	if a.Container == nil {
		return nil
	}
	return a.Container.Volumes
}

func volumePath(i int) string { return fmt.Sprintf("/container/volumes(%d)", i) }

func isDVDI(v core.AppVolume) bool {
	return v.External != nil && v.External.Provider == core.ProviderDVDI
}

func hasDVDIVolume(a *core.App) bool { return slices.ContainsFunc(volumesOf(a), isDVDI) }

// ruleVolumes checks each volume of an app individually.
func ruleVolumes(c *Config, a appUnderCheck, v *violations) {
	var names []string
	hasSecret := false
	for i, vol := range volumesOf(a.App) {
		switch at := volumePath(i); {
		case vol.Persistent != nil:
			checkPersistent(vol, at, v)
		case vol.External != nil:
			c.checkExternal(a.App, vol, at, v)
			if vol.External.Name != "" {
				names = append(names, vol.External.Name)
			}
		case vol.Secret != nil:
			hasSecret = true
			if _, ok := a.Secrets[*vol.Secret]; !ok {
				v.Add(at, msgSecretVolume)
			}
		}
	}

	if hasDuplicates(names) {
		v.Add("/container/volumes", "Volume names must be unique")
	}
	if hasSecret && !c.Features[FeatureSecrets] {
		v.Add("/container/secretVolumes(container)", msgMustBeEmpty, featureMessage(FeatureSecrets))
	}
}

func checkNotDotPath(p, at string, v *violations) {
	if p == "." || p == ".." {
		v.Add(at+"/containerPath", "can not be one of (.,..)")
	}
}

func checkWritable(mode, at string, v *violations) {
	if mode != "RW" {
		v.Add(at+"/mode", msgNotRW)
	}
}

func checkPersistent(vol core.AppVolume, at string, v *violations) {
	checkNotDotPath(vol.ContainerPath, at, v)
	if strings.Contains(vol.ContainerPath, "/") {
		v.Add(at+"/containerPath", `value must not contain "/"`)
	}
	checkWritable(vol.Mode, at, v)

	p, at := vol.Persistent, at+"/persistent"
	checkPositive(p.Size, at+"/size", v)
	checkDisk(p, at, v)
	if p.MaxSize != nil && *p.MaxSize <= p.Size {
		v.Add(at, "Max size must be larger than size")
	}
}

func checkPositive(n int64, at string, v *violations) {
	if n <= 0 {
		v.Add(at, fmt.Sprintf("got %d, expected more than 0", n))
	}
}

// checkDisk checks the settings that only some types of disk allow.
func checkDisk(p *core.PersistentVolume, at string, v *violations) {
	if p.Type != "mount" && p.MaxSize != nil {
		v.Add(at, "Only mount volumes can have maxSize")
	}
	if p.Type == "root" && len(p.Constraints) > 0 {
		v.Add(at, "Constraints on root volumes are not supported")
	}
}

// checkExternal checks an external volume. The volume's name and provider have already been checked while decoding.
func (c *Config) checkExternal(a *core.App, vol core.AppVolume, at string, v *violations) {
	options := vol.External.Options.DVDI
	for _, key := range sortedKeys(options) {
		checkPattern(key, optionKeyPattern, at+"/external/options/keys", v)
	}

	if isDVDI(vol) {
		if driver, given := options[optionDriver]; given {
			checkPattern(driver, labelPattern, at+`/external/options("dvdi/driver")`, v)
		} else {
			v.Add(at+`/external/options("dvdi/driver")`, msgNotDefined)
		}
		if options[optionDriver] == "rexray" {
			checkRexray(options, at+"/external/options/", v)
		}
		checkDVDIMount(a, vol, at, v)
	}

	if !c.Features[FeatureExternalVolumes] {
		v.Add(at, featureMessage(FeatureExternalVolumes))
	}
}

// checkDVDIMount checks that the app's containerizer supports the settings of a DVDI volume.
func checkDVDIMount(a *core.App, vol core.AppVolume, at string, v *violations) {
	checkNotDotPath(vol.ContainerPath, at, v)
	if !isDocker(a) {
		checkWritable(vol.Mode, at, v)
		return
	}

	if slices.ContainsFunc(sortedKeys(vol.External.Options.DVDI), func(k string) bool { return k != optionDriver }) {
		v.Add(at+"/external/options", "must only contain dvdi/driver")
	}
	if vol.External.Size != nil {
		v.Add(at+"/external/size", "must be undefined for Docker containers")
	}
}

func checkRexray(options map[string]string, at string, v *violations) {
	for _, key := range sortedKeys(options) {
		value, at := options[key], at+strconv.Quote(key)
		switch key {
		case "dvdi/volumetype", "dvdi/newfstype":
			checkPattern(value, labelPattern, at, v)
		case "dvdi/iops":
			if n, err := strconv.ParseInt(value, 10, 64); err != nil || n <= 0 {
				v.Add(at, "Expected a valid, positive integer instead of "+value)
			}
		case "dvdi/overwritefs":
			if !strings.EqualFold(value, "true") && !strings.EqualFold(value, "false") {
				v.Add(at, "Expected a valid boolean")
			}
		}
	}
}

// ruleDVDIApp checks the rules that involve all DVDI volumes of an app. It also repeats checkDVDIMount for each volume,
// because Marathon does the same and lists those violations twice. In the paths of the repeated violations, the volume
// index counts only external volumes.
func ruleDVDIApp(_ *Config, a appUnderCheck, v *violations) {
	uses := map[string]int{}
	for i, vol := range a.ExternalVolumes() {
		if !isDVDI(vol) {
			continue
		}
		checkDVDIMount(a.App, vol, volumePath(i), v)

		name := vol.External.Name
		if !vol.IsExclusive() || name == "" {
			continue
		}
		uses[name]++
		if uses[name] == 2 {
			v.Add("/", fmt.Sprintf("Requested DVDI volume '%s' is declared more than once within app %s", name, a.ID))
		}
	}

	checkDVDIInstances(a.App, v)
}

func checkDVDIInstances(a *core.App, v *violations) {
	if a.Instances > 1 && hasDVDIVolume(a) {
		v.Add("/", fmt.Sprintf("Number of instances is limited to 1 when declaring DVDI volumes in app [%s]", a.ID))
	}
}

// ruleExternalInstances limits an app to one instance if one of its external volumes allows only one writer.
func ruleExternalInstances(_ *Config, a appUnderCheck, v *violations) {
	checkDVDIInstances(a.App, v)
	if a.Instances <= 1 {
		return
	}

	reason := ""
	for _, vol := range a.ExternalVolumes() {
		csi := vol.External.Options.CSI
		if csi == nil || !vol.IsExclusive() {
			continue
		}
		switch {
		case csi.Capability.AccessMode != core.CSISingleWriter:
			reason = "while non-shareable CSI volumes are defined"
		case reason == "":
			reason = "while a multi-node single-writer volume is defined mounted as read/write"
		}
	}

	if reason != "" {
		v.Add("/instances", fmt.Sprintf("got %d, expected 1 or less %s", a.Instances, reason))
	}
}

// ruleVolumeValues checks the volume rules that Marathon applies only to the normalized app.
func ruleVolumeValues(_ *Config, a appUnderCheck, v *violations) {
	for i, vol := range volumesOf(a.App) {
		at := volumePath(i) + "/volume"
		switch p, e := vol.Persistent, vol.External; {
		case p != nil && p.ProfileName != nil && *p.ProfileName == "":
			v.Add(at+"/persistent/profileName", msgMustNotBeEmpty)
		case e != nil && e.Size != nil:
			checkPositive(int64(*e.Size), at+"/external/size", v)
		case e != nil && e.Options.CSI != nil:
			if vol.Mode != "RO" && strings.HasSuffix(e.Options.CSI.Capability.AccessMode, "_READER_ONLY") {
				v.Add(at, "CSI volume must be mounted readonly with a read-only access mode")
			}
		}
	}
}

// ruleVolumeKinds rejects the volumes that pass Marathon's rules but cannot be converted for Mesos.
func ruleVolumeKinds(_ *Config, a appUnderCheck, v *violations) {
	for i, vol := range volumesOf(a.App) {
		switch at := volumePath(i); {
		case vol.Persistent != nil:
			checkVolumeOperators(vol.Persistent, at, v)
		case vol.External != nil && vol.External.Provider == core.ProviderCSI:
			checkCSI(vol.External, at+"/external", v)
		}
	}
}

func checkVolumeOperators(p *core.PersistentVolume, at string, v *violations) {
	for _, c := range p.Constraints {
		if c.Operator != core.Like {
			v.Add(at+"/persistent/constraints", "illegal volume constraint path,"+c.Operator+","+c.Value)
		}
	}
}

func checkCSI(e *core.ExternalVolume, at string, v *violations) {
	if e.Name == "" {
		v.Add(at+"/name", msgMustNotBeEmpty)
	}
	if e.Options.CSI == nil {
		v.Add(at+"/options", "must have a pluginName and a capability")
		return
	}

	c, at := e.Options.CSI.Capability, at+"/options/capability"
	if !slices.Contains(csiAccessModes, c.AccessMode) {
		v.Add(at+"/accessMode", "must be one of "+strings.Join(csiAccessModes, ", "))
	}
	if !slices.Contains(csiAccessTypes, c.AccessType) {
		v.Add(at+"/accessType", "must be one of "+strings.Join(csiAccessTypes, ", "))
	}
	if c.AccessType == csiMount && c.FSType == nil {
		v.Add(at+"/fsType", "fsType must be specified with mount access type CSI volumes.")
	}
}
