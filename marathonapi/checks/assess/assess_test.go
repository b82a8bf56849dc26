package assess

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/types"
	"stadion/offers"
	"stadion/offers/inspect"
)

// app returns a healthy Docker app that has no findings, with the given JSON fields merged into it.
func app(t *testing.T, id, fields string) Definition {
	t.Helper()
	var object, extra map[string]any
	base := `{"networks": [{"mode": "container/bridge"}], "healthChecks": [{"protocol": "COMMAND", "command": {"value": "true"}}],
		"container": {"docker": {"image": "shop/web"}, "portMappings": [{"containerPort": 80, "hostPort": 0}]}}`
	for text, into := range map[string]*map[string]any{base: &object, "{" + fields + "}": &extra} {
		if err := json.Unmarshal([]byte(text), into); err != nil {
			t.Fatalf("Unmarshal(%s): %v", text, err)
		}
	}
	merge(object, extra)
	object["id"] = id
	data, _ := json.Marshal(object)
	imported, err := new(definitions.Config).ImportApp(data)
	if err != nil {
		t.Fatalf("ImportApp(%s): %v", data, err)
	}
	return FromSpec(imported.Spec, nil)
}

func merge(into, from map[string]any) {
	for name, value := range from {
		inner, isObject := value.(map[string]any)
		if existing, exists := into[name].(map[string]any); exists && isObject {
			merge(existing, inner)
		} else {
			into[name] = value
		}
	}
}

func variable(value string) string { return fmt.Sprintf(`"env": {"TARGET": %q}`, value) }

func parameter(key, value string) string {
	return fmt.Sprintf(`"container": {"docker": {"parameters": [{"key": %q, "value": %q}]}}`, key, value)
}

func hostPath(path string) string {
	return fmt.Sprintf(`"container": {"volumes": [{"containerPath": "/x", "hostPath": %q, "mode": "RW"}]}`, path)
}

// twoVIPs returns a TCP port and a second port whose VIPs have the same port number.
func twoVIPs(secondProtocol string) string {
	return fmt.Sprintf(`"container": {"portMappings": [{"containerPort": 1, "hostPort": 0, "labels": {"VIP_0": "/a:80"}},
		{"containerPort": 2, "hostPort": 0, "protocol": %q, "labels": {"VIP_1": "/b:80"}}]}`, secondProtocol)
}

func vip(label string) string {
	return fmt.Sprintf(`"container": {"portMappings": [{"containerPort": 80, "hostPort": 0, "labels": {"VIP_0": %q}}]}`, label)
}

const (
	hostNetwork = `"networks": [{"mode": "host"}], "container": {"portMappings": null}`
	fixedPort   = `"container": {"portMappings": [{"containerPort": 80, "hostPort": 31500}]}`
	noPorts     = `"container": {"portMappings": []}`
)

// summary returns the findings of an item as "name", "name!" (attention) or "name!!" (blocker).
func summary(a *types.Assessment, id string) string {
	var names []string
	for _, f := range itemOf(a, id).Findings {
		names = append(names, f.Name+strings.Repeat("!", 2-severityRank[f.Severity]))
	}
	return strings.Join(slices.Compact(names), " ")
}

func itemOf(a *types.Assessment, id string) types.AssessedItem {
	return a.Items[slices.IndexFunc(a.Items, func(item types.AssessedItem) bool { return item.ID == id })]
}

var withGateway = Environment{Network: Network{HasGateway: true}}

func TestChecks(t *testing.T) {
	const same = "same"
	for _, c := range []struct{ fields, other, want, wantWithGateway string }{
		{"", "", "", same},
		{variable("org.apache.mesos.Main spring.cloud.consul.enabled /etc/mesos.conf"), "", "", same},
		{variable("http://leader.mesos/state"), "", "mesos-api!", same},
		{variable("master.mesos.example.com"), "", "mesos-api!", same},
		{variable("_leader._tcp.mesos"), "", "mesos-api!", same},
		{`"args": ["--master", "zk://a:2181,b:2181/mesos"]`, "", "mesos-api!", same},
		{`"cmd": "curl 10.0.0.1:5050/state"`, "", "mesos-api!", same},
		{`"env": {"MY_MESOS_MASTER": "a"}`, "", "mesos-api!", same},
		{`"labels": {"DCOS_PACKAGE_FRAMEWORK_NAME": "spark"}`, "", "mesos-api!", same},
		{hostPath("/opt/mesosphere/lib"), "", "mesos-api!", same},
		{hostPath("/var/run/docker.sock"), "", "docker-socket!", same},
		{parameter("volume", "/usr/bin/docker:/bin/docker"), "", "docker-socket!", same},
		{parameter("add-host", "gateway:172.17.42.1"), "", "docker-bridge!", same},
		{hostPath("/srv/data"), "", "host-path!", same},
		{hostPath("/devops/conf"), "", "host-path!", same},
		{hostPath("/var/log/../lib/app"), "", "host-path!", same},
		{parameter("mount", "type=bind,src=/srv,dst=/srv"), "", "host-path!", same},
		{parameter("volume=/srv:/srv", ""), "", "host-path!", same},
		{hostPath("/etc/localtime"), "", "host-path", same},
		{hostPath("conf"), "", "ephemeral-data!", same},
		{hostPath("/tmp"), "", "host-path!", same},
		{`"cmd": "java -jar a.jar", "container": {"type": "MESOS", "docker": null}`, "", "no-image!", same},
		{hostNetwork + "," + variable("localhost:10004"), "", "local-service!", same},
		{variable("localhost:10004"), "", "", same},
		{`"cmd": "run --consul $HOST:8500"`, "", "local-service!", same},
		{parameter("log-driver", "gelf"), "", "log-driver!", same},
		{parameter("log-driver", "json-file"), "", "", same},
		{parameter(" --Log-Driver", "gelf"), "", "log-driver!", same},
		{parameter("Volume", "/srv:/srv"), "", "host-path!", same},
		{parameter("mount", "type=bind,Source=/srv,dst=/srv"), "", "host-path!", same},
		{parameter("net", "HOST") + "," + variable("[::1]:10004"), "", "local-service!", same},
		{parameter("l", "SERVICE_NAME=web"), "", "registrator!", same},
		{parameter("dns", "198.51.100.1"), "", "local-service!", same},
		{hostNetwork + `, "ports": [10004], "requirePorts": true,` + variable("localhost:10004"), "", "fixed-host-port", same},
		{hostNetwork + `, "ports": [10004], "requirePorts": true,` + variable("localhost:10004,localhost:10005"), "",
			"local-service! fixed-host-port", same},
		{hostPath("/var/run") + "," + variable("unix:///x/docker.sock"), "", "docker-socket! host-path!", same},
		{`"cmd": "docker -H tcp://${HOST}:2375 ps"`, "", "docker-socket!", same},
		{`"cmd": "curl $MESOS_AGENT_ENDPOINT/state"`, "", "mesos-api!", same},
		{`"cmd": "java -Dmesos.master=10.0.0.1"`, "", "mesos-api!", same},
		{`"env": {"mesos_master": "a"}`, "", "mesos-api!", same},
		{`"labels": {"DCOS_PACKAGE_IS_FRAMEWORK": "true"}`, "", "mesos-api", same},
		{`"labels": {"DCOS_PACKAGE_IS_FRAMEWORK": "false", "docs": "http://wiki.marathon.mesos"}`, "", "", same},
		{`"labels": {"db.host": "db.weave.local"}, "cmd": "run $MARATHON_APP_LABEL_DB_HOST"`, "", "weave-name!", same},
		{variable("janitorial -Dlogging.level.org.springframework.cloud.consul=INFO"), "", "", same},
		{variable("db.marathon.mesos.example.com"), "", "other-framework!", same},
		{`"container": {"docker": {"image": "mesosphere/janitor"}}`, "", "mesos-api!", same},
		{`"container": {"docker": {"image": "gitlab.example.com:5050/shop/web"}}`, "", "", same},
		{`"container": {"docker": {"image": "localhost:5000/web"}}`, "", "registry-name!", same},
		{`"container": {"docker": {"image": "172.17.0.1:5000/web"}}`, "", "registry-name!", same},
		{strings.Replace(vip("/web:80"), "VIP_0", "vip_0", 1), "", "vip!", same},

		{variable("jdbc:pg://DB.Marathon.Mesos:5432"), "", "mesos-dns-name!", "mesos-dns-name"},
		{`"cmd": "curl ${NAME}.marathon.slave.mesos."`, "", "mesos-dns-name!", "mesos-dns-name"},
		{variable("db.marathon.l4lb.thisdcos.directory:5432"), "", "dcos-name!", "dcos-name"},
		{variable("db.marathon.autoip.dcos.thisdcos.directory"), "", "dcos-name!", "dcos-name"},
		{variable("db.marathon.l4lb.thisdcos.directory") + "," + parameter("dns", "10.0.0.1"), "", "dcos-name!", same},
		{variable("db.marathon.containerip.dcos.thisdcos.directory"), "", "dcos-name! container-address!",
			"container-address! dcos-name"},
		{variable("broker.kafka.l4lb.thisdcos.directory"), "", "other-framework!", same},
		{variable("broker-0.kafka.mesos"), "", "other-framework!", same},
		{variable("redis.service.consul"), "", "consul-name!", same},
		{parameter("hostname", "web.weave.local"), "", "weave-name!", same},
		{`"container": {"docker": {"image": "registry.marathon.mesos:5000/web"}}`, "", "registry-name!", same},
		{"", variable("web-shop.marathon.mesos"), "called-by-name!", "called-by-name"},
		{"", variable("_http._web.shop._tcp.marathon.mesos"), "called-by-name!", "called-by-name"},
		{"", variable("web-shop.marathon.agentip.dcos.thisdcos.directory"), "called-by-name!", "called-by-name"},
		{"", variable("old-web-shop.marathon.mesos"), "", same},
		{vip("/web:80"), "", "vip!", "vip"},
		{vip("/web:80"), vip("/web:80"), "vip!", "vip"},
		{vip("/web:80"), vip("/web:81"), "vip!", same},
		// T-67: the VIPs that pods cannot use.
		{vip("1.2.3.4:80"), "", "vip!", same},
		{twoVIPs("tcp"), "", "vip!", "vip! vip"},
		{twoVIPs("udp"), "", "vip!", "vip"},
		{variable("b.marathon.l4lb.thisdcos.directory"), twoVIPs("tcp"), "dcos-name!", "vip! dcos-name"},
		{vip("no port"), "", "vip!", same},
		{vip("/web:80") + `, "labels": {"STADION_SERVICE": "none"}`, "", "vip!", same},
		{variable("http://1.2.3.4:80/"), vip("1.2.3.4:80"), "vip!", same},
		{variable("db.marathon.l4lb.thisdcos.directory"), vip("/db:1") + `, "labels": {"STADION_SERVICE": "headless"}`,
			"dcos-name!", "vip! dcos-name"},
		{`"networks": [{"mode": "container", "name": "dcos"}]`, "", "container-address!", same},
		{variable("other.marathon.mesos"), noPorts, "mesos-dns-name! container-address!", "container-address! mesos-dns-name"},
		{variable("other.marathon.mesos:80"), "", "mesos-dns-name! container-port!", "container-port! mesos-dns-name"},
		{"", variable("http://web-shop.marathon.mesos:80/"), "called-by-name! container-port!", "container-port! called-by-name"},
		{variable("other.marathon.mesos:80"), `"labels": {"HAPROXY_0_PORT": "80"}`, "mesos-dns-name!", "mesos-dns-name"},
		{`"env": {"SERVICE_80_NAME": "web"}`, "", "registrator!", same},
		{parameter("label", "SERVICE_TAGS=a,b"), "", "registrator!", same},
		{`"env": {"SERVICE_NAME": "web"}, "container": {"portMappings": null}`, "", "container-address! registrator!", same},
		{`"env": {"SERVICE_NAME": "web"}, "cmd": "run $PORT0", "container": {"portMappings": null}`, "", "registrator!", same},
		{`"env": {"SERVICE_NAME": "web"},` + noPorts, "", "container-address! registrator!", same},
		{"", variable("web.service.dc1.consul"), "registrator!", same},
		{`"env": {"SERVICE_NAME": "web"}, "container": {"type": "MESOS"}`, "", "registrator!", same},
		{`"labels": {"consul": ""}`, "", "registrator!", same},
		{`"labels": {"DCOS_SERVICE_NAME": "web"}`, "", "admin-router!", same},

		{`"acceptedResourceRoles": ["slave_public"]`, "", "reserved-role!", same},
		{`"acceptedResourceRoles": ["slave_public", "*"]`, "", "", same},
		{`"constraints": [["rack", "GROUP_BY"]]`, "", "constraint!", same},
		{`"constraints": [["hostname", "LIKE", "agent-1"]]`, "", "constraint!", same},
		{`"constraints": [["@engine", "IS", "mesos"]]`, "", "constraint!", same},
		{`"constraints": [["hostname", "UNIQUE"], ["@zone", "GROUP_BY"], ["@engine", "IS", "kubernetes"]]`, "", "", same},
		{`"constraints": [["pool", "UNLIKE", "gpu"]]`, "", "constraint", same},
		{`"gpus": 1`, "", "resources!", same},
		{`"secrets": {"s": {"source": "db/password"}}, "env": {"P": {"secret": "s"}}`, "", "secret!", same},
		{parameter("volume", "uploads:/uploads"), "", "external-volume!", same},
		{`"container": {"volumes": [{"containerPath": "d", "mode": "RW", "external": {"name": "d", "provider": "dvdi"}}]}`, "",
			"external-volume! interruption", same},
		{`"container": {"volumes": [{"containerPath": "d", "mode": "RW", "persistent": {"size": 1}}]}`, "",
			"persistent-volume!", same},
		{`"fetch": [{"uri": "file:///etc/docker.tar.gz"}]`, "", "registry-login", same},
		{`"fetch": [{"uri": "https://example.com/a.zip"}]`, "", "fetch", same},
		{`"container": {"docker": {"image": "cache/redis:7"}}`, "", "ephemeral-data!", same},
		{`"container": {"docker": {"image": "shop/catalog-db"}}`, "", "ephemeral-data!", same},
		{`"container": {"docker": {"image": "shop/redis-exporter"}}`, "", "", same},
		{`"env": {"PGDATA": "/x"},` + hostPath("/etc/localtime"), "", "ephemeral-data! host-path", same},
		{`"container": {"portMappings": [{"containerPort": 5432, "hostPort": 0}]}`, "", "ephemeral-data!", same},
		{parameter("volume", "/data"), "", "ephemeral-data!", same},
		{`"container": {"portMappings": [{"containerPort": 80, "hostPort": 10250}]}`, "", "fixed-host-port! fixed-host-port", same},
		{`"upgradeStrategy": {"minimumHealthCapacity": 0, "maximumOverCapacity": 0}`, "", "interruption", same},
		{`"healthChecks": []`, "", "no-health-check", same},
		{`"container": {"portMappings": [{"containerPort": 80, "hostPort": 80}]}`, "", "fixed-host-port! fixed-host-port", same},
		{fixedPort, "", "fixed-host-port", same},
		{fixedPort, variable("http://10.1.2.3:31500/"), "agent-address! fixed-host-port", same},
		{fixedPort, `"env": {"WEB_HOST": "10.1.2.3", "WEB_PORT": "31500"}`, "agent-address! fixed-host-port", same},
		{fixedPort, variable("http://10.1.2.3:31501/ 8.8.8.8:31500"), "fixed-host-port", same},
		{`"cmd": "run --advertise $LIBPROCESS_IP:$PORT0"`, "", "agent-address!", same},
		{hostNetwork + `, "cmd": "run --advertise $LIBPROCESS_IP:$PORT0"`, "", "", same},
		{`"cmd": "run --metrics $HOST:2003"`, "", "local-service!", same},
		{`"cmd": "curl 169.254.169.254/latest/meta-data"`, "", "local-service!", same},
		{hostNetwork + "," + variable("redis://localhost:6379"), "", "local-service!", same},
		{hostNetwork + "," + variable("localhost:31500"), fixedPort, "local-service!", same},
		{hostNetwork + `, "env": {"DB_HOST": "127.0.0.1"}`, "", "local-service!", same},
		{hostNetwork + `, "env": {"BIND_HOST": "127.0.0.1", "SELF": "http://localhost:8080"}`, "", "", same},
		{`"env": {"VIRTUAL_HOST": "shop.example.com"}`, "", "docker-watcher!", same},
		{parameter("label", "traefik.enable=true"), "", "docker-watcher!", same},
		{variable("billing:8080/api"), "", "short-name!", same},
		{variable("curl billing:8080/users"), "", "short-name!", same},
		{`"env": {"DB_ADDR": "db01:5432"}`, "", "short-name!", same},
		{variable("dns:53/udp"), "", "", same},
		{variable("http://billing/api"), "", "short-name!", same},
		{variable("amqp://me:secret@queue:5672"), "", "short-name!", same},
		{`"env": {"DB_HOST": "db01"}`, "", "short-name!", same},
		{`"env": {"DB_HOST": "db01"},` + parameter("add-host", "db01:10.0.0.1"), "", "", same},
		{`"env": {"DB_HOST": "db01"},` + parameter("dns-search", "example.com"), "", "", same},
		{variable("s3://bucket/a http://localhost/ http://api-${ENV}.example.com http://$API/ https://me:secret@a.example"), "", "", same},
		{`"env": {"OTHER_HOST": "other.marathon.mesos", "OTHER_PORT": "80"}`, "", "mesos-dns-name! container-port!",
			"container-port! mesos-dns-name"},
		{variable("http://other.marathon.mesos/"), "", "mesos-dns-name! container-port!", "container-port! mesos-dns-name"},
		{`"labels": {"HAPROXY_0_VHOST": "web.shop.marathon.mesos"}`, "", "called-by-name! load-balancer", "called-by-name load-balancer"},
		{`"container": {"docker": {"image": "rocker/rstudio"}}`, "", "ephemeral-data!", same},
		{hostNetwork + `, "ports": [5432], "requirePorts": true`, "", "ephemeral-data! fixed-host-port", same},
		{hostPath("uploads") + `, "fetch": [{"uri": "https://example.com/app.conf"}]`, "", "ephemeral-data! fetch", same},
		{hostPath("app.conf") + `, "fetch": [{"uri": "https://example.com/app.conf"}]`, "", "fetch", same},
		{`"labels": {"HAPROXY_GROUP": "external"}`, "", "load-balancer", same},
	} {
		defs := []Definition{app(t, "/shop/web", c.fields), app(t, "/other", c.other)}
		if got := summary(Assess(defs, Environment{}), "/shop/web"); got != c.want {
			t.Errorf("Assess(%s; %s) found %q, want %q", c.fields, c.other, got, c.want)
		}
		if c.wantWithGateway == same {
			c.wantWithGateway = c.want
		}
		if got := summary(Assess(defs, withGateway), "/shop/web"); got != c.wantWithGateway {
			t.Errorf("Assess(%s; %s) with the gateway found %q, want %q", c.fields, c.other, got, c.wantWithGateway)
		}
	}
}

// An image can call its neighbors in Weave by names that its definition does not show.
func TestNeighborsOfWeaveNamesNeedAttention(t *testing.T) {
	a := Assess([]Definition{app(t, "/shop/ui/web", parameter("hostname", "web.weave.local")), app(t, "/shop/edge/router", ""),
		app(t, "/blog/web", "")}, withGateway)
	for id, want := range map[string]string{"/shop/edge/router": "weave-name!", "/blog/web": ""} {
		got := summary(a, id)
		if got != want {
			t.Errorf("Assess() found %q for %s, want %q", got, id, want)
		}
	}
}

func TestIDCanRevealData(t *testing.T) {
	for id, want := range map[string]string{"/influxdb": "ephemeral-data!", "/shop/mongodb": "ephemeral-data!", "/mongo-express": ""} {
		got := summary(Assess([]Definition{app(t, id, "")}, withGateway), id)
		if got != want {
			t.Errorf("Assess() found %q for %s, want %q", got, id, want)
		}
	}
}

func node(name, role string, cpus float64, attributes ...core.Attribute) inspect.Agent {
	return inspect.Agent{AgentInfo: &core.AgentInfo{ID: name, Host: name, Attributes: attributes}, Role: role,
		Total: core.Resources{CPUs: cpus, Mem: 4096}}
}

func TestChecksAgainstNodes(t *testing.T) {
	cordoned := node("cordoned", "", 64, core.Attribute{Name: "rack", Value: "c"})
	cordoned.Closed = true
	shadowed := core.Attribute{Name: "hostname", Value: "same"} // Constraints use the built-in hostname and ignore this attribute.
	env := Environment{HasNodes: true, Nodes: []inspect.Agent{cordoned, node("edge", "public", 32),
		node("a", "", 2, shadowed, core.Attribute{Name: "rack", Value: "a"}),
		node("b", "", 8, shadowed, core.Attribute{Name: "disk", Value: "ssd"})}}
	for _, c := range []struct{ fields, want, wantCommands string }{
		{`"constraints": [["rack", "IS", "a"]]`, "", ""},
		{`"constraints": [["rack", "CLUSTER", "c"]]`, "constraint!", "kubectl label node NODE rack=c"},
		{`"constraints": [["tier", "LIKE", "(web|api)"]]`, "constraint!", "kubectl label node NODE tier=web"},
		{`"constraints": [["tier", "LIKE", "a; rm -rf .*"]]`, "constraint!", "kubectl label node NODE tier=VALUE"},
		{`"constraints": [["$(reboot)", "UNIQUE"]]`, "constraint!", ""},
		{`"constraints": [["@zone", "GROUP_BY"]]`, "constraint!", "kubectl label node NODE topology.kubernetes.io/zone=VALUE"},
		{`"constraints": [["rack", "IS", "a"], ["disk", "IS", "ssd"]]`, "constraint!", ""},
		{`"constraints": [["hostname", "UNIQUE"]], "instances": 2`, "", ""},
		{`"constraints": [["hostname", "UNIQUE"]], "instances": 3`, "constraint!", ""},
		{`"constraints": [["rack", "MAX_PER", "2"]], "instances": 3, "cpus": 0.1`, "constraint!", ""},
		{`"acceptedResourceRoles": ["public"], "cpus": 20`, "", ""},
		{`"acceptedResourceRoles": ["public"], "constraints": [["rack", "IS", "a"]]`, "constraint!", "kubectl label node edge rack=a"},
		{`"acceptedResourceRoles": ["batch"]`, "reserved-role!", "kubectl taint node NODE stadion.io/role=batch:NoSchedule"},
		{`"cpus": 8`, "", ""},
		{`"cpus": 3, "instances": 3`, "resources!", ""},
		{`"constraints": [["hostname", "GROUP_BY", "3"]], "instances": 3`, "constraint!", ""},
		{`"cpus": 9`, "resources!", ""},
		{`"cpus": 4, "constraints": [["rack", "IS", "a"]]`, "resources!", ""},
		{`"gpus": 1`, "resources!", ""},
	} {
		a := Assess([]Definition{app(t, "/web", c.fields)}, env)
		if got, commands := summary(a, "/web"), strings.Join(a.Commands, "\n"); got != c.want || commands != c.wantCommands {
			t.Errorf("Assess(%s) = %q with the commands %q, want %q with %q", c.fields, got, commands, c.want, c.wantCommands)
		}
	}
	if got := summary(Assess([]Definition{app(t, "/web", "")}, Environment{HasNodes: true}), "/web"); got != "resources!" {
		t.Errorf("Assess() on a cluster without nodes found %q, want resources!", got)
	}
}

func TestChecksUsePodPatches(t *testing.T) {
	tainted := node("a", "", 8)
	tainted.Taints = []offers.Taint{{Key: "dedicated"}}
	tolerations := []offers.Toleration{{Key: "dedicated"}}
	policies := map[core.PathID]*offers.Policy{"/tolerant": {Tolerations: tolerations},
		"/large": {Tolerations: tolerations, Overhead: core.Resources{CPUs: 8}}}
	env := Environment{HasNodes: true, Nodes: []inspect.Agent{tainted},
		PolicyOf: func(id core.PathID) *offers.Policy { return policies[id] }}
	for _, c := range []struct{ id, want string }{{"/tolerant", ""}, {"/other", "resources!"}, {"/large", "resources!"}} {
		if got := summary(Assess([]Definition{app(t, c.id, "")}, env), c.id); got != c.want {
			t.Errorf("Assess(%s) on a tainted node found %q, want %q", c.id, got, c.want)
		}
	}
}

func TestBaselineNeedsRoutesToPods(t *testing.T) {
	for _, isRouted := range []bool{false, true} {
		env := Environment{IsBaseline: true, Network: Network{IsRouted: isRouted}}
		got := summary(Assess([]Definition{app(t, "/web", `"labels": {"HAPROXY_GROUP": "external"}`)}, env), "/web")
		if strings.Contains(got, "container-address!") == isRouted {
			t.Errorf("Assess() with IsRouted=%t found %q, want container-address only without routes", isRouted, got)
		}
	}
}

func TestChecksAgainstLookups(t *testing.T) {
	const secret = `"secrets": {"s": {"source": "db/password"}}`
	const login = `"fetch": [{"uri": "file:///.dockercfg"}]`
	for _, c := range []struct {
		fields string
		object inspect.Object
		want   string
	}{
		{secret, inspect.Object{Kind: inspect.Secret, State: inspect.ObjectFound}, ""},
		{secret, inspect.Object{Kind: inspect.Secret, State: inspect.ObjectMissing}, "secret!"},
		{secret, inspect.Object{Kind: inspect.Secret}, "secret!"},
		{parameter("volume", "a:/a"), inspect.Object{Kind: inspect.Claim, State: inspect.ObjectFound}, "external-volume!"},
		{parameter("volume", "a:/a"), inspect.Object{Kind: inspect.Claim, State: inspect.ObjectMissing}, "external-volume!"},
		{login, inspect.Object{Kind: inspect.PullSecret, State: inspect.ObjectFound}, "registry-login"},
		{login, inspect.Object{Kind: inspect.PullSecret, State: inspect.ObjectMissing}, "registry-login!"},
	} {
		d := app(t, "/web", c.fields)
		d.Objects = []inspect.Object{c.object}
		if got := summary(Assess([]Definition{d}, Environment{}), "/web"); got != c.want {
			t.Errorf("Assess(%s) with %+v found %q, want %q", c.fields, c.object, got, c.want)
		}
	}
	caller := []Definition{app(t, "/web", variable("db.marathon.mesos"))}
	for isResolved, want := range map[bool]string{true: "", false: "mesos-dns-name!"} {
		env := withGateway
		env.Zones = map[string]bool{"mesos": isResolved}
		if got := summary(Assess(caller, env), "/web"); got != want {
			t.Errorf("Assess() with Zones = %v found %q, want %q", env.Zones, got, want)
		}
	}
	env := withGateway
	env.IsRouted = true
	if got := summary(Assess([]Definition{app(t, "/web", `"env": {"SERVICE_NAME": "a"},`+noPorts)}, env), "/web"); got != "registrator!" {
		t.Errorf("Assess() with routed containers found %q, want only registrator", got)
	}
}

func TestPodsAndJobs(t *testing.T) {
	pod, err := new(definitions.Config).ImportPod([]byte(`{"id": "/pod", "volumes": [{"name": "v", "host": "/srv"}],
		"containers": [{"name": "c", "resources": {"cpus": 1, "mem": 32}, "exec": {"command": {"argv": ["a", "leader.mesos"]}},
		"endpoints": [{"name": "e", "hostPort": 0, "labels": {"VIP_0": "/pod:80"}}]}]}`))
	if err != nil {
		t.Fatal(err)
	}
	task := &core.JobTask{Env: map[string]core.EnvValue{"API": {Value: "pod.marathon.l4lb.thisdcos.directory"}}}
	a := Assess([]Definition{FromSpec(pod.Spec, nil), FromJob(&core.Job{Key: core.Chronos.Key("report"), Task: task}),
		FromJob(&core.Job{Key: core.Workflows.Key("etl"), Workflow: &core.Workflow{
			Steps: []core.WorkflowStep{{Task: task}, {Task: task}, {Job: core.Chronos.Key("report")}}}})}, Environment{})
	for id, want := range map[string]string{"/pod": "mesos-api! host-path! no-image! vip! no-health-check",
		"/report": "no-image! dcos-name!", "/etl": "no-image! dcos-name!"} {
		if got := summary(a, id); got != want {
			t.Errorf("Assess() found %q for %s, want %q", got, id, want)
		}
	}
	if got := itemOf(a, "/report").Findings[1].Field; got != "environmentVariables.API" {
		t.Errorf("the field of a Chronos finding is %q, want environmentVariables.API", got)
	}
	if want := [][]string{{"/pod"}, {"/report"}, {"/etl"}}; !reflect.DeepEqual(a.Order, want) {
		t.Errorf("Order = %v, want %v", a.Order, want)
	}
}

func TestJobWithAmbiguousIDIsNamedByItsKey(t *testing.T) {
	all := []Definition{app(t, "/web", noPorts)}
	for _, key := range []core.JobKey{"chronos/dump", "metronome/dump", "metronome/shop.report", "metronome/web"} {
		all = append(all, FromJob(&core.Job{Key: key, Task: &core.JobTask{}}))
	}

	var got []string
	for _, item := range Assess(all, Environment{}).Items {
		got = append(got, item.ID)
	}
	if want := []string{"/web", "chronos/dump", "metronome/dump", "/shop/report", "metronome/web"}; !slices.Equal(got, want) {
		t.Errorf("the items are %q, want %q", got, want)
	}
}

func TestOrderAndCallers(t *testing.T) {
	hidden := app(t, "/hidden", variable("db-data.marathon.mesos"))
	hidden.IsContext, hidden.IsHidden = true, true
	a := Assess([]Definition{hidden, app(t, "/data/db", ""), app(t, "/data-other", ""), {ID: "/broken", Invalid: "bad"},
		app(t, "/a", variable("b.marathon.mesos")), app(t, "/b", variable("a.marathon.mesos db-data.marathon.mesos")),
		app(t, "/front", `"dependencies": ["/a", "/data", "/broken"]`)}, Environment{})
	if want := [][]string{{"/data-other"}, {"/data/db"}, {"/a", "/b"}, {"/front"}}; !reflect.DeepEqual(a.Order, want) {
		t.Errorf("Order = %v, want %v", a.Order, want)
	}
	if want := (types.AssessmentTotals{Moves: 2, NeedsAttention: 3, CannotMove: 1}); a.Totals != want {
		t.Errorf("Totals = %+v, want %+v", a.Totals, want)
	}
	db := itemOf(a, "/data/db")
	if !slices.Equal(db.Callers, []string{"/b", "/front"}) || !strings.Contains(db.Findings[0].Reason, "may not view") {
		t.Errorf("/data/db = %+v, want the callers /b and /front, and a mention of the hidden caller", db)
	}
	if all := allReports(t, a); strings.Contains(all, "/hidden") {
		t.Errorf("the reports name the hidden app:\n%s", all)
	}
}

func allReports(t *testing.T, a *types.Assessment) string {
	t.Helper()
	var out bytes.Buffer
	for _, err := range []error{WriteText(&out, a, true), WriteHTML(&out, a, time.Time{}), json.NewEncoder(&out).Encode(a)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	return out.String()
}

func TestReportsHideSecrets(t *testing.T) {
	d := app(t, "/web", `"cmd": "run --password hunter1.consul zk://admin:hunter2@zk/mesos", "env": {"API_TOKEN": "hunter3.mesos",
		"DB": "postgres://me:hunter4@db.marathon.mesos/x", "LICENSE": "hunter5hunter5"}`)
	d.Rejection = "denied the value hunter5hunter5"
	env := Environment{Limitations: func(core.RunSpec) (unsupported, dropped offers.Limitations) {
		return offers.Limitations{{Field: "fetch", Reason: "ftp://me:hunter6@host/a is bad", Remedy: "fix it"}}, nil
	}}
	a := Assess([]Definition{d}, env)
	if all := allReports(t, a); strings.Contains(all, "hunter") || !strings.Contains(all, "db.marathon.mesos") {
		t.Errorf("the reports contain a secret or lack the name db.marathon.mesos:\n%s", all)
	}
	if f := a.Items[0].Findings[0]; f.Name != "unsupported" || f.Field != "fetch" || f.Remedy != "Fix it." {
		t.Errorf("the first finding is %+v, want unsupported at fetch with the remedy of the message", f)
	}
	if names := NamesByZone([]Definition{d}, ""); !reflect.DeepEqual(names, map[string][]string{"mesos": {"db.marathon.mesos"}}) {
		t.Errorf("NamesByZone() = %v, want only db.marathon.mesos", names)
	}
}

func TestReportsEscapeDefinitions(t *testing.T) {
	const attack = "<script src=//evil>\x1b[2J"
	a := Assess([]Definition{{ID: attack, Source: attack, Invalid: attack}, app(t, "/db", hostPath("/<script>")),
		app(t, "/web", variable("db.marathon.mesos"))}, Environment{})
	var page, text bytes.Buffer
	if err := WriteHTML(&page, a, time.Time{}); err != nil || strings.Contains(page.String(), "<script") ||
		strings.Count(page.String(), `class="arrow"`) != 1 || strings.Contains(page.String(), "ZgotmplZ") {
		t.Errorf("WriteHTML() = %v, want an escaped page with one arrow:\n%s", err, &page)
	}
	if err := WriteText(&text, a, true); err != nil || strings.Contains(text.String(), "\x1b") {
		t.Errorf("WriteText() = %q, %v, want no escape character", &text, err)
	}
}

func TestChecksAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../cmd/stadion/docs/reference-assessment.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range checks {
		if !bytes.Contains(page, []byte("| `"+c.name+"` |")) || meanings[c.name] == "" {
			t.Errorf("reference-assessment.md or meanings.go has no row for the check %s", c.name)
		}
	}
}
