package gateway

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/gateway/proxy"
	"stadion/marathonapi/routing"
)

// recording is the output of testdata/record_marathon_lb.py.
type recording struct {
	Requests  []recordedRequest
	Responses []string
	Cases     []struct {
		Labels    map[string]string // of the first port of /app
		HasCheck  bool
		OtherHost string // the VHOST of the app /other
		Responses []int  // for each request, an index into recording.Responses
	}
}

type recordedRequest struct {
	Entrance, Method, Host, Path, Client, User string
	IsTLS                                      bool
}

const recordedAddress = "127.77.0.1"

// T-10: The gateway responds like marathon-lb with HAProxy or reports the app, and never serves a request that HAProxy
// refuses.
func TestMarathonLBRecording(t *testing.T) {
	var recorded recording
	data, err := os.ReadFile("testdata/marathon-lb.json")
	if err != nil {
		t.Fatal(err)
	}
	err = json.Unmarshal(data, &recorded)
	if err != nil {
		t.Fatal(err)
	}
	appPort := startEchoApp(t, "/app")
	otherPort := startEchoApp(t, "/other")
	p, err := proxy.New(proxy.Config{HTTP: "127.77.1.1:0", HTTPS: "127.77.1.2:0", AppID: "127.77.1.3:0",
		ServesPort: func(port routing.ServicePort) bool { return port.Backend.App == "/app" }})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_ = p.Shutdown(ctx)
	}()
	unreported := 0
	for _, c := range recorded.Cases {
		builder := routing.NewBuilder(routing.Options{Groups: []string{"external"}, CertDir: "/etc/ssl"})
		// The app's own listener keeps other programs from taking this port number on all addresses.
		builder.SetApp(newRecordedApp("/app", appPort, c.Labels, c.HasCheck))
		builder.SetApp(newRecordedApp("/other", otherPort, map[string]string{"VHOST": c.OtherHost}, c.HasCheck))
		table := builder.Build()
		for n, port := range table.ServicePorts {
			table.ServicePorts[n].Addr = cmp.Or(port.Addr, netip.MustParseAddr(recordedAddress))
		}
		p.Update(table)
		if len(table.Problems) == 0 {
			unreported++
		}
		clients := recordedClients{}
		for n, request := range recorded.Requests {
			address := net.JoinHostPort(recordedAddress, strconv.Itoa(appPort))
			if request.Entrance != "service" {
				address = p.Addr(proxy.Kind(request.Entrance)).String()
			}
			want := recorded.Responses[c.Responses[n]]
			got := clients.describeResponse(address, request)
			isOpened := strings.HasPrefix(got, "200") && !strings.HasPrefix(want, "200")
			if isOpened || got != want && len(table.Problems) == 0 {
				t.Errorf("labels %q, request %+v:\n got %s\nwant %s", c.Labels, request, got, want)
				break
			}
		}
		for _, client := range clients {
			client.CloseIdleConnections()
		}
	}
	// Reporting or closing every app would satisfy both properties.
	t.Logf("%d of %d label sets have no report", unreported, len(recorded.Cases))
	if unreported < len(recorded.Cases)/3 {
		t.Error("want at least a third of the label sets without a report")
	}
}

// newRecordedApp returns an app with one healthy task. The service port has the same number as the task's port.
func newRecordedApp(id core.PathID, port int, labels map[string]string, hasCheck bool) *routing.AppState {
	definition := routing.PortDefinition{TCP: true, ServicePort: uint16(port), HasHostPort: true, HasHTTPCheck: hasCheck}
	if hasCheck {
		definition.CheckProtocol = "HTTP"
	}
	state := &routing.AppState{ID: id, Instances: 1, Labels: map[string]string{"HAPROXY_GROUP": "external"},
		Definition: &routing.Definition{Ports: []routing.PortDefinition{definition}},
		Tasks: []routing.TaskState{{ID: string(id), Host: "127.0.0.1", HostPorts: []int{port}, State: core.TaskRunning,
			StartedAt: 1, IsReady: true}}}
	for name, value := range labels {
		state.Labels["HAPROXY_0_"+name] = value
	}
	return state
}

// startEchoApp starts an app that describes each request in the format of the recording, and returns its port.
func startEchoApp(t *testing.T, id string) int {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "%s %s Host=%s", id, r.RequestURI, r.Host)
		r.Header.Set("X-Forwarded-Proto", cmp.Or(strings.Join(r.Header.Values("X-Forwarded-Proto"), ","), "http"))
		for _, name := range []string{"X-Forwarded-For", "X-Forwarded-Proto", "X-Forwarded-Port", "X-Test"} {
			fmt.Fprintf(w, " %s=%s", name, strings.Join(slices.Compact(r.Header.Values(name)), ","))
		}
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().(*net.TCPAddr).Port
}

// recordedClients holds a transport for each client address.
type recordedClients map[string]*http.Transport

// describeResponse sends a request and describes the response in the format of the recording. It reuses connections,
// because a TLS handshake for each request would take most of the test's time.
func (clients recordedClients) describeResponse(address string, r recordedRequest) string {
	const unavailable = "unavailable"
	if clients[r.Client] == nil {
		dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(cmp.Or(r.Client, "127.0.0.1"))}}
		clients[r.Client] = &http.Transport{DialContext: dialer.DialContext, ResponseHeaderTimeout: time.Minute,
			TLSClientConfig: &tls.Config{ServerName: r.Host, InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}}}
	}
	scheme := "http://"
	if r.IsTLS || r.Entrance == "https" {
		scheme = "https://"
	}
	request, err := http.NewRequest(r.Method, scheme+address+r.Path, nil)
	if err != nil {
		return err.Error()
	}
	request.Host = r.Host
	request.Header.Set("X-Marathon-App-Id", "/app")
	request.Header.Set("X-Test", "client")
	user, password, hasUser := strings.Cut(r.User, ":")
	if hasUser {
		request.SetBasicAuth(user, password)
	}
	response, err := clients[r.Client].RoundTrip(request)
	if err != nil {
		return unavailable
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	// net/http responds with 400 to plain HTTP on a TLS port, where HAProxy closes the connection.
	if err != nil || response.StatusCode == http.StatusServiceUnavailable || strings.Contains(string(body), "to an HTTPS server") {
		return unavailable
	}
	if response.StatusCode != http.StatusOK {
		return strings.TrimSpace(fmt.Sprint(response.StatusCode, " ", response.Header.Get("Location")))
	}
	_, port, _ := net.SplitHostPort(address)
	cookie, _, _ := strings.Cut(response.Header.Get("Set-Cookie"), "=")
	return fmt.Sprintf("200 %s response:Strict-Transport-Security=%s response:X-Test=%s cookie=%s",
		strings.Replace(string(body), "Port="+port, "Port=own", 1), strings.Join(response.Header.Values("Strict-Transport-Security"), ","),
		strings.Join(response.Header.Values("X-Test"), ","), cookie)
}
