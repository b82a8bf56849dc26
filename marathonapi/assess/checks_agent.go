package assess

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
)

// These patterns recognize a program that communicates with Mesos directly.
var (
	mesosText = regexp.MustCompile(
		`zk://\S*/mesos|mesos://|\bzk-\d\.zk\b|/opt/mesosphere|libmesos|\b(leader|master)\.mesos\.\w|` +
			`MESOS_(MASTER|AGENT_ENDPOINT|SLAVE_PID)|(?i:mesos[-_.](master|url))\b[= ]|--mesos[-_](master|url)|` +
			`janitor([^a-z]|$)`)
	mesosPort     = regexp.MustCompile(`:505[01]\b`)
	mesosVariable = regexp.MustCompile(`(?i)MESOS[_.](MASTER|ZK|ENDPOINT|URL|LEADER|NATIVE)|ZOOKEEPER_ADDRESS`)
	mesosImage    = regexp.MustCompile(`^(mesos[-_](dns|consul|ui|exporter|master|slave|agent).*|chronos|marathon|metronome)$`)
	mesosPath     = regexp.MustCompile(`^/(opt/mesosphere|(var/lib|var/run|run|tmp)/(mesos|dcos))(/|$)`)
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
			report(r.field, fmt.Sprintf("The program connects to %s, which is a machine of the Mesos cluster.", r.displayName()))
		}
	}
	for _, t := range in.texts {
		if mesosVariable.MatchString(t.variable) || mesosText.MatchString(t.value) || mesosPort.MatchString(t.value) {
			report(t.field, "The program appears to use Mesos or its ZooKeeper.")
		}
	}
	// mesosPort is not applied to images, because GitLab's registry also uses port 5050.
	for _, image := range in.images {
		if mesosImage.MatchString(imageName(image.value)) || mesosText.MatchString(image.value) {
			report(image.field, "The image is a tool or framework for Mesos.")
		}
	}
	for _, p := range in.hostPaths {
		if mesosPath.MatchString(p.value) {
			report(p.field, fmt.Sprintf("The container mounts %s, which belongs to the Mesos agent.", p.value))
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
	dockerPath = regexp.MustCompile(`docker\.sock|^/var/lib/docker|bin/docker|^(/var)?/run/docker`)
	// dockerDaemon matches references to the Docker socket and to the daemon's TCP ports on the agent. A program can
	// use the socket without mounting it by name, because a mount of /var/run includes it.
	dockerDaemon = regexp.MustCompile(`docker\.sock|(?:` + loopbackHost + `|` + agentHost + `):(237[56]|4243)\b`)
)

func checkDockerSocket(in *inspection) {
	const remedy = "Use the Kubernetes API or an image builder that needs no daemon, or keep it on Mesos."
	for _, p := range in.hostPaths {
		if dockerPath.MatchString(p.value) {
			in.report(attention, p.field, fmt.Sprintf("The container mounts %s, but Kubernetes nodes do not run Docker.",
				p.value), remedy)
		}
	}
	if len(in.findings) > 0 {
		return
	}
	for _, t := range in.texts {
		if dockerDaemon.MatchString(t.value) {
			in.report(attention, t.field, "The program connects to the Docker daemon, but Kubernetes nodes do not run Docker.",
				remedy)
		}
	}
}

// bridgeGateway matches the agent's address on Docker's default bridge, on the further networks that Docker creates up to
// 172.31.0.0/16, and on the Mesos bridge of DC/OS. It omits Docker's networks in 192.168.0.0/16, because their gateways
// cannot be distinguished from ordinary routers.
const bridgeGateway = `172\.(?:17\.\d+|(?:1[89]|2\d|3[01])\.(?:0|42)|31\.254)\.1`

// dockerBridge matches a gateway address, one of Docker's names for that address, or the name of the bridge's interface.
var dockerBridge = regexp.MustCompile(
	`(?:^|\D\.|[^\d.])(` + bridgeGateway + `)\b|\b((?:host|gateway)\.docker\.internal|docker0)(?:$|[^\w.-])`)

// checkDockerBridge reports the uses of a bridge on the agent. It skips names that the parameter add-host defines,
// because the address in that parameter is checked instead.
func checkDockerBridge(in *inspection) {
	for _, t := range in.texts {
		for _, match := range dockerBridge.FindAllStringSubmatch(t.value, -1) {
			if host := match[1] + match[2]; !in.hasHostAlias(host) {
				in.report(attention, t.field,
					fmt.Sprintf("%s refers to a container bridge on the agent, which nodes do not have.", host),
					"Use the variable HOST, which holds the address of the agent or node, or use a DNS name.")
				break
			}
		}
	}
}

// standardPath matches the host paths that serve the same purpose on every Linux machine and never hold data.
var standardPath = regexp.MustCompile(
	`^/(etc/(localtime|timezone|ssl/certs(/ca-certificates\.crt)?)|dev/(null|u?random|zero)|(proc|sys)(/.*)?)$`)

func checkHostPaths(in *inspection) {
	for _, p := range in.hostPaths {
		switch {
		case dockerPath.MatchString(p.value) || mesosPath.MatchString(p.value): // Other checks report these paths.
		case standardPath.MatchString(p.value):
			in.report(note, p.field, fmt.Sprintf("The container mounts the node's %s instead of the agent's.", p.value),
				"Check whether a program on the agents, such as a log collector, uses this path.")
		default:
			in.report(attention, p.field, fmt.Sprintf("The files in the host path %s stay on the Mesos agent. The container "+
				"would see an empty directory on the node.", p.value),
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

// These patterns match connections to a daemon on the agent. Ports from 10000 belong to services behind a local load
// balancer. The other ports belong to Consul, StatsD, Fluentd, Linkerd and the metrics agent of DC/OS.
const (
	agentPorts   = `:(1\d{4}|8500|8600|8125|8126|24224|4140|61001)\b`
	loopbackHost = `(?i:localhost)|127\.0\.0\.1|\[::1\]`
	agentHost    = `\$\{?(?:HOST|LIBPROCESS_IP)\}?`
)

var (
	loopbackService = regexp.MustCompile(`(?:` + loopbackHost + `)` + agentPorts)
	hostService     = regexp.MustCompile(agentHost + agentPorts)
	dcosResolver    = regexp.MustCompile(`\b198\.51\.100\.[123]\b`)
)

func checkLocalServices(in *inspection) {
	for _, t := range in.texts {
		if address := dcosResolver.FindString(t.value); address != "" {
			in.report(attention, t.field, fmt.Sprintf("%s is the name server that DC/OS runs on each agent. Nodes do not have it.",
				address), "Use the name server in /etc/resolv.conf.")
		}
		matches := hostService.FindAllStringSubmatch(t.value, -1)
		if in.isHostNetwork {
			matches = append(matches, loopbackService.FindAllStringSubmatch(t.value, -1)...)
		}
		for _, match := range matches {
			if port, _ := strconv.Atoi(match[1]); slices.Contains(core.HostPorts(in.spec), port) {
				continue // The task connects to its own fixed port, for example in a health check.
			}
			in.report(attention, t.field, fmt.Sprintf("The program connects to port %s of its agent, where a load balancer "+
				"or another daemon listens.", match[1]), "Run the gateway or the daemon on every node, or use a DNS name.")
		}
	}
}

func checkLogDriver(in *inspection) {
	for _, p := range in.parameters {
		if p.Key == "log-driver" && !strings.EqualFold(p.Value, "json-file") {
			in.report(attention, parametersField+".log-driver", fmt.Sprintf("Kubernetes has no log drivers, so the output "+
				"no longer goes to %s.", p.Value), "Run a log collector on the nodes that forwards the logs of pods.")
		}
	}
}
