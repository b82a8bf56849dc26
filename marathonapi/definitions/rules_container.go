package definitions

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
)

const (
	textSecretVolume = "volume.secret must refer to an existing secret"
	textNotDefined   = "not defined"
	textBadURI       = "URI has invalid syntax."
	textNotRW        = "does not equal RW"
	textNotEmpty     = "must not be empty"
	optionDriver     = "dvdi/driver"
)

// validURI is as strict about characters as the URI rules Marathon uses (RFC 2396): no blanks, controls or any of
// the characters that need escaping.
func validURI(s string) bool {
	if strings.ContainsAny(s, " \"<>\\^`{|}") || strings.ContainsFunc(s, func(r rune) bool {
		return r < ' ' || r == 0x7f
	}) {
		return false
	}
	_, err := url.Parse(s)
	return err == nil
}

// checkSecretRefs checks references from an environment to secrets.
func (c *Config) checkSecretRefs(env map[string]core.EnvValue, secrets map[string]core.Secret, at string,
	v *violations) {
	keys := sortedKeys(env)
	for i, k := range keys {
		if k == "" {
			v.Add(fmt.Sprintf("%s/keys(%d)", at, i), textNotEmpty)
		}
		ref := env[k].Secret
		if ref == "" {
			continue
		}
		if !c.Features[FeatureSecrets] {
			if text := "use of secret-references in the environment requires the secrets feature to be enabled"; !v.Has(at) {
				v.Add(at, text)
			}
		}
		if _, ok := secrets[ref]; !ok {
			v.Add(at+"/"+k+"/secret", "references an undefined secret")
		}
	}
}

func (c *Config) checkSecrets(secrets map[string]core.Secret, v *violations) {
	if len(secrets) > 0 && !c.Features[FeatureSecrets] {
		v.Add("/secrets", featureText(FeatureSecrets))
		return
	}
	for i, k := range sortedKeys(secrets) {
		if k == "" {
			v.Add(fmt.Sprintf("/secrets/keys(%d)", i), textNotEmpty)
		}
	}
}

func ruleAppSecrets(c *Config, a *core.App, v *violations) {
	c.checkSecrets(a.Secrets, v)
	c.checkSecretRefs(a.Env, a.Secrets, "/env", v)
}

func rulePullConfig(c *Config, a *core.App, v *violations) {
	if a.Container == nil || a.Container.Docker == nil || a.Container.Docker.PullConfig == nil {
		return
	}
	const at = "/container/docker/pullConfig"
	if a.Container.Type == "DOCKER" {
		v.Add(at, "pullConfig is not supported with Docker containerizer")
		return
	}
	c.checkPullConfig(a.Container.Docker.PullConfig, a.Secrets, at, v)
}

func (c *Config) checkPullConfig(p *core.PullConfig, secrets map[string]core.Secret, at string, v *violations) {
	if p == nil {
		return
	}
	if !c.Features[FeatureSecrets] {
		v.Add(at, "must be empty", featureText(FeatureSecrets))
	}
	if _, ok := secrets[p.Secret]; !ok {
		v.Add(at, "pullConfig.secret must refer to an existing secret")
	}
}

func ruleAppLinuxInfo(_ *Config, a *core.App, v *violations) {
	if a.Container != nil {
		checkLinuxInfo(a.Container.LinuxInfo, "/container/linuxInfo", v)
	}
}

func checkLinuxInfo(l *core.LinuxInfo, at string, v *violations) {
	if l == nil {
		return
	}
	if s := l.Seccomp; s != nil {
		switch profile := s.ProfileName != nil; {
		case profile && s.Unconfined:
			v.Add(at+"/seccomp", "Seccomp unconfined can NOT be true when Profile is defined")
		case !profile && !s.Unconfined:
			v.Add(at+"/seccomp", "Seccomp unconfined must be true when Profile is NOT defined")
		}
	}
	if i := l.IPCInfo; i != nil && i.Mode == "SHARE_PARENT" && i.ShmSize != nil {
		v.Add(at+"/ipcInfo", "ipcInfo shmSize can NOT be set when mode is SHARE_PARENT")
	}
}

// ruleVolumes checks the volumes of an app (http-api.md 4.11.7).
func ruleVolumes(c *Config, a *core.App, v *violations) {
	if a.Container == nil {
		return
	}
	names := map[string]bool{}
	for i, vol := range a.Container.Volumes {
		at := fmt.Sprintf("/container/volumes(%d)", i)
		switch {
		case vol.Persistent != nil:
			checkPersistentPath(vol.ContainerPath, at, v)
			checkWritable(vol.Mode, at, v)
			checkPersistent(vol.Persistent, at+"/persistent", v)
		case vol.External != nil:
			c.checkExternal(a, vol, at, v)
			if n := vol.External.Name; n != "" && names[n] {
				v.Add("/container/volumes", "Volume names must be unique")
				if own := vol.External; own.Provider == core.ProviderDVDI && !own.IsShared() {
					v.Add("/", fmt.Sprintf("Requested DVDI volume '%s' is declared more than once within app %s", n,
						a.ID))
				}
			}
			names[vol.External.Name] = true
		case vol.Secret != nil:
			c.checkSecretVolume(*vol.Secret, a.Secrets, at, v)
		}
	}
}

func (c *Config) checkSecretVolume(name string, secrets map[string]core.Secret, at string, v *violations) {
	if !c.Features[FeatureSecrets] {
		v.Add(at, featureText(FeatureSecrets))
	}
	if _, ok := secrets[name]; !ok {
		v.Add(at, textSecretVolume)
	}
}

func checkPersistentPath(p, at string, v *violations) {
	if strings.Contains(p, "/") {
		v.Add(at+"/containerPath", `value must not contain "/"`)
	}
	checkDots(p, at, v)
}

func checkDots(p, at string, v *violations) {
	if p == "." || p == ".." {
		v.Add(at+"/containerPath", "can not be one of (.,..)")
	}
}

func checkWritable(mode, at string, v *violations) {
	if mode != "RW" {
		v.Add(at+"/mode", textNotRW)
	}
}

func checkPersistent(p *core.PersistentVolume, at string, v *violations) {
	if p.Size <= 0 {
		v.Add(at+"/size", fmt.Sprintf("got %d, expected more than 0", p.Size))
	}
	checkDisk(p, at, v)
	if p.MaxSize != nil && *p.MaxSize <= p.Size {
		v.Add(at, "Max size must be larger than size")
	}
}

// checkDisk checks what a type of disk allows.
func checkDisk(p *core.PersistentVolume, at string, v *violations) {
	if p.Type == "root" && len(p.Constraints) > 0 {
		v.Add(at, "Constraints on root volumes are not supported")
	}
	if p.Type != "mount" && p.MaxSize != nil {
		v.Add(at, "Only mount volumes can have maxSize")
	}
}

func (c *Config) checkExternal(a *core.App, vol core.AppVolume, at string, v *violations) {
	if !c.Features[FeatureExternalVolumes] {
		v.Add(at, featureText(FeatureExternalVolumes))
		return
	}
	e := vol.External
	if e.Name == "" {
		v.Add(at+"/external/name", textNotDefined)
	}
	switch e.Provider {
	case core.ProviderDVDI:
		checkDots(vol.ContainerPath, at, v)
		if a.Container.Type == "MESOS" {
			checkWritable(vol.Mode, at, v)
		}
		checkDVDI(a, e, at+"/external", v)
	case core.ProviderCSI:
		checkCSI(a, vol, at, v)
	case "":
		v.Add(at+"/external/provider", textNotDefined)
	default:
		v.Add(at+"/external/provider", "is unknown provider")
	}
}

// checkCSI checks a CSI volume (1.11): what its access mode allows, and that it can be built.
func checkCSI(a *core.App, vol core.AppVolume, at string, v *violations) {
	c := vol.External.Options.CSI
	if c == nil {
		return
	}
	mode := c.Capability.AccessMode
	if c.Capability.AccessType == csiMount && c.Capability.FSType == nil {
		v.Add(at+"/external/options/capability/fsType", "fsType must be specified with mount access type CSI volumes.")
	}
	if vol.Mode != "RO" && (mode == "SINGLE_NODE_READER_ONLY" || mode == "MULTI_NODE_READER_ONLY") {
		v.Add(at, "CSI volume must be mounted readonly with a read-only access mode")
	}
	if a.Instances <= 1 || v.Has("/instances") {
		return
	}
	text := fmt.Sprintf("got %d, expected 1 or less ", a.Instances)
	switch {
	case strings.HasPrefix(mode, "SINGLE_NODE_"):
		v.Add("/instances", text+"while non-shareable CSI volumes are defined")
	case mode == "MULTI_NODE_SINGLE_WRITER" && vol.Mode != "RO":
		v.Add("/instances", text+"while a multi-node single-writer volume is defined mounted as read/write")
	}
}

func checkDVDI(a *core.App, e *core.ExternalVolume, at string, v *violations) {
	if e.Options.DVDI[optionDriver] == "" {
		v.Add(at+`/options("dvdi/driver")`, textNotDefined)
	}
	if a.Container.Type == "DOCKER" {
		if e.Size != nil {
			v.Add(at+"/size", "must be undefined for Docker containers")
		}
		for k := range e.Options.DVDI {
			if k != optionDriver && !v.Has(at+"/options") {
				v.Add(at+"/options", "must only contain dvdi/driver")
			}
		}
	}
	if e.Options.DVDI[optionDriver] == "rexray" {
		checkRexray(e.Options.DVDI, at, v)
	}
	expectZeroOnce(a.UpgradeStrategy.MaximumOverCapacity, "/upgradeStrategy/maximumOverCapacity", v)
	if a.Instances > 1 && !e.IsShared() && !v.Has("/instances") {
		v.Add("/instances", fmt.Sprintf("Number of instances is limited to 1 when declaring DVDI volumes in app [%s]",
			a.ID))
	}
}

// rexrayOptions are the options of that driver whose values have a form.
var rexrayOptions = map[string]struct {
	ok   func(string) bool
	text string
}{
	"dvdi/volumetype":  {notEmpty, textNotEmpty},
	"dvdi/newfstype":   {notEmpty, textNotEmpty},
	"dvdi/iops":        {isNatural, "Expected a valid, positive integer instead of %s"},
	"dvdi/overwritefs": {isBoolean, "Expected a valid boolean"},
}

func notEmpty(s string) bool { return s != "" }

func isNatural(s string) bool {
	n, err := strconv.ParseInt(s, 10, 64)
	return err == nil && n > 0
}

func isBoolean(s string) bool { return strings.EqualFold(s, "true") || strings.EqualFold(s, "false") }

func checkRexray(options map[string]string, at string, v *violations) {
	for _, k := range sortedKeys(rexrayOptions) {
		if val, ok := options[k]; ok && !rexrayOptions[k].ok(val) {
			v.Add(at+"/options/"+strconv.Quote(k), strings.ReplaceAll(rexrayOptions[k].text, "%s", val))
		}
	}
}

func sortedKeys[V any](m map[string]V) []string {
	out := make([]string, 0, len(m))
	for k := range m {
		out = append(out, k)
	}
	slices.Sort(out)
	return out
}
