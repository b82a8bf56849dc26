package assess

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/core/lazyregexp"
)

// These patterns recognize a program that communicates with Mesos directly.
var (
	mesosText = lazyregexp.New(
		`zk://\S*/mesos|mesos://|\bzk-\d\.zk\b|/opt/mesosphere|libmesos|\b(leader|master)\.mesos\.\w|` +
			`MESOS_(MASTER|AGENT_ENDPOINT|SLAVE_PID)|(?i:mesos[-_.](master|url))\b[= ]|--mesos[-_](master|url)|` +
			`janitor([^a-z]|$)`)
	mesosPort     = lazyregexp.New(`:505[01]\b`)
	mesosVariable = lazyregexp.New(`(?i)MESOS[_.](MASTER|ZK|ENDPOINT|URL|LEADER|NATIVE)|ZOOKEEPER_ADDRESS`)
	mesosImage    = lazyregexp.New(`^(mesos[-_](dns|consul|ui|exporter|master|slave|agent).*|chronos|marathon|metronome)$`)
	mesosPath     = lazyregexp.New(`^/(opt/mesosphere|(var/lib|var/run|run|tmp)/(mesos|dcos))(/|$)`)
)

const (
	frameworkLabel   = "DCOS_PACKAGE_FRAMEWORK_NAME"
	isFrameworkLabel = "DCOS_PACKAGE_IS_FRAMEWORK"
)

func checkMesosAPI(in *inspection) {
	report := func(field, evidence string) {
		in.report(attention, field, evidence+" Mesos does not know about pods, and will be switched off after the migration.",
			"Configure the program without Mesos or replace it. Until then, keep it on Mesos.")
	}

	for _, r := range in.references {
		if r.kind == masterName {
			report(r.Field, fmt.Sprintf("The program connects to %s, which is a machine of the Mesos cluster.", r.displayName()))
		}
	}

	for _, t := range in.texts {
		isMesosVariable := containsAny(strings.ToUpper(t.Variable), "MESOS", "ZOOKEEPER") && mesosVariable.MatchString(t.Variable)
		isMesosText := containsAny(strings.ToUpper(t.Value), "MESOS", ".ZK", "JANITOR") && mesosText.MatchString(t.Value)
		if isMesosVariable || isMesosText || mesosPort.MatchString(t.Value) {
			report(t.Field, "The program appears to use Mesos or its ZooKeeper.")
		}
	}

	// mesosPort is not applied to images, because GitLab's registry also uses port 5050.
	for _, image := range in.images {
		if mesosImage.MatchString(imageName(image.Value)) || mesosText.MatchString(image.Value) {
			report(image.Field, "The image is a tool or framework for Mesos.")
		}
	}

	for _, p := range in.hostPaths {
		if mesosPath.MatchString(p.Value) {
			report(p.Field, fmt.Sprintf("The container mounts %s, which belongs to the Mesos agent.", p.Value))
		}
	}

	for _, label := range []string{frameworkLabel, "DCOS_COMMONS_API_VERSION"} {
		if _, isSet := in.spec.SpecLabels()[label]; isSet {
			report("labels."+label, "The program is a Mesos framework.")
		}
	}

	// Ordinary services often have isFrameworkLabel too, so report only a note, which does not affect the verdict.
	if len(in.findings) == 0 && strings.EqualFold(in.spec.SpecLabels()[isFrameworkLabel], "true") {
		in.report(note, "labels."+isFrameworkLabel, "The label describes a Mesos framework, but no setting refers to Mesos.",
			"Check that the image does not register with Mesos.")
	}
}

var (
	dockerPath = lazyregexp.New(`docker\.sock|^/var/lib/docker|bin/docker|^(/var)?/run/docker`)
	// dockerDaemon matches references to the Docker socket and to the daemon's TCP ports on the agent. A program can
	// use the socket without mounting it by name, because a mount of /var/run includes it.
	dockerDaemon = lazyregexp.New(`docker\.sock|(?:` + loopbackHost + `|` + agentHost + `):(237[56]|4243)\b`)
)

func checkDockerSocket(in *inspection) {
	const remedy = "Use the Kubernetes API or an image builder that needs no daemon, or keep it on Mesos."
	for _, p := range in.hostPaths {
		if dockerPath.MatchString(p.Value) {
			in.report(attention, p.Field, fmt.Sprintf("The container mounts %s, but Kubernetes nodes do not run Docker.",
				p.Value), remedy)
		}
	}
	if len(in.findings) > 0 {
		return
	}

	for _, t := range in.texts {
		if containsAny(t.Value, ":", "docker.sock") && dockerDaemon.MatchString(t.Value) {
			in.report(attention, t.Field, "The program connects to the Docker daemon, but Kubernetes nodes do not run Docker.",
				remedy)
		}
	}
}

// bridgeGateway matches the agent's address on Docker's default bridge, on the further networks that Docker creates up to
// 172.31.0.0/16, and on the Mesos bridge of DC/OS. It omits Docker's networks in 192.168.0.0/16, because their gateways
// cannot be distinguished from ordinary routers.
const bridgeGateway = `172\.(?:17\.\d+|(?:1[89]|2\d|3[01])\.(?:0|42)|31\.254)\.1`

// dockerBridge matches a gateway address, one of Docker's names for that address, or the name of the bridge's interface.
var dockerBridge = lazyregexp.New(
	`(?:^|\D\.|[^\d.])(` + bridgeGateway + `)\b|\b((?:host|gateway)\.docker\.internal|docker0)(?:$|[^\w.-])`)

// checkDockerBridge reports the uses of a bridge on the agent. It skips names that the parameter add-host defines,
// because the address in that parameter is checked instead.
func checkDockerBridge(in *inspection) {
	for _, t := range in.texts {
		if !containsAny(t.Value, ".", "docker0") {
			continue
		}

		for _, match := range dockerBridge.FindAllStringSubmatch(t.Value, -1) {
			if host := match[1] + match[2]; !in.hasHostAlias(host) {
				in.report(attention, t.Field,
					fmt.Sprintf("%s refers to a container bridge on the agent, which nodes do not have.", host),
					"Use the variable HOST, which holds the address of the agent or node, or use a DNS name.")
				break
			}
		}
	}
}

// standardPath matches the host paths that serve the same purpose on every Linux machine and never hold data.
var standardPath = lazyregexp.New(
	`^/(etc/(localtime|timezone|ssl/certs(/ca-certificates\.crt)?)|dev/(null|u?random|zero)|(proc|sys)(/.*)?)$`)

func checkHostPaths(in *inspection) {
	for _, p := range in.hostPaths {
		if dockerPath.MatchString(p.Value) || mesosPath.MatchString(p.Value) {
			continue // Other checks report these paths.
		}
		switch {
		case standardPath.MatchString(p.Value):
			in.report(note, p.Field, fmt.Sprintf("The container mounts the node's %s instead of the agent's.", p.Value),
				"Check whether a program on the agents, such as a log collector, uses this path.")
		default:
			in.report(attention, p.Field, fmt.Sprintf("The files in the host path %s stay on the Mesos agent. The container "+
				"would see an empty directory on the node.", p.Value),
				"Provide the same path on the nodes, or move the files into the image, a Secret or an external volume.")
		}
	}
}

func checkImages(in *inspection) {
	for _, field := range in.imageless {
		in.report(attention, field, "There is no image, so the command uses the programs and files of the Mesos agent.",
			"Add an image, or check that the image in --kubernetes_default_image has everything that the command needs.")
	}
}

// These patterns match connections to the agent.
const (
	loopbackHost = `(?i:localhost)|127\.0\.0\.1|\[::1\]`
	agentHost    = `\$\{?(?:HOST|LIBPROCESS_IP)\}?`
)

var (
	loopbackService = lazyregexp.New(`(?:` + loopbackHost + `):(\d{1,5})\b`)
	hostService     = lazyregexp.New(agentHost + `:(\d{1,5})\b`)
	dcosResolver    = lazyregexp.New(`\b198\.51\.100\.[123]\b`)
	loopbackValue   = lazyregexp.New(`^(?:` + loopbackHost + `)$`)
	// serviceVariable matches variables that name another service, as opposed to the address on which the task listens.
	serviceVariable = lazyregexp.New(`(?i)(^|_)(db|database|mail|memcached?|smtp|statsd|` + strings.Join(storeNames, "|") + `)_host$`)
)

// daemonPorts lists the ports of Linkerd, StatsD, Consul, Fluentd and the metrics agent of DC/OS.
var daemonPorts = []int{4140, 8125, 8126, 8500, 8600, 24224, 61001}

// isPortOfNeighbor reports whether another program listens on a port of the agent. A task on the host network can use
// ports that it does not declare, so only the ports of other apps, of known daemons and of load balancers count for it.
func (in *inspection) isPortOfNeighbor(port int) bool {
	if slices.Contains(core.HostPorts(in.spec), port) {
		return false
	}
	if !in.isHostNetwork {
		return true
	}

	isServicePort := port >= 10000 && port < 20000
	isStorePort := slices.Contains(storePorts, port) && in.findStore() == ""
	isKnownPort := isServicePort || isStorePort || slices.Contains(daemonPorts, port)
	isPortOfApp := in.graph.byAddress[address{agentAddress, strconv.Itoa(port)}] != nil
	return isKnownPort || isPortOfApp
}

func checkLocalServices(in *inspection) {
	const remedy = "Run the gateway or the daemon on every node, or use a DNS name."
	for _, t := range in.texts {
		if address := dcosResolver.FindString(t.Value); address != "" {
			in.report(attention, t.Field, fmt.Sprintf("%s is the name server that DC/OS runs on each agent. Nodes do not have it.",
				address), "Use the name server in /etc/resolv.conf.")
		}
		if strings.Contains(t.Value, "169.254.169.254") {
			in.report(attention, t.Field, "The program reads the cloud metadata of its agent. A node has another identity, and "+
				"many clusters block these requests.", "Use the variable HOST for the address, and a service account for credentials.")
		}
		if in.isHostNetwork && loopbackValue.MatchString(t.Value) && serviceVariable.MatchString(t.Variable) {
			in.report(attention, t.Field, "The program connects to a daemon on its agent.", remedy)
		}

		// The remaining patterns need a port, and checkDockerSocket reports the address of the daemon.
		if !strings.Contains(t.Value, ":") || dockerDaemon.MatchString(t.Value) {
			continue
		}

		matches := hostService.FindAllStringSubmatch(t.Value, -1)
		if in.isHostNetwork {
			matches = append(matches, loopbackService.FindAllStringSubmatch(t.Value, -1)...)
		}

		for _, match := range matches {
			port, _ := strconv.Atoi(match[1])
			if !in.isPortOfNeighbor(port) {
				continue
			}
			in.report(attention, t.Field, fmt.Sprintf("The program connects to port %s of its agent, where a load balancer "+
				"or another daemon listens.", match[1]), remedy)
		}
	}
}

func checkLogDriver(in *inspection) {
	for _, p := range in.parameters {
		if p.Key == "log-driver" && !strings.EqualFold(p.Value, "json-file") {
			in.report(attention, discovery.ParametersField+".log-driver", fmt.Sprintf("Kubernetes has no log drivers, so the output "+
				"no longer goes to %s.", p.Value), "Run a log collector on the nodes that forwards the logs of pods.")
		}
	}
}

var libprocessAddress = lazyregexp.New(`\$\{?LIBPROCESS_IP\b`)

// checkAgentAddress reports the uses of an agent's address that stop being valid in a move.
func checkAgentAddress(in *inspection) {
	for _, t := range in.texts {
		if !in.isHostNetwork && !in.isOverlay && libprocessAddress.MatchString(t.Value) {
			in.report(attention, t.Field, "LIBPROCESS_IP holds the address of the pod instead of the agent, and the host ports "+
				"are not open there.", "Use the variable HOST.")
		}
	}

	callers := slices.DeleteFunc(slices.Clone(in.entry.callersByKind[agentAddress]), func(e *entry) bool { return e == in.entry })
	if len(callers) > 0 {
		in.report(attention, "", "Its fixed host port moves to a node, but the port appears with a fixed IP address in "+
			describeEntries(callers)+".", "Let the callers use a DNS name or a VIP.")
	}
}

// watchedSetting matches the variables and Docker labels that are meant for nginx-proxy, Traefik, Caddy, metadataproxy,
// Datadog or Filebeat. These programs read them from the Docker daemon.
var watchedSetting = lazyregexp.New(`^(VIRTUAL_HOST=|IAM_ROLE=|traefik\.|caddy[._=]|com\.datadoghq\.ad\.|co\.elastic\.)`)

func checkDockerWatchers(in *inspection) {
	if !in.isDocker {
		return
	}

	report := func(field string) {
		in.report(attention, field, "A program that watches the Docker daemon, such as nginx-proxy, reads this setting. That "+
			"program does not see pods.", "Let the program read Marathon's API or the Kubernetes API, or remove an unused setting.")
	}

	for _, t := range in.texts {
		// The watchers of variables identify a container by its own address.
		if !in.isHostNetwork && watchedSetting.MatchString(t.Variable+"=") {
			report(t.Field)
		}
	}

	for _, p := range in.parameters {
		if p.Key == "label" && watchedSetting.MatchString(p.Value) {
			report(discovery.ParametersField + "." + p.Key)
		}
	}
}
