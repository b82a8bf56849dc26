package assess

import (
	"reflect"
	"testing"
)

func search(domain, fields string) string { return parameter("dns-search", domain) + "," + fields }

// TestShortNames checks the findings, with the gateway, of a caller and of the app /shop/db. That app is in bridge mode.
func TestShortNames(t *testing.T) {
	const name, called = "mesos-dns-name", "called-by-name"
	for _, c := range []struct{ caller, db, wantCaller, wantDB string }{
		{search("marathon.mesos", variable("db-shop")), "", name, called},
		{search("Marathon.Mesos.", `"cmd": "run --peers=a,DB.shop"`), "", name, called},
		{search("marathon.mesos", variable("pg://me:x@db-shop:80/a")), "", "container-port! " + name,
			"container-port! " + called},
		{search("marathon.mesos", `"args": ["wait-for", "db-shop"]`), noPorts, "container-address! " + name,
			"container-address! " + called},
		{search("shop.marathon.mesos", `"env": {"DB_HOSTNAME": "db"}`), "", name, called},
		{search("mesos", variable("db-shop.marathon")), "", name, called},
		{search("slave.mesos", variable("db-shop.marathon")), "", name, called},
		{search("marathon.l4lb.thisdcos.directory", variable("pg:5432")), vip("/pg:5432") +
			`, "labels": {"STADION_SERVICE": "none"}`, "vip! dcos-name", "vip!"},
		{search("l4lb.thisdcos.directory", variable("pg.marathon:5432")), vip("/pg:5432"), "dcos-name", "vip"},
		{search("service.consul", variable("pg:5432")), `"env": {"SERVICE_NAME": "pg"},` + noPorts,
			"consul-name! container-address!", "container-address! registrator!"},
		{search("consul", variable("a")), "", "consul-name!", ""},
		{search("mesos", variable("http://leader/state")), "", "mesos-api! " + name, ""},
		{search("mesos", `"env": {"ZK_HOSTS": "master"}`), "", "mesos-api! " + name, ""},
		{search("mesos", variable("broker-0.kafka:9092")), "", "other-framework! " + name, ""},
		{search("marathon.mesos.example.com", variable("a")), "", "other-framework!", ""},
		{search("dcos", variable("a")), "", "dcos-host!", ""},

		// These definitions do not call /shop/db or a Mesos master.
		{variable("db-shop:80"), "", "", ""},
		{search("example.com", variable("db-shop:80")), "", "", ""},
		{search("mesos", variable("db-shop:80 https://example.com:443 localhost:80")), "", name, ""},
		{search("mesos", `"cmd": "git checkout master", "env": {"START_AS": "leader"}`), "", name, ""},
		{search("marathon.mesos", `"cmd": "db-shop /opt/db-shop --db-shop db-shop=1 $db-shop db-shop/bin"`), "", name, ""},
		{search("marathon.mesos", variable("db-shop://db-shop:1@db-shop.example.com/db-shop")), "", name, ""},
		{search("marathon.mesos", `"env": {"DB_USER": "db-shop", "DB_NAME": "db-shop"}`), "", name, ""},
		{`"container": {"docker": {"parameters": [{"key": "dns-search", "value": "marathon.mesos"},
			{"key": "add-host", "value": "db-shop:10.0.0.1"}]}},` + variable("db-shop:80"), "", name, ""},
	} {
		a := Assess([]Definition{app(t, "/web", c.caller), app(t, "/shop/db", c.db)}, withGateway)
		if caller, db := summary(a, "/web"), summary(a, "/shop/db"); caller != c.wantCaller || db != c.wantDB {
			t.Errorf("Assess(%s; %s) found %q and %q, want %q and %q", c.caller, c.db, caller, db, c.wantCaller, c.wantDB)
		}
	}
}

// A zone itself has no address, and the cluster's DNS is not expected to serve the machines of DC/OS.
func TestNamesByZoneExpandsShortNames(t *testing.T) {
	defs := []Definition{app(t, "/web", search("mesos", variable("db.marathon m1.dcos"))), app(t, "/db", "")}
	if got, want := NamesByZone(defs, ""), map[string][]string{"mesos": {"db.marathon.mesos"}}; !reflect.DeepEqual(got, want) {
		t.Errorf("NamesByZone() = %v, want %v", got, want)
	}
}

func TestAddressesOfMachines(t *testing.T) {
	image := func(name string) string { return `"container": {"docker": {"image": "` + name + `"}}` }
	for fields, want := range map[string]string{
		variable("172.18.0.1"):                    "docker-bridge!",
		variable("http://172.31.0.1:8500"):        "docker-bridge!",
		variable("172.31.254.1"):                  "docker-bridge!",
		variable("http://host.docker.internal:1"): "docker-bridge!",
		parameter("dns", "172.20.0.1"):            "docker-bridge!",
		`"cmd": "ip addr show docker0 | head"`:    "docker-bridge!",
		image("172.19.0.1:5000/web"):              "registry-name!",
		variable("172.18.0.10 172.18.5.1 172.16.0.1 172.32.0.1 192.168.0.1 1.172.18.0.1 docker0.example.com"): "",
		parameter("add-host", "host.docker.internal:10.0.0.1") + "," + variable("host.docker.internal"):       "",

		variable("m1.dcos"):                     "dcos-host!",
		`"cmd": "ping -c1 A12.DCOS."`:           "dcos-host!",
		variable("https://me@shop.dcos/a"):      "dcos-host!",
		variable("a.example:2181,zk.dcos:2181"): "dcos-host!",
		`"env": {"DB_HOST": "db.dcos"}`:         "dcos-host!",
		variable("ready.spartan"):               "dcos-host!",
		image("boot.dcos:5000/web"):             "registry-name!",
		image("shop/web.dcos:1"):                "",
		variable("com.mesosphere.dcos ~/.dcos /etc/m1.dcos https://docs.dcos.io -Dlog.dcos=1 m1.dcos.example.com"): "",
	} {
		if got := summary(Assess([]Definition{app(t, "/web", fields)}, withGateway), "/web"); got != want {
			t.Errorf("Assess(%s) found %q, want %q", fields, got, want)
		}
	}
}
