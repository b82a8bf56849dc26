package translate

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/go-units"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/validation"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/offers"
)

const (
	parametersField  = "container.docker.parameters"
	defaultCPUPeriod = 100_000 // microseconds
)

// dockerRun holds the state of translating the parameters of one Docker container.
type dockerRun struct {
	*containerBuilder
	current             core.Parameter // the parameter that is being translated
	network             string         // the network that an earlier parameter selected, if any
	published           []corev1.ContainerPort
	sharedMemory        int64 // bytes; 0 for the default
	cpuQuota, cpuPeriod int64 // microseconds; 0 if unset
	needsPrivileged     []core.Parameter
}

// setDocker applies the settings of a Docker container. As with the Docker containerizer, the container runs as the
// image's user and ignores the user field of the definition.
func (c *containerBuilder) setDocker(info *offers.DockerInfo) {
	d := &dockerRun{containerBuilder: c}
	d.setDockerDefaults()
	if info.Privileged {
		d.security().Privileged = new(true)
	}

	for _, p := range info.Parameters {
		d.current = discovery.ParseParameter(core.Parameter(p))
		rule := rulesByOption[d.current.Key]
		switch {
		case rule == nil:
			c.reject(parametersField, rejectionf("%q is not an option of docker run", p.Key).withRemedy("correct or remove it"))
		case rule.consequence != "":
			d.drop(rule.consequence)
		case rule.remedy != "":
			c.reject(parametersField, withSubject(d.current.Key, errNoEquivalent(rule.remedy)))
		default:
			if err := rule.translate(d, d.current.Value); err != nil {
				d.rejectValue(d.current, err)
			}
		}
	}

	d.resolveCombinations()
	d.declarePorts(info)
}

// setDockerDefaults sets the variables that the Docker executor of Mesos provides. They take precedence over the
// variables of the definition.
//
// It also sets the owner of the fetched files to the definition's user. Mesos fetches files as that user, although the
// container runs as the image's user.
func (d *dockerRun) setDockerDefaults() {
	d.setVariable("MESOS_SANDBOX", SandboxDir)
	d.setVariable("MESOS_ALLOCATION_ROLE", d.role)
	d.env["MESOS_CONTAINER_NAME"] = corev1.EnvVar{Name: "MESOS_CONTAINER_NAME",
		ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: "metadata.name"}}}

	owner, err := d.lookupAgentAccount(*cmp.Or(d.task.Command.User, &d.DefaultUser))
	if err != nil {
		return
	}
	mayForbidRoot := d.Restricted || d.patch != nil
	if owner.user != 0 || !mayForbidRoot {
		d.fileOwner = &owner
		d.keepFileModes = true
	}
}

// rejectValue records that the value of a parameter cannot be translated.
func (d *dockerRun) rejectValue(p core.Parameter, err error) {
	d.reject(parametersField, withSubject(redactf("%s=%s", p.Key, p.Value), err))
}

// currentField returns the field under which warnings list the current parameter.
func (d *dockerRun) currentField() string { return parametersField + "." + d.current.Key }

// drop records that the current parameter has no effect on the pod.
func (d *dockerRun) drop(consequence string) {
	d.ignore(d.currentField(), consequence)
}

// warnOfChange records that the current parameter has a slightly different effect than in Docker.
func (d *dockerRun) warnOfChange(format string, args ...any) {
	d.warn(d.currentField(), format, args...)
}

func (d *dockerRun) security() *corev1.SecurityContext { return ensureSecurity(d.containerBuilder) }

// resolveCombinations applies the settings that depend on several parameters. It runs after all parameters have been
// read, because they can appear in any order.
func (d *dockerRun) resolveCombinations() {
	if d.cpuQuota > 0 {
		d.setLimit(corev1.ResourceCPU, cpuQuantity(float64(d.cpuQuota)/float64(cmp.Or(d.cpuPeriod, defaultCPUPeriod))))
	}
	if d.sharedMemory > 0 && !d.pod.Spec.HostIPC && !d.isMountPoint(sharedMemoryDir) {
		d.mountMemoryVolume(d.Name, sharedMemoryDir, d.sharedMemory)
	}
	if d.pod.Spec.HostPID {
		d.pod.Spec.ShareProcessNamespace = nil // Kubernetes rejects the combination
	}
	d.allowLowPorts()

	s := d.security()
	if s.Privileged == nil || !*s.Privileged {
		// Docker applies its default seccomp profile, whereas Kubernetes applies none unless the pod requests one.
		s.SeccompProfile = cmp.Or(s.SeccompProfile, &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault})
		for _, p := range d.needsPrivileged {
			d.rejectValue(p, rejectionf("on Kubernetes, this requires a privileged container").
				withRemedy("set container.docker.privileged"))
		}
	} else if s.AllowPrivilegeEscalation != nil && !*s.AllowPrivilegeEscalation {
		d.reject(parametersField, rejectionf("security-opt: a privileged container cannot use no-new-privileges").
			withRemedy("remove one of them"))
	}
}

// allowLowPorts lets every user listen on a declared port below 1024. Docker allows that outside the host network,
// whereas containerd 1.x does not.
func (d *dockerRun) allowLowPorts() {
	const name = "net.ipv4.ip_unprivileged_port_start"
	isLow := func(p offers.TaskPort) bool { return p.Container > 0 && p.Container < 1024 }
	if d.pod.Spec.HostNetwork || !slices.ContainsFunc(d.task.Ports, isLow) {
		return
	}

	s := ensurePodSecurity(d.containerBuilder)
	if !slices.ContainsFunc(s.Sysctls, func(own corev1.Sysctl) bool { return own.Name == name }) {
		s.Sysctls = append(s.Sysctls, corev1.Sysctl{Name: name, Value: "0"})
	}
}

func (d *dockerRun) setEntrypoint(value string) error {
	if len(d.Command) > 1 {
		d.Args = d.Command[1:]
	}
	if value != "" {
		d.Command = []string{escapeVars(value)}
		return nil
	}

	if len(d.Args) == 0 {
		return rejectionf("an empty entrypoint needs a command").withRemedy("set args")
	}
	d.Command, d.Args = d.Args, nil
	return nil
}

func (d *dockerRun) addVariable(value string) error {
	name, value, ok := strings.Cut(value, "=")
	if !ok || name == "" {
		return rejectionf("the variables of a Mesos agent are not available").withRemedy("use NAME=VALUE")
	}
	d.addDefinedVariable(parametersField, literalVariable(name, value))
	return nil
}

func (d *dockerRun) addDockerLabel(value string) error {
	name, value, _ := strings.Cut(value, "=")
	if len(validation.IsQualifiedName(name)) > 0 {
		d.drop(fmt.Sprintf("%q is not a valid annotation name, so the pod does not get this label", name))
	}
	d.addLabel(name, value)
	return nil
}

func (d *dockerRun) setWorkingDir(value string) error {
	d.WorkingDir = value
	if value != "" && !strings.HasPrefix(value, "/") {
		return errors.New("the directory must be an absolute path")
	}
	return nil
}

func (d *dockerRun) setPullPolicy(value string) error {
	switch keyword(value) {
	case "always":
		d.ImagePullPolicy = corev1.PullAlways
	case "missing", "never": // Mesos pulls the image before it calls docker run
	default:
		return errors.New("the value must be always, missing or never")
	}
	return nil
}

func (d *dockerRun) setRuntime(value string) error {
	name := keyword(value)
	if name == "" || name == "runc" {
		d.pod.Spec.RuntimeClassName = nil
		return nil
	}

	if len(validation.IsDNS1123Subdomain(name)) > 0 {
		return errors.New("the value must be the name of a RuntimeClass")
	}
	d.pod.Spec.RuntimeClassName = &name
	return nil
}

func (*dockerRun) checkStopSignal(value string) error {
	if !slices.Contains([]string{"", "sigterm", "term", "15"}, keyword(value)) {
		return errNoEquivalent("set STOPSIGNAL in the image instead")
	}
	return nil
}

// setLimit sets a resource limit, or removes it if the quantity is zero. Kubernetes rejects a request above the limit, so
// such a request is lowered.
func (d *dockerRun) setLimit(name corev1.ResourceName, limit resource.Quantity) {
	if limit.IsZero() {
		delete(d.Resources.Limits, name)
		return
	}

	d.Resources.Limits[name] = limit
	// Always set the request, even to zero. Kubernetes would replace a missing request with the limit, and the offer
	// may not have included that amount.
	if request := d.Resources.Requests[name]; request.Cmp(limit) > 0 {
		d.Resources.Requests[name] = limit
	} else {
		d.Resources.Requests[name] = request
	}
}

func (d *dockerRun) setCPUs(value string) error {
	const maxCPUs = 1 << 20
	cpus, err := strconv.ParseFloat(keyword(value), 64)
	isValid := err == nil && cpus >= 0 && cpus <= maxCPUs
	if !isValid {
		return errors.New("the value must be a number of CPUs")
	}
	d.setLimit(corev1.ResourceCPU, cpuQuantity(cpus))
	return nil
}

func (d *dockerRun) setCPUQuota(value string) (err error) {
	d.cpuQuota, err = strconv.ParseInt(keyword(value), 10, 32)
	if err != nil {
		return errors.New("the value must be a number of microseconds")
	}
	if d.cpuQuota <= 0 {
		delete(d.Resources.Limits, corev1.ResourceCPU)
	}
	return nil
}

func (d *dockerRun) setCPUPeriod(value string) error {
	period, err := strconv.ParseUint(keyword(value), 10, 31)
	if err != nil {
		return errors.New("the value must be a number of microseconds")
	}
	d.cpuPeriod = int64(period)
	return nil
}

func (d *dockerRun) setMemory(value string) error {
	size, err := parseSize(value)
	if err != nil {
		return err
	}
	d.setLimit(corev1.ResourceMemory, *resource.NewQuantity(size, resource.BinarySI))
	return nil
}

func (d *dockerRun) setSharedMemory(value string) (err error) {
	d.sharedMemory, err = parseSize(value)
	return err
}

// parseSize parses a size such as 512m and returns it in bytes.
func parseSize(value string) (int64, error) {
	size, err := units.RAMInBytes(keyword(value))
	if err != nil || size < 0 {
		return 0, errors.New("the size must be a number with an optional unit, such as 512m")
	}
	return size, nil
}

func (d *dockerRun) setDockerUser(value string) error {
	value = strings.TrimSpace(value)
	if value == "" {
		return nil
	}
	a, err := d.lookupAccount(value)
	if err != nil {
		return err
	}

	d.security().RunAsUser, d.security().RunAsGroup = &a.user, a.group
	if a.isAssumed {
		d.warnOfChange("%s", a.assumption(value))
	}
	return nil
}

func (d *dockerRun) addGroup(value string) error {
	id, isAssumed, err := d.lookupGroup(strings.TrimSpace(value))
	if isAssumed {
		d.warnOfChange("%s is assumed to be the group %d; if the image has another ID, set it in --kubernetes_users", value, id)
	}

	s := ensurePodSecurity(d.containerBuilder)
	s.SupplementalGroups = append(s.SupplementalGroups, id)
	return err
}

func (d *dockerRun) addCapability(value string) error {
	c := ensureCapabilities(d.containerBuilder)
	c.Add = append(c.Add, normalizeCapability(value))
	return nil
}

func (d *dockerRun) dropCapability(value string) error {
	c := ensureCapabilities(d.containerBuilder)
	c.Drop = append(c.Drop, normalizeCapability(value))
	return nil
}

// normalizeCapability converts a capability name to uppercase and removes the optional CAP_ prefix that Docker accepts.
func normalizeCapability(name string) corev1.Capability {
	return corev1.Capability(strings.TrimPrefix(strings.ToUpper(keyword(name)), "CAP_"))
}

// setSecurityOption translates a security-opt value of the form NAME, NAME=VALUE or NAME:VALUE.
func (d *dockerRun) setSecurityOption(option string) error {
	name, value := strings.TrimSpace(option), ""
	if i := strings.IndexAny(name, ":="); i >= 0 {
		name, value = name[:i], name[i+1:]
	}

	s := d.security()
	name = keyword(name)
	switch {
	case name == "no-new-privileges":
		on, err := parseBool(value)
		s.AllowPrivilegeEscalation = new(!on)
		return err
	case name == "seccomp" && keyword(value) == "unconfined":
		s.SeccompProfile = &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeUnconfined}
	case name == "seccomp" && keyword(value) == "builtin":
		s.SeccompProfile = &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault}
	case name == "seccomp":
		return errNoEquivalent("install the profile on the nodes and select it with linuxInfo.seccomp in a MESOS container")
	case name == "apparmor" && keyword(value) == "unconfined":
		s.AppArmorProfile = &corev1.AppArmorProfile{Type: corev1.AppArmorProfileTypeUnconfined}
	case name == "apparmor" && value == "docker-default":
		s.AppArmorProfile = nil
	case name == "apparmor" && value != "":
		s.AppArmorProfile = &corev1.AppArmorProfile{Type: corev1.AppArmorProfileTypeLocalhost, LocalhostProfile: &value}
	case name == "label":
		s.SELinuxOptions = cmp.Or(s.SELinuxOptions, &corev1.SELinuxOptions{})
		return setSELinuxLabel(s.SELinuxOptions, value)
	default:
		return errNoEquivalent("remove the option")
	}
	return nil
}

// setSELinuxLabel applies a value of the form PART:VALUE, or the keyword disable.
func setSELinuxLabel(o *corev1.SELinuxOptions, label string) error {
	part, value, _ := strings.Cut(label, ":")
	switch keyword(part) {
	case "disable":
		o.Type = "spc_t" // the type of unconfined containers
	case "user":
		o.User = value
	case "role":
		o.Role = value
	case "type":
		o.Type = value
	case "level":
		o.Level = value
	default:
		return errNoEquivalent("use disable, user, role, type or level")
	}
	return nil
}

// safeSysctls lists the kernel parameters that a kubelet allows by default in all supported versions.
var safeSysctls = strings.Fields(`kernel.shm_rmid_forced net.ipv4.ip_local_port_range net.ipv4.ip_local_reserved_ports
	net.ipv4.ip_unprivileged_port_start net.ipv4.ping_group_range net.ipv4.tcp_fin_timeout net.ipv4.tcp_keepalive_intvl
	net.ipv4.tcp_keepalive_probes net.ipv4.tcp_keepalive_time net.ipv4.tcp_syncookies`)

func (d *dockerRun) addSysctl(setting string) error {
	name, value, ok := strings.Cut(setting, "=")
	name = strings.TrimSpace(name)
	switch {
	case !ok:
		return errors.New("the value must have the form NAME=VALUE")
	case d.pod.Spec.HostNetwork && strings.HasPrefix(name, "net."):
		return rejectionf("a container on the host network cannot change network settings").withRemedy("set it on the nodes")
	case !slices.Contains(safeSysctls, name):
		d.warnOfChange("nodes reject the pod unless their kubelet lists %s in allowedUnsafeSysctls", name)
	}

	s := ensurePodSecurity(d.containerBuilder)
	s.Sysctls = slices.DeleteFunc(s.Sysctls, func(earlier corev1.Sysctl) bool { return earlier.Name == name })
	s.Sysctls = append(s.Sysctls, corev1.Sysctl{Name: name, Value: strings.TrimSpace(value)})
	return nil
}

// errSharedNamespace is the error for joining a namespace of another Docker container.
var errSharedNamespace = errNoEquivalent("use host, or define a pod whose containers share their namespaces")

func (d *dockerRun) setPIDNamespace(value string) error {
	d.pod.Spec.HostPID = keyword(value) == "host"
	if !d.pod.Spec.HostPID && keyword(value) != "" {
		return errSharedNamespace
	}
	return nil
}

func (d *dockerRun) setIPCNamespace(value string) error {
	d.pod.Spec.HostIPC = keyword(value) == "host"
	if !slices.Contains([]string{"", "host", "private", "shareable"}, keyword(value)) {
		return errSharedNamespace
	}
	return nil
}

func (d *dockerRun) checkUTSNamespace(value string) error {
	isHostOnHostNetwork := keyword(value) == "host" && d.pod.Spec.HostNetwork
	if keyword(value) == "" || isHostOnHostNetwork {
		return nil
	}
	return rejectionf("a pod shares the node's hostname only on the host network").withRemedy("use that network or read $HOST")
}

func (*dockerRun) checkUserNamespace(value string) error {
	if v := keyword(value); v != "" && v != "host" {
		return errors.New("the value must be host")
	}
	return nil
}
