package kubernetes

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

//go:embed differential_probe.py
var differentialProbe string

// trait is one variant of one aspect of a definition, such as its network.
type trait struct {
	name   string
	fields string // JSON fields that are merged into the definition
}

func withParameter(key, value string) string {
	return fmt.Sprintf(`"container": {"docker": {"parameters": [{"key": %q, "value": %q}]}}`, key, value)
}

func withVolumes(list string) string { return `"container": {"volumes": [` + list + `]}` }

const onBridge = `"networks": [{"mode": "container/bridge"}]`

// traits lists the variants of each aspect. Ports are written as port mappings, and are converted for the host network.
var traits = [][]trait{{
	{"bridge", onBridge},
	{"host", `"networks": [{"mode": "host"}]`},
	{"net-host", onBridge + "," + withParameter("net", "host")},
	{"overlay", `"networks": [{"mode": "container", "name": "overlay"}]`},
}, {
	{"dynamic-port", `"container": {"portMappings": [{"containerPort": 8181, "hostPort": 0,
		"labels": {"VIP_0": "/a:7080"}}]}`},
	{"same-port", `"container": {"portMappings": [{"containerPort": 0, "hostPort": 0,
		"labels": {"VIP_0": "/a:7080"}}]}`},
	{"fixed-port", `"container": {"portMappings": [{"containerPort": 8181, "hostPort": 8500}]}`},
	{"low-port", `"container": {"portMappings": [{"containerPort": 80, "hostPort": 0, "name": "http"}]}`},
	{"three-ports", `"container": {"portMappings": [
		{"containerPort": 8181, "hostPort": 0, "name": "web", "labels": {"VIP_0": "/a:7080", "VIP_1": "/b:7081"}},
		{"containerPort": 8182, "hostPort": 0, "name": "admin", "labels": {"VIP_0": "/c:7082"}},
		{"containerPort": 8183, "hostPort": 0, "protocol": "udp"}]}`},
}, {
	{"no-check", ""},
	{"http", `"healthChecks": [{"protocol": "HTTP", "portIndex": 0}]`},
	{"tcp", `"healthChecks": [{"protocol": "TCP", "portIndex": 0}]`},
	{"mesos-http", `"healthChecks": [{"protocol": "MESOS_HTTP", "portIndex": 0}]`},
	{"mesos-tcp", `"healthChecks": [{"protocol": "MESOS_TCP", "portIndex": 0}]`},
	{"command", `"healthChecks": [{"protocol": "COMMAND", "command": {"value": "true"}}]`},
}, {
	{"root", ""},
	{"user-field", `"user": "nobody"`},
	{"nobody", withParameter("user", "65534:65534")},
	{"user-number", withParameter("user", "1234")},
}, {
	{"no-parameter", ""},
	{"hostname", withParameter("hostname", "web")},
	{"full-hostname", withParameter("hostname", "web.example.com")},
	{"ulimit", withParameter("ulimit", "nofile=2000:3000")},
	{"shm-size", withParameter("shm-size", "8m")},
	{"read-only", withParameter("read-only", "true")},
	{"workdir", withParameter("workdir", "/tmp")},
	{"cap-drop", withParameter("cap-drop", "ALL")},
	{"init", withParameter("init", "true")},
	{"unique", `"constraints": [["hostname", "UNIQUE"]]`},
	{"cluster", `"constraints": [["hostname", "CLUSTER"]]`},
}, {
	{"no-volume", ""},
	{"host-path", withVolumes(`{"containerPath": "/data", "hostPath": "/srv", "mode": "RW"}`)},
	{"sandbox-path", withVolumes(`{"containerPath": "/data", "hostPath": "data", "mode": "RO"}`)},
	{"tmpfs", withParameter("tmpfs", "/scratch")},
}}

// otherTraits are not combined with the traits at random, because they would starve the other definitions.
var otherTraits = []trait{{"large", `"cpus": 6, "instances": 3`}}

// differentialSample holds the definitions that run in every build, as lists of traits.
var differentialSample = []string{
	"bridge fixed-port command shm-size", // first, so that no other app is assigned its port
	"net-host dynamic-port http",
	"bridge low-port mesos-http nobody",
	"host three-ports tcp large",
	"bridge same-port http host-path",
}

// comparedApp is a definition whose behavior is compared between the engines.
type comparedApp struct {
	name       string
	definition object
}

// combineTraits returns the definition that has the traits with the given space-separated names.
func combineTraits(t *testing.T, names string) comparedApp {
	t.Helper()
	app := object{"cpus": 0.01, "instances": 2, "container": object{"type": "DOCKER", "docker": object{"image": "probe"}}}
	all := append(slices.Concat(traits...), otherTraits...)
	for name := range strings.FieldsSeq(names) {
		var fields object
		at := slices.IndexFunc(all, func(candidate trait) bool { return candidate.name == name })
		err := json.Unmarshal([]byte("{"+all[at].fields+"}"), &fields)
		if err != nil {
			t.Fatalf("the trait %s is invalid: %v", name, err)
		}
		mergeFields(app, fields)
	}
	if objectsAt(app, "networks")[0]["mode"] == "host" {
		container := objectAt(app, "container")
		for _, port := range objectsAt(container, "portMappings") {
			port["port"] = port["hostPort"]
			app["requirePorts"] = numberAt(port, "port") != 0
			delete(port, "hostPort")
			delete(port, "containerPort")
		}
		app["portDefinitions"] = container["portMappings"]
		delete(container, "portMappings")
	}
	return comparedApp{name: names, definition: app}
}

// mergeFields merges objects recursively, and appends lists.
func mergeFields(into, from object) {
	for name, value := range from {
		switch existing := into[name].(type) {
		case object:
			mergeFields(existing, objectAt(from, name))
		case []any:
			more, _ := value.([]any)
			into[name] = append(existing, more...)
		default:
			into[name] = value
		}
	}
}

// generateApps returns definitions in which each trait occurs together with each trait of every other aspect.
func generateApps(t *testing.T) (apps []comparedApp) {
	random := rand.New(rand.NewPCG(1, 1))
	isCovered := make(map[[2]string]bool)
	findNewPairs := func(names []string) (pairs [][2]string) {
		for n, first := range names {
			for _, second := range names[n+1:] {
				if !isCovered[[2]string{first, second}] {
					pairs = append(pairs, [2]string{first, second})
				}
			}
		}
		return pairs
	}
	const candidates = 5000 // for each definition; the candidate with the most new pairs is taken
	for {
		var best []string
		for range candidates {
			var names []string
			for _, variants := range traits {
				names = append(names, variants[random.IntN(len(variants))].name)
			}
			// Mesos would check the port 80 of the agent, which only root may open.
			isBroken := names[0] == "net-host" && names[1] == "low-port" && strings.HasPrefix(names[2], "mesos-")
			if !isBroken && len(findNewPairs(names)) > len(findNewPairs(best)) {
				best = names
			}
		}
		if best == nil {
			return apps
		}
		for _, pair := range findNewPairs(best) {
			isCovered[pair] = true
		}
		apps = append(apps, combineTraits(t, strings.Join(best, " ")))
	}
}

// readApps returns the app definitions in the JSON files of a directory, with two small instances each.
func readApps(t *testing.T, dir string) (apps []comparedApp) {
	files, err := filepath.Glob(filepath.Join(dir, "*.json"))
	if err != nil || len(files) == 0 {
		t.Fatalf("%s has no JSON files: %v", dir, err)
	}
	for _, file := range files {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var app object
		err = json.Unmarshal(content, &app)
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		maps.Copy(app, object{"cpus": 0.01, "instances": 2})
		apps = append(apps, comparedApp{name: filepath.Base(file), definition: app})
	}
	return apps
}

func objectAt(parent object, name string) object {
	found, _ := parent[name].(object)
	return found
}

func objectsAt(parent object, name string) (list []object) {
	items, _ := parent[name].([]any)
	for _, item := range items {
		found, _ := item.(object)
		list = append(list, found)
	}
	return list
}

func numberAt(parent object, name string) int {
	number, _ := parent[name].(float64)
	return int(number)
}

// portsOf returns the port mappings or the port definitions of a normalized definition.
func portsOf(app object) []object {
	return append(objectsAt(objectAt(app, "container"), "portMappings"), objectsAt(app, "portDefinitions")...)
}

// fixedHostPortOf returns the host port that a port of a normalized definition requires, or 0 if any port will do.
func fixedHostPortOf(app, port object) int {
	if app["requirePorts"] == true && port["port"] != nil {
		return numberAt(port, "port")
	}
	return numberAt(port, "hostPort")
}

// numberedPortsOf returns the port numbers on which the program of a normalized definition can listen without reading
// a variable.
func numberedPortsOf(app object) (numbers []int) {
	for _, port := range portsOf(app) {
		numbers = append(numbers, numberAt(port, "containerPort"))
	}
	for _, check := range objectsAt(app, "healthChecks") {
		numbers = append(numbers, numberAt(check, "port"))
	}
	return slices.DeleteFunc(numbers, func(number int) bool { return number == 0 })
}

// occupiedPortsOf returns the port numbers that the probe of a normalized definition can occupy on its machine.
func occupiedPortsOf(app object) (numbers []int) {
	for _, port := range portsOf(app) {
		numbers = append(numbers, fixedHostPortOf(app, port))
	}
	isOnHost := objectsAt(app, "networks")[0]["mode"] == "host"
	for _, p := range objectsAt(objectAt(objectAt(app, "container"), "docker"), "parameters") {
		isOnHost = isOnHost || p["value"] == "host"
	}
	if isOnHost {
		numbers = append(numbers, numberedPortsOf(app)...)
	}
	return slices.DeleteFunc(numbers, func(number int) bool { return number == 0 })
}

// unprobedFields need systems that the test does not have, or would collide between the two copies of a definition.
var unprobedFields = strings.Fields(`acceptedResourceRoles args dependencies deployments executor fetch gpus labels
	readinessChecks resourceLimits role secrets tasks uris version versionInfo`)

// unprobedParameters would replace the probe, need other systems, or give access to the machine that runs the test.
var unprobedParameters = strings.Fields(`device entrypoint env-file link log-driver log-opt mount pid privileged volume
	volume-driver volumes-from`)

// replaceWithProbe changes a normalized definition so that it runs the probe. The names of its VIPs get a prefix. All
// absolute host paths are replaced with hostDir. Constraints on the attributes of agents are removed, and the probe is
// never privileged.
func replaceWithProbe(app object, vipPrefix, hostDir string) {
	for _, name := range unprobedFields {
		delete(app, name)
	}
	app["constraints"] = keepHostConstraints(app)
	if objectAt(objectAt(app, "container"), "docker") == nil {
		app["container"] = object{"type": "DOCKER", "docker": object{}}
	}
	container := objectAt(app, "container")
	docker := objectAt(container, "docker")
	parameters := []any{}
	var keys, paths, ports []string
	for _, p := range objectsAt(docker, "parameters") {
		if !slices.Contains(unprobedParameters, fmt.Sprint(p["key"])) {
			parameters = append(parameters, p)
			keys = append(keys, fmt.Sprint(p["key"]))
		}
	}
	container["docker"] = object{"image": "busybox", "parameters": parameters}
	volumes := []any{}
	for n, volume := range objectsAt(container, "volumes") {
		source, isHostPath := volume["hostPath"].(string)
		if !isHostPath {
			continue
		}
		if filepath.IsAbs(source) {
			source = hostDir
		}
		target := fmt.Sprint("/volume", n)
		paths = append(paths, target)
		volumes = append(volumes, object{"hostPath": source, "containerPath": target, "mode": volume["mode"]})
	}
	container["volumes"] = volumes
	for _, port := range portsOf(app) {
		prepareProbedPort(app, port, vipPrefix)
	}
	for _, number := range numberedPortsOf(app) {
		ports = append(ports, strconv.Itoa(number))
	}
	for _, check := range objectsAt(app, "healthChecks") {
		prepareProbedCheck(check)
	}
	app["cmd"] = `exec python3 -S -c "$PROBE"`
	app["env"] = object{"PROBE": differentialProbe, "PROBE_PORTS": strings.Join(ports, " "),
		"PROBE_VOLUMES": strings.Join(paths, " "), "PROBE_PARAMETERS": strings.Join(keys, " ")}
	maps.Copy(app, object{"mem": 48, "disk": 0, "taskKillGracePeriodSeconds": 1})
}

// keepHostConstraints returns the constraints that spread or gather instances by host without naming a host.
func keepHostConstraints(app object) []any {
	constraints, _ := app["constraints"].([]any)
	return slices.DeleteFunc(append([]any{}, constraints...), func(constraint any) bool {
		parts, _ := constraint.([]any)
		return parts[0] != "hostname" || len(parts) > 2 && parts[1] != "MAX_PER" && parts[1] != "GROUP_BY"
	})
}

// prepareProbedPort makes the service port and the VIPs of a port unique.
func prepareProbedPort(app, port object, vipPrefix string) {
	delete(port, "servicePort")
	if port["port"] != nil && app["requirePorts"] != true {
		port["port"] = 0
	}
	labels := objectAt(port, "labels")
	for key, value := range labels {
		if strings.HasPrefix(key, "VIP_") {
			labels[key] = "/" + vipPrefix + strings.NewReplacer("/", "", ".", "-").Replace(fmt.Sprint(value))
		}
	}
}

// prepareProbedCheck adapts a health check to the probe. The check runs often, and never kills a slow instance.
func prepareProbedCheck(check object) {
	protocol := strings.Replace(fmt.Sprint(check["protocol"]), "HTTPS", "HTTP", 1)
	maps.Copy(check, object{"protocol": protocol, "intervalSeconds": 5, "timeoutSeconds": 4, "delaySeconds": 0,
		"gracePeriodSeconds": 600, "maxConsecutiveFailures": 100})
	if strings.HasSuffix(protocol, "HTTP") {
		check["path"] = "/health"
	}
	if protocol == "COMMAND" {
		check["command"] = object{"value": `test -n "$PROBE"`}
	}
}
