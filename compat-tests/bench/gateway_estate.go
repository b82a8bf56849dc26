package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	// estateChanges is the number of apps that are scaled one after another. The smallest estate has that many.
	estateChanges = 100
	// estateChangeInterval is longer than the time for which a gateway collects changes, so each change is processed on its own.
	estateChangeInterval = 200 * time.Millisecond
	// estateSettleTime covers a gateway's last write of its saved routes.
	estateSettleTime = 12 * time.Second
	// traefikChanges is small, because Traefik needs seconds for each change of a large estate.
	traefikChanges = 3
)

// gatewayCosts holds what a gateway uses in an estate of one size.
type gatewayCosts struct {
	idlePercent  float64 // of a core
	changeMillis float64 // CPU time for one app's change
	residentMiB  float64 // after the changes
}

// measureEstateGateway measures a gateway in estates of several sizes, and compares its memory in the largest with Traefik's.
func (b *bench) measureEstateGateway() error {
	var sizes, changeMillis []float64
	var figures []string
	for n, apps := range b.estates {
		costs, err := b.measureGatewayIn(apps, n == len(b.estates)-1)
		if err != nil {
			return err
		}

		sizes = append(sizes, float64(apps))
		changeMillis = append(changeMillis, costs.changeMillis)
		figures = append(figures, fmt.Sprintf("%d apps: %.1f ms per change, %.2f%% of a core at rest, %.0f MiB", apps, costs.changeMillis,
			costs.idlePercent, costs.residentMiB))
	}

	b.record("gateway-change-growth", strings.Join(figures, "; "), slope(sizes, changeMillis))
	return nil
}

// measureGatewayIn lets a gateway follow the launch of an estate, a time of rest, and the changes of single apps. The largest estate
// is also suspended.
func (b *bench) measureGatewayIn(apps int, isLargest bool) (costs gatewayCosts, err error) {
	e, err := newEstate(apps)
	if err != nil {
		return costs, err
	}
	defer e.close()

	g, err := e.startGateway()
	if err != nil {
		return costs, err
	}
	defer g.stop()

	launch, err := e.deployAll(g, estateInstances)
	if err != nil {
		return costs, err
	}
	if err := e.awaitOK(g.process, "http://"+g.address, estateHost(apps-1)); err != nil {
		return costs, err
	}
	time.Sleep(estateSettleTime)

	before, rest := g.cpu(), 3*time.Duration(b.seconds)*time.Second
	time.Sleep(rest)
	costs.idlePercent = 100 * (g.cpu() - before).Seconds() / rest.Seconds()

	before = g.cpu()
	if err := e.scaleOneByOne(); err != nil {
		return costs, err
	}
	costs.changeMillis = 1000 * (g.cpu() - before).Seconds() / estateChanges
	costs.residentMiB = g.rss() / 1024
	if !isLargest {
		return costs, nil
	}

	b.record("gateway-idle-cpu", fmt.Sprintf("%d apps for %s", apps, rest), costs.idlePercent)
	traefikMiB, err := e.measureTraefik()
	if err != nil {
		return costs, err
	}
	details := fmt.Sprintf("%d apps; %.0f MiB versus %.0f MiB", apps, costs.residentMiB, traefikMiB)
	b.record("gateway-memory-traefik", details, costs.residentMiB/traefikMiB)

	suspension, err := e.deployAll(g, 0)
	if err != nil {
		return costs, err
	}
	details = fmt.Sprintf("%d apps; %.2f s versus %.2f s for the launch, and %.2f s versus %.2f s for the suspension", apps,
		launch.gateway.Seconds(), launch.server.Seconds(), suspension.gateway.Seconds(), suspension.server.Seconds())
	b.record("gateway-cpu-many-apps", details, (launch.gateway+suspension.gateway).Seconds()/(launch.server+suspension.server).Seconds())
	return costs, nil
}

// deployAll sets the instances of all apps, and returns the CPU time that this has taken.
func (e *estate) deployAll(g *estateGateway, instances int) (followingCost, error) {
	before := followingCost{gateway: g.cpu(), server: e.server.cpu()}
	err := e.deploy(e.apps, instances, 1)
	time.Sleep(quietPeriod) // The gateway reads each app again when its deployment has finished.
	return followingCost{gateway: g.cpu() - before.gateway, server: e.server.cpu() - before.server}, err
}

// scaleOneByOne adds an instance to some apps and removes one from others, and waits until all of them have finished.
func (e *estate) scaleOneByOne() error {
	for n := range estateChanges {
		instances := estateInstances + 1 - 2*(n%2)
		if _, err := e.do(http.MethodPut, "/v2/apps"+estateAppID(n), object{"instances": instances}); err != nil {
			return err
		}
		time.Sleep(estateChangeInterval)
	}
	return e.awaitDeployments()
}

// measureTraefik returns the resident MiB of a Traefik that has received the estate's routes and a few changes of them. Like the
// gateway, it keeps metrics for Prometheus.
func (e *estate) measureTraefik() (float64, error) {
	program, err := findTraefik()
	if err != nil {
		return 0, err
	}
	address, err := freeAddress()
	if err != nil {
		return 0, err
	}

	dir := filepath.Join(e.dir, "traefik")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return 0, err
	}
	traefik, err := start(subjectCore, "sh", "-c", `echo "ready: "; exec "$@"`, "sh", program, "--entrypoints.web.address="+address,
		"--providers.file.directory="+dir, "--metrics.prometheus=true", "--metrics.prometheus.entrypoint=web",
		"--global.checknewversion=false", "--global.sendanonymoususage=false")
	if err != nil {
		return 0, err
	}
	defer traefik.stop()

	// Each change gives the first app another host, which shows when Traefik has applied the change.
	for change := range 1 + traefikChanges {
		firstHost := fmt.Sprintf("change%d.example.com", change)
		if err := e.writeTraefikRoutes(dir, firstHost); err != nil {
			return 0, err
		}
		if err := e.awaitOK(traefik, "http://"+address, firstHost); err != nil {
			return 0, err
		}
		time.Sleep(settleTime)
	}
	return traefik.rss() / 1024, nil
}

// writeTraefikRoutes replaces the file in dir with the hosts and tasks of all apps. The first app gets firstHost.
func (e *estate) writeTraefikRoutes(dir, firstHost string) error {
	var list struct {
		Tasks []struct {
			AppID, Host string
			Ports       []int
		}
	}
	if err := e.get("/v2/tasks", &list); err != nil {
		return err
	}

	servers := map[string][]object{}
	for _, task := range list.Tasks {
		servers[task.AppID] = append(servers[task.AppID], object{"url": fmt.Sprintf("http://%s:%d", task.Host, task.Ports[0])})
	}

	routers, services := object{}, object{}
	for n := range e.apps {
		name, host := fmt.Sprint("app", n), estateHost(n)
		if n == 0 {
			host = firstHost
		}
		routers[name] = object{"rule": "Host(`" + host + "`)", "service": name}
		services[name] = object{"loadBalancer": object{"servers": servers[estateAppID(n)]}}
	}

	document, err := json.Marshal(object{"http": object{"routers": routers, "services": services}})
	if err != nil {
		return err
	}

	// Traefik must not read a partial file.
	next := filepath.Join(e.dir, "routes.next")
	if err := os.WriteFile(next, document, 0o600); err != nil {
		return err
	}
	return os.Rename(next, filepath.Join(dir, "routes.yaml"))
}
