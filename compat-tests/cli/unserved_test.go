package cli

import "testing"

func TestUnservedRoutesAreReported(t *testing.T) {
	s, _ := startServerAndShell(t, "--simulated", "--gateway_http", "127.0.0.1:0", "--gateway_dns", "127.0.0.1:0")
	const noGroup = `production gateway does not serve the host web.example without a group`
	s.write("web.json", app("/shop/web", `,"labels":{"HAPROXY_0_VHOST":"web.example"}`))
	s.until("stadion validate web.json 2>&1", noGroup)
	s.run("stadion validate web.json --offline --strict", 2, noGroup)
	s.run("stadion deploy web.json"+wait+" 2>&1", 0, noGroup, `Done .*but not everything is served`, `may not work.*\s*\z`)
	for _, command := range []string{"why /shop/web", "why /shop", "show /shop/web", "list"} {
		s.run("stadion "+command, 0, noGroup)
	}

	const labels = `,"labels":{"HAPROXY_GROUP":"external","HAPROXY_0_VHOST":"web.example"}`
	s.write("web.json", app("/shop/web", labels))
	s.run("stadion deploy web.json --strict"+wait, 0, `^http://web.example:\d+`, `!may not work`)
	s.run("stadion set /shop/web mem=20 --dry-run", 0, `!warning`)
	s.write("web.json", app("/shop/web", labels+`,"portDefinitions":[{"port":10102}]`))
	s.run("stadion validate web.json --strict", 2, `no gateway opens the service port 10102`)

	s.write("db.json", app("/db", `,"portDefinitions":[{"labels":{"VIP_0":"/db:5432"}}]`))
	s.write("caller.json", app("/caller", `,"container":{"docker":{"image":"a"}},"env":{"DB":"db.marathon.l4lb.thisdcos.directory"}`))
	s.run("stadion validate caller.json --strict", 2, `no app has that VIP`)
	s.run("stadion validate caller.json db.json --strict && stadion deploy caller.json db.json --dry-run --strict", 0)

	s.write("dump.json", `{"id":"dump","run":{"cpus":0.1,"mem":32,"disk":0,"docker":{"image":"a"},`+
		`"cmd":"pg_dump -h db.marathon.l4lb.thisdcos.directory"}}`)
	s.run("stadion validate dump.json --strict", 2, `no app has that VIP`)
	s.run("stadion validate dump.json db.json --strict && stadion deploy dump.json db.json --dry-run --strict", 0)
}

func TestValidateChecksFilesTogether(t *testing.T) {
	s, _ := startServerAndShell(t, "--simulated")
	s.write("a.json", app("/a", `,"dependencies":["/b"]`))
	s.write("b.json", app("/b", ""))
	s.run("stadion deploy a.json b.json"+wait, 0)

	s.write("a.json", app("/a", `,"dependencies":[]`))
	s.write("b.json", app("/b", `,"dependencies":["/a"]`))
	s.run("stadion validate b.json", 2, `would reject`)
	s.run("stadion validate a.json b.json", 0)
}

func TestValidateFailsIfTheServerRejects(t *testing.T) {
	s, _ := startServerAndShell(t, "--simulated")
	s.write("db.json", app("/shop/db", `,"container":{"type":"MESOS","volumes":[{"containerPath":"d","mode":"RW","persistent":{"size":1}}]}`))
	s.run("stadion validate db.json", 2, `would reject the app /shop/db`, `!is valid`)
	s.run("stadion validate db.json --offline --strict", 0, `persistent volume but no role`)
}

func TestForeignFormatsGetOneSentence(t *testing.T) {
	s := newShell(t, "")
	s.write("compose.yaml", "services:\n  web: {image: nginx}\n")
	s.run("stadion validate compose.yaml --offline", 2, `Docker Compose file`, `!warning`)
}

func TestLabelsOfTraefik2PassWithoutAGateway(t *testing.T) {
	s := newShell(t, "")
	s.write("web.json", app("/web", `,"labels":{"traefik.enable":"true","traefik.http.routers.web.rule":"Host(a)",`+
		`"traefik.http.services.web.loadbalancer.server.port":"80"}`))
	s.run("stadion validate web.json --offline --strict", 0, `!warning`)
}
