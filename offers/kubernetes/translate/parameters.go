package translate

import (
	"errors"
	"strings"
)

// parameterRule decides what happens to an option of docker run. Exactly one of the fields translate, consequence and
// remedy is set.
type parameterRule struct {
	names string // space-separated options; commas separate an option's aliases, as in "network,net"
	// translate applies a value to the pod. It returns an error with a remedy if the value has no equivalent.
	translate   func(d *dockerRun, value string) error
	result      string // describes the translation in the manual
	consequence string // if set, the option is dropped, and the warning includes this text
	remedy      string // if set, the option is rejected, and the error includes this text
}

// parameterRules covers every option of docker run. The table in the manual is generated from it.
//
// Only values that are keywords or numbers are trimmed and compared case-insensitively. Paths, labels and volume names
// are used exactly as written, because the API checks permissions against these exact strings.
var parameterRules = []parameterRule{
	{names: "add-host", translate: (*dockerRun).addHost, result: "`hostAliases`. The address `host-gateway` is rejected."},
	{names: "cap-add", translate: (*dockerRun).addCapability, result: "`capabilities.add`."},
	{names: "cap-drop", translate: (*dockerRun).dropCapability, result: "`capabilities.drop`."},
	{names: "cpus", translate: (*dockerRun).setCPUs, result: "The CPU limit."},
	{names: "cpu-period", translate: (*dockerRun).setCPUPeriod, result: "The divisor of `cpu-quota`."},
	{names: "cpu-quota", translate: (*dockerRun).setCPUQuota, result: "The CPU limit."},
	{names: "device", translate: (*dockerRun).addDevice,
		result: "A `hostPath` volume in a privileged container. Rejected in other containers."},
	{names: "disable-content-trust", translate: onlyIf(true, "verify image signatures with an admission policy"),
		result: "`true` is the default. `false` is rejected."},
	{names: "dns", translate: (*dockerRun).addNameServer,
		result: "`dnsConfig.nameservers`, at most three. They replace the cluster's DNS service."},
	{names: "dns-option,dns-opt", translate: (*dockerRun).addDNSOption, result: "`dnsConfig.options`."},
	{names: "dns-search", translate: (*dockerRun).addSearchDomain, result: "`dnsConfig.searches`."},
	{names: "entrypoint", translate: (*dockerRun).setEntrypoint, result: "`command`."},
	{names: "env,e", translate: (*dockerRun).addVariable, result: "`env`. A name without a value is rejected."},
	{names: "group-add", translate: (*dockerRun).addGroup, result: "`supplementalGroups`."},
	{names: "hostname,h", translate: (*dockerRun).setHostname,
		result: "`hostname`. A name with dots is shortened to its first label, with a warning. " +
			"Dropped with a warning on the host network."},
	{names: "init", translate: withBool(func(d *dockerRun, on bool) { d.pod.Spec.ShareProcessNamespace = &on }),
		result: "`shareProcessNamespace`, so that the command is not PID 1."},
	{names: "interactive,i", translate: withBool(func(d *dockerRun, on bool) { d.Stdin = on }), result: "`stdin`."},
	{names: "ipc", translate: (*dockerRun).setIPCNamespace,
		result: "`host` becomes `hostIPC`. `private` and `shareable` are the default. Other values are rejected."},
	{names: "label,l", translate: (*dockerRun).addDockerLabel,
		result: "An annotation, and also a label if Kubernetes allows the value."},
	{names: "memory,m", translate: (*dockerRun).setMemory, result: "The memory limit."},
	{names: "mount", translate: (*dockerRun).addMount, result: "Like `volume` or `tmpfs`, depending on the type."},
	{names: "network,net", translate: (*dockerRun).checkNetwork,
		result: "`host` becomes `hostNetwork`. `bridge` and named networks become the pod network. " +
			"`none` and `container:NAME` are rejected."},
	{names: "pid", translate: (*dockerRun).setPIDNamespace, result: "`host` becomes `hostPID`. `container:NAME` is rejected."},
	{names: "privileged", translate: withBool(func(d *dockerRun, on bool) { d.security().Privileged = &on }),
		result: "`privileged`."},
	{names: "publish,p", translate: (*dockerRun).publish,
		result: "`hostPort`, at most 100 ports. Instances are placed only on nodes where the ports are free."},
	{names: "publish-all,P", translate: onlyIf(false, "list the ports in container.portMappings"),
		result: "`false` is the default. `true` is rejected."},
	{names: "pull", translate: (*dockerRun).setPullPolicy, result: "`imagePullPolicy`."},
	{names: "read-only", translate: withBool(func(d *dockerRun, on bool) { d.security().ReadOnlyRootFilesystem = &on }),
		result: "`readOnlyRootFilesystem`."},
	{names: "runtime", translate: (*dockerRun).setRuntime,
		result: "`runtimeClassName`, except for `runc`. The RuntimeClass must exist."},
	{names: "security-opt", translate: (*dockerRun).setSecurityOption,
		result: "`no-new-privileges`, `apparmor`, `label` and `seccomp=unconfined` become fields of the security context. " +
			"Other values are rejected."},
	{names: "shm-size", translate: (*dockerRun).setSharedMemory, result: "A memory volume at `/dev/shm`."},
	{names: "stop-signal", translate: (*dockerRun).checkStopSignal,
		result: "`SIGTERM` is the default. For other signals, set `STOPSIGNAL` in the image."},
	{names: "sysctl", translate: (*dockerRun).addSysctl,
		result: "`sysctls`, with a warning if the kubelets must allow the setting first."},
	{names: "tmpfs", translate: (*dockerRun).addTmpfs,
		result: "A memory volume. Options other than `size`, `ro` and `rw` are dropped with a warning."},
	{names: "tty,t", translate: withBool(func(d *dockerRun, on bool) { d.TTY = on }), result: "`tty`."},
	{names: "user,u", translate: (*dockerRun).setDockerUser, result: "`runAsUser` and `runAsGroup`."},
	{names: "userns", translate: (*dockerRun).checkUserNamespace, result: "`host` is the default."},
	{names: "uts", translate: (*dockerRun).checkUTSNamespace,
		result: "`host` is the default on the host network, and is rejected on other networks."},
	{names: "volume,v", translate: (*dockerRun).addDockerVolume,
		result: "A `hostPath` volume, a PersistentVolumeClaim for a named volume, or an `emptyDir` for an anonymous volume."},
	{names: "workdir,w", translate: (*dockerRun).setWorkingDir, result: "`workingDir`."},

	{names: "attach,a detach,d detach-keys quiet,q rm sig-proxy", consequence: "it affects only the Docker client"},
	{names: "blkio-weight blkio-weight-device device-read-bps device-read-iops device-write-bps device-write-iops " +
		"io-maxbandwidth io-maxiops", consequence: "disk I/O is neither weighted nor throttled"},
	{names: "cgroup-parent", consequence: "the container runs in the cgroup of its pod"},
	{names: "cgroupns", consequence: "the container runtime chooses the cgroup namespace"},
	{names: "cidfile", consequence: "no file with the container ID is written"},
	{names: "cpu-count cpu-percent isolation", consequence: "it affects only Windows containers"},
	{names: "cpu-shares,c", consequence: "the CPU weight is derived from cpus"},
	{names: "cpuset-cpus cpuset-mems cpuset", consequence: "the container is not pinned to CPUs or memory nodes"},
	{names: "domainname", consequence: "the hostname has no domain"},
	{names: "expose", consequence: "other pods can reach all ports of the container anyway"},
	{names: "health-cmd health-interval health-retries health-start-interval health-start-period health-timeout no-healthcheck",
		consequence: "Docker health checks do not run; only healthChecks determine the health of a task, as on Mesos"},
	{names: "kernel-memory", consequence: "kernel memory counts toward the memory limit"},
	{names: "label-file", consequence: "the pod does not get the labels in the file"},
	{names: "log-driver log-opt",
		consequence: "output goes only to the container's log, so the cluster's log collector must forward it"},
	{names: "memory-reservation", consequence: "the memory request is derived from mem"},
	{names: "memory-swap memory-swappiness", consequence: "the kubelet's configuration determines the use of swap"},
	{names: "name", consequence: "the pod is named after the app"},
	{names: "oom-kill-disable oom-score-adj",
		consequence: "the kubelet sets the OOM score, and a container that exceeds its memory limit is killed"},
	{names: "pids-limit", consequence: "the kubelet's podPidsLimit applies instead"},
	{names: "platform", consequence: "each node pulls the image for its own platform"},
	{names: "restart", consequence: "Stadion replaces an instance that exits"},
	{names: "stop-timeout", consequence: "taskKillGracePeriodSeconds applies, as on Mesos"},
	{names: "storage-opt", consequence: "the container's writable layer has no size limit of its own"},
	{names: "ulimit", consequence: "the default limits of the node's container runtime apply"},
	{names: "volume-driver", consequence: "each named volume refers to a PersistentVolumeClaim"},

	{names: "annotation lxc-conf", remedy: "configure a RuntimeClass and select it with the parameter runtime"},
	{names: "cpu-rt-period cpu-rt-runtime", remedy: "run the app without real-time scheduling"},
	{names: "device-cgroup-rule", remedy: "use a device plugin or a privileged container"},
	{names: "env-file", remedy: "move the variables to env or secrets"},
	{names: "gpus", remedy: "request GPUs with the field gpus"},
	{names: "help", remedy: "remove it"},
	{names: "ip ip6 link-local-ip mac-address", remedy: "remove it and use the app's Service as its stable address"},
	{names: "link", remedy: "connect to the other app by its DNS name"},
	{names: "network-alias,net-alias", remedy: "give the app a DNS name with the label STADION_SERVICE"},
	{names: "use-api-socket", remedy: "remove it, because nodes have no Docker daemon"},
	{names: "volumes-from", remedy: "define a pod whose containers share a volume"},
}

// rulesByOption maps each canonical option name to its rule.
var rulesByOption = indexParameterRules()

func indexParameterRules() map[string]*parameterRule {
	rules := make(map[string]*parameterRule)
	for i := range parameterRules {
		for names := range strings.FieldsSeq(parameterRules[i].names) {
			option, _, _ := strings.Cut(names, ",")
			rules[option] = &parameterRules[i]
		}
	}
	return rules
}

// keyword normalizes a value that is a keyword, a number or a DNS name.
func keyword(value string) string { return strings.ToLower(strings.TrimSpace(value)) }

// parseBool parses the value of a boolean option. An empty value is true, like an option without a value.
func parseBool(value string) (bool, error) {
	switch keyword(value) {
	case "", "1", "t", "true":
		return true, nil
	case "0", "f", "false":
		return false, nil
	}
	return false, errors.New("the value must be true or false")
}

// withBool returns a translation function that parses a boolean value and passes it to set.
func withBool(set func(*dockerRun, bool)) func(*dockerRun, string) error {
	return func(d *dockerRun, value string) error {
		on, err := parseBool(value)
		set(d, on)
		return err
	}
}

// onlyIf returns a translation function that accepts one value of a boolean option and rejects the other with a remedy.
func onlyIf(accepted bool, remedy string) func(*dockerRun, string) error {
	return func(_ *dockerRun, value string) error {
		on, err := parseBool(value)
		if err != nil {
			return err
		}
		if on != accepted {
			return errNoEquivalent(remedy)
		}
		return nil
	}
}

// errNoEquivalent returns the error for an option or value that Kubernetes does not have.
func errNoEquivalent(remedy string) error {
	return rejectionf("there is no Kubernetes equivalent").withRemedy(remedy)
}
