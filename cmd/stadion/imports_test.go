package main

import (
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// mayImport maps each package to the packages of this module that it may import (design.md 3). "" means none.
var mayImport = map[string][]string{
	"core/atomicfile": {},

	"core":           {"core/calendar"},
	"core/cafile":    {},
	"core/calendar":  {},
	"core/envproxy":  {},
	"core/fair":      {"core"},
	"core/redact":    {},
	"core/discovery": {},
	"core/state":     {"core"},
	"core/format":    {"core"},
	"marathonapi/status": {"core", "core/state", "core/explain", "core/format", "core/observed", "deployments", "offers",
		"marathonapi/types", "marathonapi/specdiff"},
	"core/observed":          {"core", "core/discovery", "core/state", "offers", "deployments"},
	"core/machine":           {"core", "core/format", "core/state", "core/observed", "offers", "offers/queue", "deployments"},
	"core/explain":           {"core", "core/format", "core/state", "core/observed", "offers", "deployments"},
	"core/store":             {"core", "core/state"},
	"core/store/etcdtest":    {},
	"core/loop":              {"core", "core/state", "core/machine", "offers"},
	"core/probe":             {"core", "core/machine"},
	"core/secrets":           {"core/machine", "offers"},
	"core/simulation":        {},
	"offers":                 {"core"},
	"offers/queue":           {"core", "core/state", "offers"},
	"offers/inspect":         {"core", "offers"},
	"offers/fence":           {},
	"offers/remoteclock":     {},
	"offers/kubernetes":      {"core", "core/calendar", "offers", "offers/fence", "offers/inspect", "offers/remoteclock"},
	"offers/mesos":           {"core/cafile", "core", "offers", "offers/fence", "offers/inspect", "offers/remoteclock"},
	"offers/minimesos":       {"offers/minimesos/agent"},
	"offers/minimesos/agent": {"offers/fetch"},
	"offers/fetch":           {},
	"deployments":            {"core"},
	"leader":                 {"core/cafile"},
	"marathonapi/render":     {"core", "core/explain", "core/observed", "core/state", "marathonapi/types", "offers"},
	"marathonapi": {"core", "core/format", "marathonapi/render", "marathonapi/status", "marathonapi/ui", "marathonapi/assess",
		"core/state", "core/machine", "core/observed", "core/explain",
		"core/loop", "marathonapi/definitions", "marathonapi/events", "marathonapi/metrics", "marathonapi/auth",
		"marathonapi/jobs", "marathonapi/jobs/dialect", "marathonapi/jobs/metronome", "marathonapi/jobs/chronos",
		"marathonapi/jobs/workflows", "marathonapi/compat", "marathonapi/schema", "marathonapi/ownership",
		"marathonapi/types", "marathonapi/specdiff", "offers/inspect",
		"deployments", "offers"},
	"marathonapi/editable": {"core"},
	"marathonapi/ui": {"marathonapi/editable", "marathonapi/jobs/jobfile", "marathonapi/schema",
		"core", "core/format", "marathonapi/auth", "marathonapi/client",
		"marathonapi/types", "marathonapi/specdiff"},
	"marathonapi/jobs/jobfile": {"marathonapi/editable", "core", "marathonapi/definitions", "marathonapi/jobs/chronos",
		"marathonapi/jobs/dialect", "marathonapi/jobs/metronome", "marathonapi/jobs/workflows", "marathonapi/schema"},
	"marathonapi/schema": {"core", "core/format", "offers", "marathonapi/jobs/chronos", "marathonapi/jobs/metronome",
		"marathonapi/jobs/workflows"},
	"marathonapi/assess":      {"core", "core/discovery", "core/format", "offers", "offers/inspect", "marathonapi/types"},
	"marathonapi/ownership":   {"core", "core/state", "marathonapi/auth", "marathonapi/routing"},
	"marathonapi/auth":        {"marathonapi/routing", "core", "core/state", "marathonapi/types"},
	"marathonapi/sso":         {"core", "core/state", "marathonapi/auth", "marathonapi/types", "marathonapi/ui"},
	"marathonapi/client":      {"core", "core/cafile", "marathonapi/types"},
	"marathonapi/compat":      {"core", "core/state", "marathonapi/auth", "marathonapi/definitions"},
	"marathonapi/events":      {"core", "marathonapi/auth", "marathonapi/definitions"},
	"marathonapi/fixture":     {},
	"marathonapi/types":       {"core"},
	"marathonapi/specdiff":    {"core", "core/format", "marathonapi/types"},
	"marathonapi/forward":     {"marathonapi/types"},
	"marathonapi/notify":      {"core"},
	"marathonapi/profiles":    {},
	"marathonapi/metrics":     {},
	"marathonapi/definitions": {"core", "offers", "deployments", "core/format"},
	"cmd/stadion/cli": {"core/calendar", "marathonapi/jobs/chronos",
		"marathonapi/editable", "marathonapi/jobs/jobfile", "marathonapi/assess",
		"core", "core/format", "deployments", "marathonapi/client", "marathonapi/auth",
		"marathonapi/routing",
		"marathonapi/definitions", "offers", "marathonapi/types", "marathonapi/specdiff", "marathonapi/schema"},
	"marathonapi/jobs":           {"core", "core/format", "core/state", "core/explain", "offers", "marathonapi/types"},
	"marathonapi/jobs/dialect":   append([]string{"core/format", "marathonapi/specdiff", "marathonapi/types"}, ofDialects...),
	"marathonapi/jobs/metronome": ofDialects,
	"marathonapi/jobs/chronos":   append([]string{"marathonapi/notify"}, ofDialects...),
	"marathonapi/jobs/workflows": append([]string{"marathonapi/jobs/metronome"}, ofDialects...),
	"cmd/stadion/flags": {"core", "core/machine", "core/secrets", "leader", "marathonapi/auth", "marathonapi/sso",
		"offers", "offers/kubernetes", "offers/mesos", "cmd/stadion/server"},
	"cmd/stadion/manual":  {"marathonapi/ui"},
	"cmd/stadion/pkitest": {},
	"cmd/stadion/takeover": {"cmd/stadion/takeover/latch", "core", "core/observed", "core/state", "core/store",
		"core/format", "offers/mesos", "offers/fence", "marathonapi/definitions", "offers", "core/machine", "core/probe", "core/secrets",
		"marathonapi", "marathonapi/client", "marathonapi/compat", "cmd/stadion/takeover/importer"},
	"cmd/stadion/controllers/capacity": {"core", "core/explain", "core/format", "core/state", "offers", "offers/inspect",
		"marathonapi/client", "marathonapi/notify", "marathonapi/types"},
	"cmd/stadion/takeover/importer": {"core", "core/state", "deployments", "marathonapi/client", "marathonapi/compat",
		"marathonapi/definitions", "marathonapi/schema", "marathonapi/types", "offers", "offers/mesos"},
	"cmd/stadion/setup": {"cmd/stadion/installation", "cmd/stadion/flags", "cmd/stadion/packaging", "core/cafile",
		"marathonapi/auth", "marathonapi/client", "offers/kubernetes",
		"cmd/stadion/cli", "core", "core/format", "core/store", "leader", "marathonapi"},
	"cmd/stadion/takeover/latch": {},
	"cmd/stadion/installation":   {"core/format", "core/store", "offers/fence", "leader"},
	"cmd/stadion/version":        {},
	"cmd/stadion/client":         {"cmd/stadion/cli", "cmd/stadion/version"},
	"cmd/stadion/server": {"cmd/stadion/installation", "core/cafile", "cmd/stadion/takeover", "core/format", "cmd/stadion/manual",
		"cmd/stadion/controllers/alerts",
		"cmd/stadion/controllers/autoscale", "marathonapi/ownership",
		"marathonapi/forward", "marathonapi/notify", "marathonapi/sso", "marathonapi/client",
		"core", "core/state", "core/machine", "core/explain", "core/loop", "core/store", "offers/fence",
		"marathonapi/jobs/chronos", "marathonapi/jobs/workflows", "marathonapi/types",
		"core/secrets", "deployments", "core/observed", "cmd/stadion/controllers/usage",
		"cmd/stadion/controllers/capacity",
		"core/probe", "leader", "marathonapi", "marathonapi/auth", "marathonapi/metrics", "offers", "offers/inspect"},

	"cmd/stadion/controllers/usage": {"core", "core/format", "core/observed", "core/state", "marathonapi/types", "offers/inspect"},
	"cmd/stadion/controllers/alerts": {"core", "core/format", "core/machine", "core/state", "marathonapi/notify",
		"marathonapi/types"},
	"cmd/stadion/controllers/autoscale": {"core", "core/format", "marathonapi/client", "marathonapi/types"},

	"cmd/stadion/gateway/consul":     {"core", "core/discovery", "marathonapi/client", "marathonapi/routing"},
	"cmd/stadion/gateway/interop":    {},
	"cmd/stadion/gateway/nameserver": {"core", "marathonapi/routing"},
	"cmd/stadion/gateway/traefik":    {"core", "marathonapi/routing"},

	"cmd/stadion/gateway/proxy": {"core", "marathonapi/routing"},
	"marathonapi/routing":       {"core", "core/discovery", "marathonapi/types"},
	"cmd/stadion/gateway/watch": {"core", "marathonapi/client", "marathonapi/types", "marathonapi/routing"},
	"cmd/stadion/gateway": {"core", "core/format", "marathonapi/client", "marathonapi/types", "cmd/stadion/flags",
		"marathonapi/routing", "cmd/stadion/gateway/watch", "cmd/stadion/gateway/proxy",
		"cmd/stadion/gateway/nameserver", "cmd/stadion/gateway/traefik", "cmd/stadion/gateway/admin",
		"cmd/stadion/gateway/consul"},
	"cmd/stadion/gateway/admin": {"core/format", "marathonapi/routing", "cmd/stadion/gateway/watch",
		"cmd/stadion/gateway/proxy", "cmd/stadion/gateway/nameserver"},
}

// utilities are small packages without state that every package may import.
var utilities = []string{"core/format",
	"core/atomicfile", "core/discovery", "core/envproxy", "core/fair", "core/redact", "marathonapi/profiles"}

var ofDialects = []string{"core", "core/calendar", "core/state", "core/machine", "marathonapi/auth",
	"marathonapi/definitions", "marathonapi/jobs/dialect", "marathonapi/jobs", "offers"}

// onlyIn says where each dependency may be used (design.md 2.11).
var onlyIn = map[string][]string{
	"github.com/labstack/echo/v4":            {"marathonapi"},
	"github.com/go-playground/validator/v10": {"marathonapi", "marathonapi/definitions"},
	"go.etcd.io/etcd/client/v3": {"core/store", "core/store/etcdtest", "leader", "cmd/stadion",
		"cmd/stadion/server", "cmd/stadion/installation"},
	"go.etcd.io/etcd/server/v3/embed": {"cmd/stadion", "cmd/stadion/installation", "core/store/etcdtest"},
	"github.com/mesos/mesos-go": {"offers/mesos", "offers/minimesos", "offers/minimesos/agent",
		"marathonapi/compat"},
	"github.com/docker":              {"offers/minimesos/agent", "offers/kubernetes", "marathonapi/ui"},
	"github.com/prometheus/procfs":   {"offers/minimesos/agent"},
	"github.com/moby":                {"offers/minimesos/agent"},
	"github.com/coder/websocket":     {"marathonapi", "marathonapi/client"},
	"github.com/dlclark/regexp2":     {"core"},
	"github.com/netresearch/go-cron": {"core/calendar"},
	"github.com/hashicorp/vault/api": {"core/secrets"},
	"github.com/coreos/go-oidc":      {"marathonapi/sso"},
	"filippo.io/age":                 {"cmd/stadion/installation"},
	"github.com/go-jose":             {"marathonapi/sso"},
	"golang.org/x/oauth2":            {"marathonapi/sso"},
	"github.com/miekg/dns":           {"cmd/stadion/gateway/nameserver"},
	"github.com/pires/go-proxyproto": {"cmd/stadion/gateway/proxy"},
	"github.com/GehirnInc/crypt":     {"cmd/stadion/gateway/proxy"},
	"github.com/yuin/goldmark":       {"cmd/stadion/manual"},
	"k8s.io":                         {"offers/kubernetes"},
	"google.golang.org/grpc":         {"leader"}, // settings of the etcd client's connection
	"go.uber.org/zap": {"marathonapi/forward", "cmd/stadion/gateway/consul",
		"cmd/stadion/controllers/alerts",
		"cmd/stadion/gateway/proxy", "cmd/stadion/gateway/watch", "cmd/stadion/gateway",
		"cmd/stadion", "cmd/stadion/server", "core/loop", "core/store", "core/probe", "offers/fence",
		"offers/remoteclock", "cmd/stadion/gateway/nameserver", "core/secrets", "cmd/stadion/controllers/usage",
		"cmd/stadion/controllers/capacity",
		"cmd/stadion/controllers/autoscale",
		"leader", "marathonapi", "marathonapi/auth", "offers/kubernetes", "offers/mesos", "offers/minimesos",
		"core/store/etcdtest", "marathonapi/sso", "cmd/stadion/takeover", "cmd/stadion/installation"},
}

// pure lists the packages that must not use a clock, their own randomness, the network or a context (design.md 2.1).
var pure = []string{"core", "core/state", "core/machine", "core/observed", "core/explain", "offers", "offers/queue",
	"deployments", "marathonapi/routing", "marathonapi/assess"}

var impure = []string{"context", "net", "net/http", "os", "sync", "crypto/rand", "math/rand", "log", "log/slog",
	"go.uber.org/zap", "stadion/core/atomicfile"}

type listed struct {
	ImportPath string
	Imports    []string
}

// TestImports enforces the import rules between packages, for external dependencies, and for pure packages.
func TestImports(t *testing.T) {
	out, err := exec.Command("go", "list", "-json=ImportPath,Imports", "stadion/...").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	dec := json.NewDecoder(strings.NewReader(string(out)))
	for {
		var p listed
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		check(t, strings.TrimPrefix(p.ImportPath, "stadion/"), p.Imports)
	}
}

func check(t *testing.T, pkg string, imports []string) {
	allowed, ruled := mayImport[pkg]
	if !ruled && !strings.HasPrefix(pkg, "cmd/") {
		t.Errorf("package %s has no rule: add it to mayImport", pkg)
	}
	allowed = slices.Concat(allowed, utilities)
	for _, i := range imports {
		if own, ok := strings.CutPrefix(i, "stadion/"); ok && ruled && !slices.Contains(allowed, own) {
			t.Errorf("%s must not import %s", pkg, own)
		}
		for dep, places := range onlyIn {
			if (i == dep || strings.HasPrefix(i, dep+"/")) && !slices.Contains(places, pkg) {
				t.Errorf("%s must not use %s", pkg, dep)
			}
		}
		if slices.Contains(pure, pkg) && slices.Contains(impure, i) {
			t.Errorf("%s is pure and must not import %s", pkg, i)
		}
	}
}
