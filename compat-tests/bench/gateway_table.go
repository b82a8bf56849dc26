package main

import (
	"crypto/sha1"
	"encoding/base32"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"time"

	"golang.org/x/net/dns/dnsmessage"
	"golang.org/x/sync/errgroup"
)

const (
	smallApps, smallAppTasks = 3000, 3
	largeAppTasks            = 1000
	changeInterval           = 10 * time.Millisecond
	dnsBatch                 = 32 // queries that a client has in flight
	tableVersion             = "2026-01-01T00:00:00.000Z"
)

// tableAPI imitates the API of a cluster with 10,000 tasks. The app "app0" has 1,000 of them.
type tableAPI struct {
	events chan map[string]any
}

func (a *tableAPI) handler() http.Handler {
	var apps []any
	count := 0
	for n, size := range append([]int{largeAppTasks}, slices.Repeat([]int{smallAppTasks}, smallApps)...) {
		var tasks []any
		for range size {
			count++
			tasks = append(tasks, map[string]any{"id": fmt.Sprint("task", count), "state": "TASK_RUNNING",
				"host": fmt.Sprintf("10.0.%d.%d", count/250, count%250), "ports": []int{31000}, "version": tableVersion,
				"startedAt": tableVersion})
		}
		apps = append(apps, map[string]any{"id": fmt.Sprint("/app", n), "version": tableVersion, "instances": size,
			"tasks": tasks, "portDefinitions": []any{map[string]any{"port": 10000 + n, "protocol": "tcp"}},
			"labels": map[string]string{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": fmt.Sprint("app", n, ".example")}})
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/v2/apps", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("ETag", `W/"1-1"`)
		_ = json.NewEncoder(w).Encode(map[string]any{"apps": apps})
	})
	mux.HandleFunc("/v2/events", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		for {
			w.(http.Flusher).Flush()
			select {
			case event := <-a.events:
				data, _ := json.Marshal(event)
				fmt.Fprintf(w, "event: status_update_event\r\ndata: %s\r\n\r\n", data)
			case <-time.After(time.Second):
				fmt.Fprint(w, "\r\n")
			case <-r.Context().Done():
				return
			}
		}
	})
	return mux
}

// measureGatewayTable measures the DNS server's throughput and the latency of task changes with 10,000 targets.
func (b *bench) measureGatewayTable() error {
	api := &tableAPI{events: make(chan map[string]any, 1024)}
	server := httptest.NewServer(api.handler())
	defer server.Close()
	address, err := freeAddress()
	if err != nil {
		return err
	}
	gateway, err := start(subjectCore, "sh", "-c", `echo "ready: "; exec "$@"`, "sh", binary(), "gateway", "--marathon",
		server.URL, "--group=external", "--dns", address, "--http=127.0.0.1:0", "--https=", "--appid=", "--admin=",
		"--dns_http=", "--state_dir=", "--service_ports=false", "--drain_timeout=0")
	if err != nil {
		return err
	}
	defer gateway.stop()
	if err := awaitName(address, "app1", dnsmessage.RCodeSuccess); err != nil {
		return fmt.Errorf("%w: %s", err, gateway.stderrTail())
	}

	queryTime, changeTime := 3*time.Second, 5*time.Second
	if b.full {
		queryTime, changeTime = 5*time.Second, time.Minute
	}
	if err := b.compareDNSRate(gateway, address, queryTime); err != nil {
		return err
	}

	cpuBefore := gateway.cpu()
	latencies, err := api.changeTasks(address, int(changeTime/changeInterval))
	if err != nil {
		return err
	}
	cpuPerChange := (gateway.cpu() - cpuBefore).Seconds() * 1000 / float64(len(latencies))
	details := fmt.Sprintf("%d targets and %d changes in %s; the median is %s ms, and a change takes %s ms of CPU time",
		largeAppTasks+smallApps*smallAppTasks, len(latencies), changeTime, formatNumber(median(latencies)), formatNumber(cpuPerChange))
	b.record("gateway-update-delay", details, quantile(latencies, 0.99))
	return nil
}

// changeTasks starts and then kills tasks, alternately of the large app and of a small one. It returns the milliseconds
// from each event until the task's DNS name has changed. The gateway updates its proxy before its DNS server, so this
// time covers both.
func (a *tableAPI) changeTasks(address string, changes int) ([]float64, error) {
	zBase32 := base32.NewEncoding("ybndrfg8ejkmcpqxot1uwisza345h769")
	latencies := make([]float64, changes/2*2)
	pace := time.NewTicker(changeInterval)
	defer pace.Stop()
	var tasks errgroup.Group
	for n := range changes / 2 {
		app, id := fmt.Sprint("app", n%2*(1+n%smallApps)), fmt.Sprint("new", n)
		hash := sha1.Sum([]byte(id))
		name := app + "-" + zBase32.EncodeToString(hash[:5])[:5] + "-s1"
		change := func(index int, state string, want dnsmessage.RCode) error {
			began := time.Now()
			a.events <- map[string]any{"appId": "/" + app, "taskId": id, "taskStatus": state, "slaveId": "agent-S1",
				"host": "10.1.0.1", "ports": []int{1 + n}, "version": tableVersion}
			err := awaitName(address, name, want)
			latencies[index] = time.Since(began).Seconds() * 1000
			return err
		}
		killNow := make(chan struct{})
		<-pace.C
		tasks.Go(func() error {
			err := change(2*n, "TASK_RUNNING", dnsmessage.RCodeSuccess)
			<-killNow
			return errors.Join(err, change(2*n+1, "TASK_KILLED", dnsmessage.RCodeNameError))
		})
		<-pace.C
		close(killNow)
	}
	return latencies, tasks.Wait()
}

// dialDNS returns a socket that is connected to a DNS server, and a query for the addresses of an app or task.
func dialDNS(address, name string) (conn net.Conn, query []byte, err error) {
	message := dnsmessage.Message{Questions: []dnsmessage.Question{{Name: dnsmessage.MustNewName(name + ".marathon.mesos."),
		Type: dnsmessage.TypeA, Class: dnsmessage.ClassINET}}}
	if query, err = message.Pack(); err == nil {
		conn, err = net.Dial("udp", address)
	}
	return conn, query, err
}

// readRCode reads one DNS response and returns its response code.
func readRCode(conn net.Conn, buffer []byte) (dnsmessage.RCode, error) {
	_ = conn.SetReadDeadline(time.Now().Add(stopTimeout))
	n, err := conn.Read(buffer)
	if err != nil {
		return 0, err
	}
	header, err := new(dnsmessage.Parser).Start(buffer[:n])
	return header.RCode, err
}

// awaitName queries a name every millisecond until the response has the wanted code.
func awaitName(address, name string, want dnsmessage.RCode) error {
	conn, query, err := dialDNS(address, name)
	if err != nil {
		return err
	}
	defer conn.Close()
	buffer := make([]byte, 512)
	for deadline := time.Now().Add(readyTimeout); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		if _, err := conn.Write(query); err != nil {
			continue // The gateway has not opened its port yet.
		}
		if code, err := readRCode(conn, buffer); err == nil && code == want {
			return nil
		}
	}
	return fmt.Errorf("the query for %s did not return %s within %s", name, want, readyTimeout)
}

// floodDNS queries a name as fast as the server responds, and returns the number of responses.
func floodDNS(address, name string, duration time.Duration) (responses int, err error) {
	conn, query, err := dialDNS(address, name)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	buffer := make([]byte, 512)
	for deadline := time.Now().Add(duration); time.Now().Before(deadline); responses += dnsBatch {
		for range dnsBatch {
			if _, err := conn.Write(query); err != nil {
				return 0, err
			}
		}
		for range dnsBatch {
			if code, err := readRCode(conn, buffer); err != nil {
				return 0, err
			} else if code != dnsmessage.RCodeSuccess {
				return 0, fmt.Errorf("the query for %s returned %s", name, code)
			}
		}
	}
	return responses, nil
}
