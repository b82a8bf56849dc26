package reach

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"stadion/core"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/types"
)

type services = types.GatewayServices

var (
	external = []string{"external"}
	allPorts = types.PortRanges{{First: 1, Last: 65535}}
)

func newCluster(engine core.Engine, gateways ...*services) *Cluster {
	return &Cluster{
		Gateways:        gateways,
		Framework:       "marathon",
		HasMesos:        engine == core.Mesos,
		EngineOf:        func(core.RunSpec) core.Engine { return engine },
		HasPrivatePorts: func(core.RunSpec) bool { return len(gateways) == 1 },
		IsChosenPort:    func(port int) bool { return port < 10000 },
		HasName:         func(name string) bool { return name == "db-shop" || name == "/db" || name == "/db:5432" },
		VisibleVIPs:     func() []string { return []string{"/db:5432"} },

		ProblemOfAgents: func(core.RunSpec) (string, string) { return "", "" },
	}
}

// clusters returns typical installations by name.
func clusters() map[string]*Cluster {
	kubernetes := core.ParseEngine("kubernetes")
	chart := services{Groups: external, Domain: "localhost", HTTPPort: 80, DNSDomain: "mesos", IsInCluster: true}
	opened := chart
	opened.HTTPSPort, opened.TCPPorts, opened.Traefik = 443, allPorts, true
	internal := opened
	internal.Groups = []string{"internal"}
	failover := newCluster(core.Mesos, &chart)
	failover.IsIncomplete = true

	return map[string]*Cluster{
		"chart":  newCluster(kubernetes, &chart),
		"opened": newCluster(kubernetes, &opened, &internal),
		"bare":   newCluster(kubernetes),
		"dev": newCluster(core.Mesos,
			&services{Groups: []string{"*"}, Domain: "localhost", HTTPPort: 8090, DNSDomain: "mesos", IsEmbedded: true}),
		"edge": newCluster(core.Mesos,
			&services{Groups: external, HTTPPort: 80, HTTPSPort: 443, TCPPorts: allPorts, UDPPorts: allPorts}),
		"agents":      newCluster(core.Mesos, &services{DNSDomain: "mesos", HasVIPs: true, VIPNetwork: "247.0.0.0/8"}),
		"marathon-lb": newCluster(core.Mesos),
		"failover":    failover,
	}
}

func decode(t *testing.T, fields string) core.RunSpec {
	t.Helper()
	config := &definitions.Config{}
	imported, err := config.ImportApp([]byte(`{"id": "/web", "container": {"type": "DOCKER", "docker": {"image": "web"}}, ` + fields + `}`))
	if err != nil {
		t.Fatal(err)
	}
	return imported.Spec
}

const (
	group = `"HAPROXY_GROUP": "external"`
	host  = `"HAPROXY_0_VHOST": "web.example"`
	https = `"HAPROXY_0_REDIRECT_TO_HTTPS": "true"`
	port  = `{"port": 10000}`
)

func routed(ports string, labels ...string) string {
	return `"portDefinitions": [` + ports + `], "labels": {` + strings.Join(labels, ",") + `}`
}

func calling(address string) string { return `"env": {"PEER": "` + address + `"}` }

func TestCheck(t *testing.T) {
	const rule = `"traefik.frontend.rule": "Host:web.example"`
	for _, c := range []struct {
		fields, message string
		affected        string // the clusters that report the message; all others must report nothing
	}{
		{routed(`{"port": 80}`), "", ""},
		{routed(port+`, {"port": 10001}`, group, host), "", ""},
		{routed(`{"port": 10000, "name": "default"}`, group), "", ""},
		{routed(port, host), "host web.example without a group", "chart opened dev edge"},
		{routed(port, host, `"HAPROXY_0_ENABLED": "false"`), "", ""},
		{routed(port, host, `"HAPROXY_GROUP": "external,internal"`), `group "internal"`, "chart edge"},
		{routed(port, group, host, https), "HTTPS", "chart dev"},
		{routed(port, group), "service port 10000", "chart"},
		{routed(port, group, `"HAPROXY_0_MODE": "tcp"`), "service port 10000", "chart dev"},
		{routed(`{"port": 5000}`, group, host), "service port 5000", "chart dev"},
		{routed(`{"port": 10000, "protocol": "udp"}`, group), "10000/udp", "chart opened dev"},
		{routed(port+`, {"port": 10001}`, group, host, `"HAPROXY_1_MODE": "tcp"`), "service port 10001", "chart dev"},
		{routed(port, group, host, `"HAPROXY_0_BACKEND_HTTP_OPTIONS": "http-request deny"`), "are denied", "chart opened dev edge"},
		{routed(port, rule), "Traefik labels", "chart dev edge"},
		{routed(port, rule, group, host), "", ""},
		{routed(port, `"traefik.http.routers.web.rule": "Host(a)"`), "Traefik 2", "opened dev"},
		{routed(port) + `, "requirePorts": true`, "host port 10000", "chart"},
		{routed(`{"port": 0, "labels": {"VIP_0": "1.2.3.4:80"}}`), "VIP 1.2.3.4:80", "chart opened bare dev agents"},
		{routed(`{"port": 0, "labels": {"VIP_0": "247.2.3.4:80"}}`), "VIP 247.2.3.4:80", "chart opened bare dev"},
		{calling("db-shop.marathon.mesos:5432"), "no gateway serves DNS", "bare"},
		{calling("_sql._db-shop._tcp.marathon.mesos"), "no gateway serves DNS", "bare"},
		{calling("postgres://db.marathon.l4lb.thisdcos.directory:5432/shop"), "no gateway serves", "bare edge marathon-lb"},
		{calling("marathon-lb.marathon.mesos:10000"), "does not resolve", "chart opened bare dev agents"},
		{calling("zk://master.mesos:2181/a"), "master.mesos", "chart opened bare"},
		{calling("${APP}db.marathon.mesos"), "", ""},
		{calling("${STADION_MEMBER}.db-shop.marathon.mesos"), "names of the members of db-shop", "edge marathon-lb"},
		{calling("${STADION_MEMBER}.db.marathon.l4lb.thisdcos.directory"), "names of the members of db", "edge marathon-lb"},
		{`"cmd": "java org.apache.mesos"`, "", ""},
	} {
		for name, cluster := range clusters() {
			got := cluster.Unserved(decode(t, c.fields))
			isAffected := slices.Contains(strings.Fields(c.affected), name)
			hasMessage := len(got) == 1 && strings.Contains(got[0].String(), c.message)
			if isAffected && !hasMessage {
				t.Errorf("%s: Unserved(%s) = %v, want %q", name, c.fields, got, c.message)
			}
			if !isAffected && len(got) > 0 {
				t.Errorf("%s: Unserved(%s) = %v, want no problem", name, c.fields, got)
			}
		}
	}
}

func TestMissingGroupHasTheSameWordsEverywhere(t *testing.T) {
	spec := decode(t, routed(port, host))
	want := CheckOffline(spec)
	for _, name := range []string{"dev", "edge", "chart"} {
		if got := clusters()[name].Check(spec); !slices.Equal(got, want) {
			t.Errorf("%s: Check() = %v, want %v", name, got, want)
		}
	}

	if got := newCluster(core.Mesos, &services{Groups: []string{"*"}, HTTPPort: 80}).Check(spec); len(got) > 0 {
		t.Errorf("Check() = %v, although a gateway serves all apps", got)
	}
}

func TestURL(t *testing.T) {
	for _, c := range []struct{ cluster, fields, want string }{
		{"chart", routed(port, group, host, `"HAPROXY_0_PATH": "/api"`), "http://web.example/api"},
		{"dev", routed(port, group, host), "http://web.example:8090"},
		{"edge", routed(port, group, host, https), "https://web.example"},
		{"chart", routed(port, group, host, https), ""},
		{"edge", routed(port, host), ""},
	} {
		if got := clusters()[c.cluster].URL(decode(t, c.fields)); got != c.want {
			t.Errorf("%s: URL(%s) = %q, want %q", c.cluster, c.fields, got, c.want)
		}
	}
}

func TestMistypedVIP(t *testing.T) {
	const zone = ".marathon.l4lb.thisdcos.directory"
	for address, want := range map[string]string{
		"db" + zone:                "",
		"db" + zone + ":$PORT":     "",
		"db" + zone + ":543${N}":   "",
		"db" + zone + ":5433/shop": "has no port 5433; use the port 5432",
		"dbb" + zone:               "use the similar name db" + zone,
		"mq" + zone:                "no app has that VIP; give",
	} {
		got := clusters()["dev"].Check(decode(t, calling(address)))
		if (len(got) == 0) != (want == "") || len(got) > 0 && !strings.Contains(got[0].String(), want) {
			t.Errorf("Check(%s) = %v, want %q", address, got, want)
		}
	}
}

func TestRemedyNamesTheServicePortsOfTheServingGateway(t *testing.T) {
	for group, want := range map[string]string{"external": "gateway.servicePorts", "internal": "gateway.internal.servicePorts"} {
		cluster := newCluster(core.Mesos, &services{Groups: []string{group}, HTTPPort: 80, IsInCluster: true})
		got := cluster.Check(decode(t, routed(port, `"HAPROXY_GROUP": "`+group+`"`)))
		if len(got) != 1 || !strings.Contains(got[0].Remedy, want) {
			t.Errorf("Check() for the group %s = %v, want a remedy with %s", group, got, want)
		}
	}
}

func TestCheckLabels(t *testing.T) {
	const (
		lb      = group + "," + host + ","
		traefik = `"traefik.frontend.rule": "Host:a",`
		acl     = lb + `"HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL": `
		all     = "marathon-lb agents edge opened"
	)
	for _, c := range []struct {
		labels, affected string
		affectsAccess    bool
	}{
		{lb + `"HAPROXY_0_AUHT": "a"`, all, true},
		{lb + `"HAPROXY_AUTH": "a"`, all, true},
		{lb + `"HAPROXY_1_AUTH": "a"`, all, true},
		{lb + `"HAPROXY_O_AUTH": "a"`, all, true},
		{lb + `"HAPORXY_0_AUTH": "a"`, all, true},
		{lb + `"haproxy_0_auth": "a"`, all, true},
		{lb + `"HAPROXY_0_ALLOWED_ACL": "a"`, all, true},
		{lb + `"HAPROXY_0_AUTH": "user:password"`, all, true},
		{lb + `"HAPROXY_0_AUTH": "realm:user:abcdefghijklm"`, "edge opened", true},
		{acl + `"10.0.0.0/8,11.0.0.0/8"`, all, true},
		{acl + `"-f /etc/office.lst"`, "edge opened", true},
		{lb + `"HAPROXY_0_BACKEND_HTTP_OPTIONS": "http-request deny"`, "edge opened", true},
		{host + `, "HAPROXY_GROUP": "legacy", "HAPROXY_0_BACKEND_HTTP_OPTIONS": "http-request deny"`, "", false},
		{lb + `"HAPROXY_0_STIKY": "true"`, all, false},
		{lb + `"HAPROXY_0_PAHT": "/a"`, all, false},
		{lb + `"HAPROXY_0_BALANCE": "lestconn"`, all, false},
		{lb + `"HAPROXY_0_BALANCE": "static-rr"`, "edge opened", false},
		{lb + `"PROXY_AUTH": "a", "NOPROXY_HOST": "a", "traffic.weight": "1"`, "", false},

		{traefik + `"traefik.frontend.whiteList.sourceRange": "10.0.0.0/8"`, "opened", true},
		{traefik + `"traefik.frontend.whiteList.sourceRang": "10.0.0.0/8"`, all, true},
		{traefik + `"traefik.http.routers.a.rule": "Host(a)"`, "opened", true},
		{`"traefik.frontend.rule": "Hots:a"`, all, false},
		{`"traefik.frontend.rule": "Host:a;Method:GET"`, "opened", false},
		{`"treafik.frontend.rule": "Host:a"`, all, false},
		{`"traefik.http.routers.a.rule": "Host(a)", "traefik.http.services.a.loadbalancer.server.port": "80"`, "opened", false},
	} {
		for name := range strings.FieldsSeq(all) {
			got := clusters()[name].CheckLabels(decode(t, routed(port, c.labels)))
			want := strings.Count(c.affected, name)
			if len(got) != want || (want == 1 && got[0].AffectsAccess != c.affectsAccess) {
				t.Errorf("%s: CheckLabels(%s) = %#v, want %d with AffectsAccess = %t", name, c.labels, got, want, c.affectsAccess)
			}
		}
	}
}

func TestOnlyNeededServicePortsAreOpen(t *testing.T) {
	const two = `{"port": 10000}, {"port": 2222}`
	const password = `"HAPROXY_0_AUTH": "realm:anna:$1$salt$0123456789012345678901"`
	gateway := &services{Groups: external, Traefik: true, Domain: "example", HTTPPort: 80, HTTPSPort: 443,
		TCPPorts: allPorts, UDPPorts: allPorts, OnlyNeededPorts: true}
	cluster := newCluster(core.Mesos, gateway)

	for _, c := range []struct{ fields, open, remedy string }{
		{routed(two, group), "10000/tcp 2222/tcp", ""},
		{routed(port, group, host), "", ""},
		{routed(port, group, password), "", ""},
		{routed(port, group, `"traefik.frontend.rule": "Host:web.example"`), "", ""},
		{routed(port, group, host, `"HAPROXY_0_PORT": "8000"`), "", "use the app's host"},
		{routed(port, group, host, `"HAPROXY_0_MODE": "tcp"`), "10000/tcp", ""},
		{routed(two, group, host), "", "add the label HAPROXY_1_MODE=tcp"},
		{routed(two, group, host, `"HAPROXY_1_MODE": "tcp"`), "2222/tcp", ""},
		{routed(`{"port": 10000, "protocol": "udp,tcp"}`, group, host), "10000/udp", ""},
	} {
		spec := decode(t, c.fields)

		var open []string
		for _, e := range cluster.proxiesFor(routing.StateWithoutTasks(spec))[0].entrances {
			for _, p := range e.ServicePorts {
				open = append(open, fmt.Sprintf("%d/%s", p.Port, p.Protocol))
			}
		}

		remedy := ""
		for _, p := range cluster.Unserved(spec) {
			remedy, _, _ = strings.Cut(p.Remedy, ",")
		}

		if strings.Join(open, " ") != c.open || remedy != c.remedy {
			t.Errorf("%s: open ports = %q with the remedy %q, want %q and %q", c.fields, open, remedy, c.open, c.remedy)
		}
	}
}

func TestRoutesAreUnservedWithoutTheRequiredGateway(t *testing.T) {
	site := decode(t, `"labels": {`+group+`, `+host+`}`)
	for name, want := range map[string]bool{"bare": true, "marathon-lb": false} {
		c := clusters()[name]
		c.LacksGatewayPod = true
		if got := fmt.Sprint(c.Unserved(site)); strings.Contains(got, "no gateway is registered") != want {
			t.Errorf("Unserved() in the cluster %s = %s, want a missing gateway: %t", name, got, want)
		}
	}
}

func TestMemberOnKubernetesNeedsItsContainerPort(t *testing.T) {
	for containerPort, want := range map[int]int{2380: 0, 8080: 1} {
		app := decode(t, calling("${STADION_MEMBER}.db.marathon.l4lb.thisdcos.directory:2380")).(*core.App)
		app.Networks = []core.Network{{Mode: core.NetworkBridge}}
		app.Container.Volumes = []core.AppVolume{{Persistent: &core.PersistentVolume{Size: 1}}}
		app.Container.PortMappings = []core.PortMapping{{ContainerPort: containerPort, Labels: map[string]string{"VIP_0": "/db:2380"}}}

		if got := clusters()["chart"].Unserved(app); len(got) != want {
			t.Errorf("with the container port %d, Unserved() = %v", containerPort, got)
		}
	}
}

// A suspended app has no members, but the names of its peers return before its next task starts.
func TestSuspendedAppMayMentionItsOwnMembers(t *testing.T) {
	for name, want := range map[string]int{"db": 0, "other": 1} {
		app := decode(t, calling("${STADION_MEMBER} 1."+name+".marathon.l4lb.thisdcos.directory:5432")).(*core.App)
		app.Instances, app.Networks = 0, []core.Network{{Mode: core.NetworkBridge}}
		app.Container.Volumes = []core.AppVolume{{Persistent: &core.PersistentVolume{Size: 1}}}
		app.Container.PortMappings = []core.PortMapping{{ContainerPort: 5432, Labels: map[string]string{"VIP_0": "/db:5432"}}}

		if got := clusters()["dev"].Unserved(app); len(got) != want {
			t.Errorf("with a member of %s, Unserved() = %v, want %d problems", name, got, want)
		}
	}
}
