package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
)

const (
	subjectCore, otherCore = 0, 1
	agentResources         = "cpus:32;mem:65536;disk:100000;ports:[10000-20000]"
	pollInterval           = 10 * time.Millisecond
	requestTimeout         = 2 * time.Minute
	waitTimeout            = 10 * time.Minute // timeout for any condition
	etcdTick, etcdElection = 20, 200          // milliseconds; a single member can use short timeouts
	etcdQuota              = 8 << 30
)

// cluster is a server together with its etcd and emulated Mesos.
type cluster struct {
	dir             string
	master          *process
	etcd            *process
	server          *process
	url             string // base URL of the server
	client          *http.Client
	serverArguments []string // used for every start of the server
}

// newMaster starts an emulated Mesos with simulated agents.
func newMaster(dir string, agents int, flags ...string) (*process, error) {
	return start(otherCore, binary(), append([]string{"minimesos", "--port", "0", "--simulated", "--agents",
		strconv.Itoa(agents),
		"--resources", agentResources, "--work_dir", filepath.Join(dir, "mesos")}, flags...)...)
}

// newCluster starts etcd, an emulated Mesos and a server that does not collect the usage of tasks.
func newCluster(agents int, flags ...string) (*cluster, error) {
	return newClusterWith(nil, agents, flags...)
}

// newClusterWith is like newCluster, but passes masterFlags to the emulated Mesos.
func newClusterWith(masterFlags []string, agents int, flags ...string) (*cluster, error) {
	return newDefaultCluster(masterFlags, agents, append([]string{"--usage_interval", "0"}, flags...)...)
}

// newDefaultCluster is like newClusterWith, but the server collects the usage of tasks, as it does by default.
func newDefaultCluster(masterFlags []string, agents int, flags ...string) (*cluster, error) {
	return newClusterAs(newHTTPClient(), masterFlags, agents, flags...)
}

// newClusterAs is like newDefaultCluster, but sends its requests with the given client.
func newClusterAs(client *http.Client, masterFlags []string, agents int, flags ...string) (w *cluster, err error) {
	w = &cluster{client: client}
	defer func() {
		if err != nil {
			w.close()
		}
	}()
	if w.dir, err = os.MkdirTemp(os.Getenv("BENCH_DIR"), "stadion-bench-"); err != nil {
		return w, err
	}
	if w.master, err = newMaster(w.dir, agents, masterFlags...); err != nil {
		return w, err
	}
	if w.etcd, err = startSelf(otherCore, "-etcd", filepath.Join(w.dir, "etcd")); err != nil {
		return w, err
	}
	w.serverArguments = append([]string{"server", "--master", strings.TrimPrefix(w.master.readyText, "http://"),
		"--etcd_endpoints", w.etcd.readyText, "--http_address", "127.0.0.1",
		"--http_port", "0", "--hostname", "127.0.0.1", "--test_settings", "etcd_max_txn_ops=" + strconv.Itoa(txnOps()),
		"--etcd_lease_ttl", "5s"}, flags...)
	return w, w.startServer()
}

// newDevCluster starts "stadion dev", which runs etcd, the emulated Mesos and the server in one process.
func newDevCluster(agents int, flags ...string) (*cluster, error) {
	dir, err := os.MkdirTemp(os.Getenv("BENCH_DIR"), "stadion-bench-")
	if err != nil {
		return nil, err
	}

	w := &cluster{dir: dir, client: newHTTPClient()}
	w.serverArguments = append([]string{"dev", "--simulated", "--agents", strconv.Itoa(agents), "--resources", agentResources,
		"--data_dir", dir, "--http_port", "0", "--usage_interval", "0"}, flags...)
	if err := w.startServer(); err != nil {
		w.close()
		return nil, err
	}
	return w, nil
}

func newHTTPClient() *http.Client {
	return &http.Client{Timeout: requestTimeout, Transport: &http.Transport{MaxIdleConnsPerHost: 256, DisableCompression: true}}
}

// startServer starts the server and waits until it is connected to the master.
func (w *cluster) startServer() (err error) {
	if w.server, err = start(subjectCore, binary(), w.serverArguments...); err != nil {
		return err
	}
	w.url = w.server.readyText
	return w.await("the server is connected to the master", func() (bool, error) {
		var info struct {
			FrameworkID string `json:"frameworkId"`
		}
		err := w.get("/v2/info", &info)
		return info.FrameworkID != "", err
	})
}

func (w *cluster) close() {
	w.server.stop()
	w.master.stop()
	w.etcd.stop()
	if w.dir != "" {
		if err := os.RemoveAll(w.dir); err != nil {
			fmt.Fprintln(os.Stderr, "bench:", err)
		}
	}
}

// masterAPI returns a view of the cluster that sends its requests to the Mesos master instead of the server.
func (w *cluster) masterAPI() *cluster {
	view := *w
	view.url = w.master.readyText
	return &view
}

// do sends a request and returns the response body. Any status other than 2xx is an error.
func (w *cluster) do(method, path string, body any) ([]byte, error) {
	var r io.Reader
	if body != nil {
		b, err := json.Marshal(body)
		if err != nil {
			return nil, err
		}
		r = bytes.NewReader(b)
	}
	req, err := http.NewRequest(method, w.url+path, r)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	res, err := w.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode/100 != 2 {
		err = fmt.Errorf("%s %s: status %d: %.300s", method, path, res.StatusCode, text)
	}
	return text, err
}

func (w *cluster) get(path string, out any) error {
	b, err := w.do(http.MethodGet, path, nil)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, out)
}

// await polls done until it returns true or an error, or until waitTimeout elapses.
func (w *cluster) await(what string, done func() (bool, error)) error {
	for end := time.Now().Add(waitTimeout); ; time.Sleep(pollInterval) {
		ok, err := done()
		if err != nil {
			return fmt.Errorf("%s: %w; last server output: %s", what, err, w.server.stderrTail())
		}
		if ok {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("%s: timed out after %s", what, waitTimeout)
		}
	}
}

// runningCount returns the number of running tasks of an app. It reads only the task counts from the app list, which is
// cheap for the server.
func (w *cluster) runningCount(id string) (int, error) {
	var v struct {
		Apps []struct {
			ID      string `json:"id"`
			Running int    `json:"tasksRunning"`
		} `json:"apps"`
	}
	if err := w.get("/v2/apps?embed=apps.counts&id="+url.QueryEscape(id), &v); err != nil {
		return 0, err
	}
	for _, a := range v.Apps {
		if a.ID == id {
			return a.Running, nil
		}
	}
	return 0, nil
}

// isIdle reports whether all deployments have finished.
func (w *cluster) isIdle() (bool, error) {
	b, err := w.do(http.MethodGet, "/v2/deployments", nil)
	return strings.TrimSpace(string(b)) == "[]", err
}

// app returns the definition of an app whose instances fit on any agent.
func app(id string, instances int) map[string]any {
	return map[string]any{"id": id, "cmd": "sleep 1000", "cpus": 0.1, "mem": 32, "instances": instances,
		"portDefinitions": []any{}}
}

// binary returns the path of the binary under test.
func binary() string {
	if b := os.Getenv("STADION_BINARY"); b != "" {
		return b
	}
	return "../bin/stadion"
}

// txnOps returns the maximum number of operations per transaction: BENCH_TXN_OPS, or etcd's default.
func txnOps() int {
	if n, err := strconv.Atoi(os.Getenv("BENCH_TXN_OPS")); err == nil {
		return n
	}
	return 128
}

// runEtcd runs one etcd member with real fsync until it receives SIGTERM or SIGINT.
func runEtcd(dir string) error {
	freeURL := func() (url.URL, error) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return url.URL{}, err
		}
		return url.URL{Scheme: "http", Host: l.Addr().String()}, l.Close()
	}
	client, err1 := freeURL()
	peer, err2 := freeURL()
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	cfg := embed.NewConfig()
	cfg.Name, cfg.Dir = "bench", dir
	cfg.ListenClientUrls, cfg.AdvertiseClientUrls = []url.URL{client}, []url.URL{client}
	cfg.ListenPeerUrls, cfg.AdvertisePeerUrls = []url.URL{peer}, []url.URL{peer}
	cfg.InitialCluster = cfg.InitialClusterFromName(cfg.Name)
	cfg.TickMs, cfg.ElectionMs, cfg.MaxTxnOps, cfg.QuotaBackendBytes = etcdTick, etcdElection, uint(txnOps()), etcdQuota
	cfg.LogLevel = "error"
	cfg.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zap.NewNop())
	e, err := embed.StartEtcd(cfg)
	if err != nil {
		return err
	}
	defer e.Close()
	stop, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer cancel()
	select {
	case <-e.Server.ReadyNotify():
		fmt.Println("ready: " + client.String())
	case err := <-e.Err():
		return err
	}
	<-stop.Done()
	return nil
}

// etcdClient returns a new client for the world's etcd.
func (w *cluster) etcdClient() (*clientv3.Client, error) { return dialEtcd(w.etcd.readyText) }

func dialEtcd(endpoint string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, Logger: zap.NewNop(), DialTimeout: readyTimeout})
}
