package faults

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"time"
)

const (
	// siteVariable holds the name of a site in the copy of the test process that runs as its task.
	siteVariable = "STADION_TEST_SITE"
	// failureVariable makes a site respond to visitors with an error, although it passes its health check.
	failureVariable  = "STADION_TEST_FAILS"
	instancesPerSite = 3 // one on each agent
	// steadyTaskPrefix starts the IDs of the tasks that no fault may kill.
	steadyTaskPrefix = "steady_"
	// releasedGroup contains the apps that the limited token may change.
	releasedGroup = "/production"
)

type object = map[string]any

// site is an app that responds with its name, over HTTP on its first port and over plain TCP on its second port.
type site struct {
	name, id    string
	dnsName     string // the name that the gateways' DNS servers resolve
	servicePort int    // the port on which the gateways forward TCP connections
}

var (
	shop = site{name: "shop", id: "/steady/shop", dnsName: "shop-steady.marathon.mesos.", servicePort: 9001}
	blog = site{name: "blog", id: "/steady/blog", dnsName: "blog-steady.marathon.mesos.", servicePort: 9002}
	// cart gets a release during each fault.
	cart = site{name: "cart", id: releasedGroup + "/cart", dnsName: "cart-production.marathon.mesos.", servicePort: 9003}
	// till exists only while a fault or a check needs a site without the load.
	till = site{name: "till", id: releasedGroup + "/till", servicePort: 9004}
	// front calls the VIPs of shop and cart.
	front = site{name: "front", id: "/steady/front", servicePort: 9005}
)

// ledger is an app without ports and health checks that must never run twice.
var ledger = object{
	"id": "/steady/ledger", "cmd": "exec sleep 7200", "cpus": 0.01, "mem": 64,
	"upgradeStrategy": object{"minimumHealthCapacity": 0, "maximumOverCapacity": 0},
}

func (s site) host() string   { return s.name + "." + domain }
func (s site) secret() string { return strings.TrimPrefix(s.id, "/") }
func (s site) vip() string    { return s.name + ".marathon.l4lb.thisdcos.directory" }

// definition returns a release of the site. Its health check has the timing that the manual recommends.
func (s site) definition(testBinary string, release int) object {
	return object{
		"id":              s.id,
		"cmd":             "exec '" + testBinary + "'",
		"env":             object{siteVariable: s.name, "RELEASE": fmt.Sprint(release)},
		"cpus":            0.01,
		"mem":             256,
		"instances":       instancesPerSite,
		"constraints":     [][]string{{"rack", "GROUP_BY", "3"}},
		"portDefinitions": []object{{"port": 0, "labels": object{"VIP_0": "/" + s.name + ":80"}}, {"port": s.servicePort}},
		"healthChecks":    []object{{"protocol": "HTTP", "path": "/", "intervalSeconds": 5, "timeoutSeconds": 3}},
		"labels":          object{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": s.host(), "HAPROXY_1_MODE": "tcp"},
	}
}

// definitionWithSecret returns a release that responds with the value of the site's secret.
func (s site) definitionWithSecret(testBinary string, release int) object {
	app := s.definition(testBinary, release)
	app["secrets"] = object{"name": object{"source": s.secret()}}
	app["env"].(object)[siteVariable] = object{"secret": "name"}
	app["labels"].(object)["STADION_SECRETS_CHANGED"] = "restart"
	return app
}

// callerDefinition returns a site that mentions the VIPs of shop and cart, and runs at most once on each agent.
func (s site) callerDefinition(testBinary string, instances int) object {
	app := s.definition(testBinary, 1)
	app["instances"] = instances
	app["constraints"] = [][]string{{"hostname", "UNIQUE"}}
	app["env"].(object)["CALLS"] = shop.vip() + " " + cart.vip()
	return app
}

// vipClient uses the name server of the agent's gateway, as a container does. It opens a connection for each request.
var vipClient = &http.Client{Transport: &http.Transport{
	DisableKeepAlives: true,
	DialContext: (&net.Dialer{Resolver: &net.Resolver{
		PreferGo: true,
		Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, "247.0.0.0:53")
		},
	}}).DialContext,
}}

// callVIP passes a request on to the VIP in its parameter "call".
func callVIP(w http.ResponseWriter, r *http.Request) {
	body, err := get(vipClient, "http://"+r.FormValue("call")+"./?delay="+r.FormValue("delay"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	fmt.Fprint(w, body)
}

// serveSite is the program of a site's task. It has no graceful shutdown, so a kill fails the requests that still reach the task.
func serveSite(name string) error {
	address := func(portVariable string) string { return net.JoinHostPort(os.Getenv("HOST"), os.Getenv(portVariable)) }
	listener, err := net.Listen("tcp", address("PORT1"))
	if err != nil {
		return err
	}

	respond := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("call") != "" {
			callVIP(w, r)
			return
		}

		delay, _ := time.ParseDuration(r.FormValue("delay")) // Most requests have none.
		time.Sleep(delay)
		if os.Getenv(failureVariable) != "" && r.Host != address("PORT0") {
			w.WriteHeader(http.StatusInternalServerError)
		}
		fmt.Fprint(w, name)
	})
	errs := make(chan error, 2)
	go func() { errs <- http.ListenAndServe(address("PORT0"), respond) }()
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				errs <- err
				return
			}
			fmt.Fprint(conn, name)
			conn.Close()
		}
	}()
	return <-errs
}
