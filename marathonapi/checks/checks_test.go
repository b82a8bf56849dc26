package checks

import (
	"encoding/json"
	"strings"
	"testing"

	"stadion/core"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/definitions/editable"
)

func decode(t *testing.T, text string) Definition {
	t.Helper()
	config := &definitions.Config{}
	kind := schema.KindOf(editable.Definition(text).Map())
	if kind.IsJob() {
		job, err := jobfile.Decode(editable.Definition(text), config, core.Timestamp(1))
		if err != nil {
			t.Fatalf("decode %s: %v", text, err)
		}
		return Job(job, "")
	}

	read := config.ImportApp
	if kind == schema.Pod {
		read = config.ImportPod
	}
	imported, err := read([]byte(text))
	if err != nil {
		t.Fatalf("decode %s: %v", text, err)
	}
	return Spec(imported.Spec)
}

func app(fields string) string {
	return `{"id": "/a", "cmd": "run", "portDefinitions": [{"port": 0}], "secrets": {"s": {"source": "s"}}, ` + fields + `}`
}

func volumes(list string) string {
	return `"container": {"type": "DOCKER", "docker": {"image": "a"}, "volumes": [` + list + `]}`
}

func withVIP(name string) string {
	return `{"id": "/a", "cmd": "run", "portDefinitions": [{"port": 0, "labels": {"VIP_0": "/` + name + `:80"}}]}`
}

func TestTable(t *testing.T) {
	const uploads = `{"containerPath": "/data", "hostPath": "uploads", "mode": "RW"}`
	const run = `"run": {"cmd": "run", "cpus": 1, "mem": 32`
	const job = `{"id": "a", ` + run

	for _, c := range []struct{ definition, want string }{ // want has the kind and the field of each finding
		{app(`"labels": {"STADION_RATE_LIMT": "1"}`), "value labels.STADION_RATE_LIMT"},
		{app(`"env": {"A": "db-${var.stage}", "B": "${var.stage}", "C": "${HOST}"}`), "value env.A"},
		{app(`"labels": {"${var.key}": "1"}`), "value labels.${var.key}"},
		{job + `, "env": {"A": "${var.stage}"}}}`, "value run.env.A"},
		{`{"name": "a", "command": "run ${var.x}", "schedule": "R//PT1H"}`, "value command"},

		{withVIP(strings.Repeat("a", 63) + ".b"), ""},
		{withVIP("shop/" + strings.Repeat("a", 60)), "vip-name portDefinitions"},

		{job + `}, "schedules": [{"id": "s", "cron": "0 */5 * * * *"}]}`, "schedule schedules"},
		{job + `}, "schedules": [{"id": "s", "cron": "*/5 * * * *"}]}`, ""},
		{job + `}, "schedules": [{"id": "s", "cron": "0 2 1 1 * 2030"}]}`, ""},
		{`{"id": "a", "steps": [{"id": "s", ` + run + `}}], "schedule": {"cron": "0 */5 * * * *"}}`, "schedule schedule"},

		{app(volumes(`{"containerPath": "/a", "hostPath": "/srv/${STAGE}", "mode": "RW"}`)), "value container.volumes.0.hostPath"},
		{app(volumes(`{"containerPath": "/$STAGE", "hostPath": "/mnt/c$", "mode": "RW"}`)), "value container.volumes.0.containerPath"},
		{app(volumes(uploads)), "scratch-volume container.volumes.0.hostPath"},
		{app(volumes(`{"containerPath": "/a", "hostPath": "./a.conf", "mode": "RO"}`)), "scratch-volume container.volumes.0.hostPath"},
		{app(volumes(uploads + `, {"containerPath": "uploads", "mode": "RW", "persistent": {"size": 1}}`)), ""},
		{app(volumes(uploads + `, {"containerPath": "upload", "mode": "RW", "persistent": {"size": 1}}`)),
			"scratch-volume container.volumes.0.hostPath"},
		{app(volumes(uploads) + `, "fetch": [{"uri": "http://a/site.tgz"}]`), ""},
		{app(volumes(uploads) + `, "fetch": [{"uri": "http://a/b", "destPath": "uploads/b"}]`), ""},
		{app(volumes(uploads) + `, "fetch": [{"uri": "http://uploads/docker.tar.gz"}]`), "scratch-volume container.volumes.0.hostPath"},
		{app(volumes(`{"containerPath": "/a", "hostPath": ".", "mode": "RW"}`)), ""},
		{job + `, "docker": {"image": "a"}, "volumes": [` + uploads + `]}}`, "scratch-volume run.volumes"},
		{`{"id": "/a", "containers": [{"name": "c", "resources": {"cpus": 1, "mem": 32}}], "volumes": [{"name": "v", "host": "v"}]}`,
			"scratch-volume volumes.0.host"},

		{app(`"env": {"A": {"secret": "s"}, "B": {"secret": "s"}}`), "secret-variable env.A"},
		{app(`"env": {"A": {"secret": "s"}}, "labels": {"STADION_ENGINE": "kubernetes"}`), ""},
		{app(`"labels": {"STADION_CANARY": "some"}`), "invalid-label labels"},
		{app(`"labels": {"HAPROXY_0_VHSOT": "a"}`), "routing-label labels.HAPROXY_0_VHSOT"},
		{app(`"labels": {"HAPROXY_0_VHOST": "a"}`), "unserved labels"},
	} {
		var got []string
		for _, w := range Run(decode(t, c.definition), nil) {
			got = append(got, w.Kind, w.Field)
			if !strings.HasPrefix(w.Message, "/a") || w.Remedy == "" {
				t.Errorf("the finding %q lacks the ID or a remedy", w)
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("Run(%s) = %q, want %q", c.definition, got, c.want)
		}
	}
}

func TestOnlyChangedFieldsHaveNewFindings(t *testing.T) {
	stored := decode(t, app(`"env": {"A": {"secret": "s"}}`))
	for fields, isExisting := range map[string]bool{
		`"env": {"A": {"secret": "s"}, "B": "b"}, "mem": 64`:  true,
		`"env": {"A": {"secret": "s"}, "B": {"secret": "s"}}`: false,
	} {
		got := Change{From: stored, To: decode(t, app(fields))}.Run()
		if len(got) != 1 || got[0].IsExisting != isExisting {
			t.Errorf("the change to %s has the findings %#v, want one with IsExisting = %t", fields, got, isExisting)
		}
	}
}

func TestEditOfALabelRepeatsItsMistake(t *testing.T) {
	for _, label := range []string{"HAPROXY_0_BACKEND_NETWORK_ALLOW_ACL", "HAPROXY_0_AUTH", "HAPROXY_0_WHITE_LIST", "HAPROXY_0_PASSWORD"} {
		withValue := func(value string) Definition {
			return decode(t, app(`"labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "a", "`+label+`": "`+value+`"}`))
		}

		for value, isExisting := range map[string]bool{"10.0.0.0/8": true, "10.1.0.0/16": false} {
			got := Change{From: withValue("10.0.0.0/8"), To: withValue(value)}.Run()
			if len(got) != 1 || !got[0].AffectsAccess || got[0].IsExisting != isExisting {
				t.Errorf("%s=%s has the findings %#v, want one about access with IsExisting = %t", label, value, got, isExisting)
			}
		}
	}
}

func TestLabelChangesThatNeedForce(t *testing.T) {
	const (
		group      = "HAPROXY_GROUP=external "
		host       = group + "HAPROXY_0_VHOST=a "
		rule       = "traefik.frontend.rule=Host:a "
		router     = "traefik.http.routers.a."
		middleware = "traefik.http.middlewares.m."
	)
	withLabels := func(list string) Definition {
		labels := map[string]string{}
		for pair := range strings.FieldsSeq(list) {
			key, value, _ := strings.Cut(pair, "=")
			labels[key] = value
		}
		encoded, _ := json.Marshal(labels)
		return decode(t, app(`"labels": `+string(encoded)))
	}

	for _, c := range []struct{ from, to, want string }{
		{"", router + "middleware=m", "force"},
		{"", middleware + "ipwhitlist.sourcerange=10.0.0.0/8", "force"},
		{"", middleware + "basicauht.users=a:b", "force"},
		{"", middleware + "ipwhitelist.sourcerang=10.0.0.0/8", "force"},
		{"", middleware + "ipAllowList.sourceRange=10.0.0/8", "force"},
		{"", middleware + "ipWhiteList.sourceRange=10.0.0.0/8,::1", ""},
		{"", middleware + "plugin.basicauht.user=a " + middleware + "headers.customrequestheaders.user=", ""},
		{"", router + "tls.domains[0].main=a " + router + "entryPoints=web " + router + "parentrefs=b", ""},
		{"", router + "priorty=1", "warn"},
		{rule, rule + "traefik.frontend.whiteList.sourceRange=10.0.0.0/33", "force"},

		{host, host + "HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL=", "force"},
		{host, host + "HAPROXY_0_AUTH=", "force"},
		{rule, rule + "traefik.frontend.auth.basic.users=", "force"},
		{host + "HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL=10.0.0.0/8", host, ""},

		{host, group + "HAPROXY_0_VHOST=${DOMAIN}", "force"},
		{host, group + "HAPROXY_0_VHSOT=a", "force"},
		{host, group + "HAPROXY_1_VHOST=a", "force"},
		{host, group + "HAPROXY_0_DOMAIN=a", "force"},
		{host, "HAPROXY_GRUOP=external HAPROXY_0_VHOST=a", "force"},
		{rule, "traefik.frontend.rule=Hots:a", "force"},
		{router + "rule=Host(`a`)", router + "rul=Host(`a`)", "force"},
		{group, group + "HAPROXY_0_VHSOT=a", "warn"},
		{host, group + "HAPROXY_0_VHOST=a,${DOMAIN}", "warn"},
		{host, group + "HAPROXY_0_VHOST=b HAPROXY_0_STIKY=true", "warn"},
		{host, group + "HAPROXY_0_VHOST=b", ""},
		{host, group, ""},
	} {
		got := ""
		findings := Change{From: withLabels(c.from), To: withLabels(c.to)}.Run()
		for _, w := range findings {
			if w.AffectsAccess {
				got += "force"
			} else if w.Kind == kindRoutingLabel {
				got += "warn"
			}
		}
		if got != c.want {
			t.Errorf("the change from %q to %q = %q, want %q; findings: %v", c.from, c.to, got, c.want, findings)
		}
	}
}
