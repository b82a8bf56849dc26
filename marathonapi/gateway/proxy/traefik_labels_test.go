package proxy

import (
	"fmt"
	"net/http"
	"testing"

	"stadion/marathonapi/routing"
)

func tableOfTraefikLabels(labels map[string]string) *routing.Table {
	builder := routing.NewBuilder(routing.Options{Groups: []string{routing.AllGroups}, Traefik: true})
	builder.SetApp(&routing.AppState{ID: "/web", Instances: 1, Labels: labels,
		Definition: &routing.Definition{Ports: []routing.PortDefinition{{TCP: true}}}})
	return builder.Build()
}

// T-12: The expectations follow the source of Traefik 1.7.
func TestTraefikRouteAddsItsHeaders(t *testing.T) {
	table := tableOfTraefikLabels(map[string]string{"traefik.frontend.rule": "Host:web;PathPrefixStrip:/api/"})
	table.Routes[0].Backend.Targets = []routing.Target{httpTarget(t, "a", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.URL.Path, r.Header["X-Forwarded-Prefix"], r.Header["X-Forwarded-Host"], r.Header["X-Real-Ip"],
			len(r.Header["X-Forwarded-Server"]))
	})}
	reply := start(t, table).dial().sendGet("web", "/api/x", "X-Forwarded-Prefix: //evil", "X-Forwarded-Host: evil").readReply()
	expect(t, "path and headers", reply.body, "/x[/api/] [web] [127.0.0.1] 1")
}

func TestTraefikRouteReusesConnections(t *testing.T) {
	table := tableOfTraefikLabels(map[string]string{"traefik.frontend.rule": "Host:web"})
	table.Routes[0].Backend.Targets = []routing.Target{httpTarget(t, "a", echoRemoteAddr)}
	expect(t, "a connection was reused", len(start(t, table).tally(20, "web")) < 20, true)
}

func TestTraefikRedirectKeepsMethod(t *testing.T) {
	f := start(t, tableOfTraefikLabels(map[string]string{"traefik.frontend.rule": "Host:web",
		"traefik.frontend.redirect.entryPoint": "https"}))
	expect(t, "status of a GET", f.get("web", "/").StatusCode, 302)
	expect(t, "status of a POST", f.dial().send("POST / HTTP/1.1\r\nHost: web\r\n\r\n").readReply().StatusCode, 307)
}
