package main

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

const (
	creationsPerRound = 200                    // the number of apps, and of Nomad's jobs, that one round creates
	creationTail      = 250 * time.Millisecond // the time for the work that follows the last response
	restSample        = 15 * time.Second       // includes one collection of usage
)

// nomadConfig is the configuration of a single server without clients or ACLs. Its arguments are a directory and three ports.
const nomadConfig = `
data_dir = %q
bind_addr = "127.0.0.1"
disable_update_check = true
log_level = "warn"
ports { http = %s, rpc = %s, serf = %s }
advertise { http = "127.0.0.1", rpc = "127.0.0.1", serf = "127.0.0.1" }
consul { auto_advertise = false, server_auto_join = false, client_auto_join = false }
server { enabled = true, bootstrap_expect = 1 }
`

// compareCreation compares the CPU time for creating suspended apps one by one with that for registering such jobs in Nomad.
func (b *bench) compareCreation() error {
	program, err := exec.LookPath("nomad")
	if err != nil {
		return fmt.Errorf("find Nomad: %w", err)
	}

	o, err := newOffice(b.officeApps, false)
	if err != nil {
		return err
	}
	defer o.close()
	nomad, err := startNomad(program, o.home)
	if err != nil {
		return err
	}
	defer nomad.close()

	// The limited user is the more expensive one, because the server checks who owns the names of each app.
	stadion := *o.cluster
	stadion.client = o.limited.client

	ownBefore, otherBefore := stadion.server.cpu(), nomad.server.cpu()
	time.Sleep(restSample)
	ownIdleRate := (stadion.server.cpu() - ownBefore).Seconds() / restSample.Seconds()
	otherIdleRate := (nomad.server.cpu() - otherBefore).Seconds() / restSample.Seconds()

	var own, other []float64
	for round := range 1 + b.rounds {
		var apps, jobs []object
		for n := range creationsPerRound {
			a := webApp(fmt.Sprintf("/shop/round%d/app%d", round, n), n, 1)
			a["instances"] = 0
			apps, jobs = append(apps, a), append(jobs, nomadJob(a))
		}

		ownCPU, err := stadion.timePosts("/v2/apps", apps, ownIdleRate)
		if err != nil {
			return err
		}
		otherCPU, err := nomad.timePosts("/v1/jobs", jobs, otherIdleRate)
		if err != nil {
			return err
		}

		if round > 0 { // The first round warms both servers up.
			own, other = append(own, ownCPU), append(other, otherCPU)
		}
	}

	details := fmt.Sprintf("among %d apps; %.2f s versus %.2f s", b.officeApps, median(own), median(other))
	b.record("create-cpu-nomad", details, ratios(own, other)...)
	return nil
}

// timePosts posts the bodies one after another. It returns the server's CPU seconds beyond idleRate, which is its CPU use at rest.
func (w *cluster) timePosts(path string, bodies []object, idleRate float64) (float64, error) {
	result, err := w.timed(func() error {
		for _, body := range bodies {
			if _, err := w.do(http.MethodPost, path, body); err != nil {
				return err
			}
		}
		time.Sleep(creationTail)
		return nil
	})
	return result.cpu - idleRate*result.seconds, err
}

// startNomad starts a Nomad server that keeps its files in dir, and waits until it accepts jobs. The caller must close the result.
func startNomad(program, dir string) (*cluster, error) {
	ports, err := freePorts(3)
	if err != nil {
		return nil, err
	}
	config := filepath.Join(dir, "nomad.hcl")
	text := fmt.Appendf(nil, nomadConfig, filepath.Join(dir, "nomad"), ports[0], ports[1], ports[2])
	if err := os.WriteFile(config, text, 0o600); err != nil {
		return nil, err
	}

	w := &cluster{url: "http://127.0.0.1:" + ports[0], client: newHTTPClient()}
	w.server, err = start(subjectCore, "sh", "-c", `echo "ready: "; exec "$@"`, "sh", program, "agent", "-config", config)
	if err != nil {
		return nil, err
	}

	err = w.await("Nomad accepts a job", func() (bool, error) {
		select {
		case <-w.server.exited:
			return false, fmt.Errorf("%s has exited", program)
		default:
			_, err := w.do(http.MethodPost, "/v1/jobs", nomadJob(webApp("/first", 0, 1)))
			return err == nil, nil
		}
	})
	if err != nil {
		w.close()
		return nil, err
	}
	return w, nil
}

// nomadJob returns the request that registers a result of webApp in Nomad, with no instances.
func nomadJob(a object) object {
	name := strings.ReplaceAll(fmt.Sprint(a["id"])[1:], "/", "-")
	check := object{"Type": "http", "Path": "/health", "Interval": 10 * time.Second, "Timeout": 2 * time.Second}
	task := object{"Name": "main", "Driver": "raw_exec", "Config": object{"command": "sleep", "args": []string{"1000"}}, "Env": a["env"],
		"Resources": object{"CPU": 100, "MemoryMB": a["mem"]}}
	group := object{"Name": "main", "Count": 0, "Tasks": []object{task},
		"Networks": []object{{"DynamicPorts": []object{{"Label": "http"}}}},
		"Services": []object{{"Name": name, "Provider": "nomad", "PortLabel": "http", "Checks": []object{check}}}}
	return object{"Job": object{"ID": name, "Name": name, "Type": "service", "Meta": a["labels"], "TaskGroups": []object{group}}}
}
