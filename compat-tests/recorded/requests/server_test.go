package requests

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf16"

	"stadion/compat-tests/harness"
)

// server is a running Stadion together with the plans of the deployments that it has announced.
type server struct {
	t         *testing.T
	profile   profile
	address   string
	transport *http.Transport
	plans     sync.Map // deployment ID to the actions of each step
}

func startServer(t *testing.T, p profile) *server {
	args := []string{"dev", "--data_dir", t.TempDir(), "--http_port", strconv.Itoa(harness.NewPorts(t).Next(t)),
		"--hostname", "127.0.0.1", "--simulated", "--agents", strconv.Itoa(p.agents), "--logging_level", "warn",
		"--resources", "cpus:64;mem:131072;disk:1000000;ports:[31000-32000]", "--mesos_authentication_principal", "p",
		"--secrets_key_file="} // The recorded Marathon had no secrets plugin.
	process := harness.Start(t, append(args, p.flags...)...)
	s := &server{t: t, profile: p, address: strings.TrimPrefix(process.Ready(), "http://"),
		transport: &http.Transport{DisableCompression: true}}
	t.Cleanup(s.transport.CloseIdleConnections)
	s.await("subscription to Mesos", func() bool { return at(s.get("/v2/info"), "/frameworkId") != nil })
	events := s.open("GET", "/v2/events?event_type=deployment_info&event_type=deployment_success", nil,
		map[string]*string{"Accept": new("text/event-stream")})
	t.Cleanup(func() { events.Body.Close() })
	go s.collectPlans(events.Body)
	return s
}

func (s *server) collectPlans(stream io.Reader) {
	lines := bufio.NewScanner(stream)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		if data, isData := bytes.CutPrefix(lines.Bytes(), []byte("data:")); isData {
			event, plan := decode(data), []any{}
			for _, step := range list(at(event, "/plan/steps")) {
				plan = append(plan, at(step, "/actions"))
			}
			s.plans.Store(at(event, "/plan/id"), plan)
		}
	}
}

// open sends a request with its path exactly as given.
func (s *server) open(method, target string, body []byte, headers map[string]*string) *http.Response {
	req, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+s.address, bytes.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	req.URL.Opaque, req.URL.RawQuery, _ = strings.Cut(target, "?")
	all := map[string]*string{}
	if s.profile.authorization != "" {
		all["Authorization"] = &s.profile.authorization
	}
	if body != nil {
		all["Content-Type"] = new("application/json")
	}
	maps.Copy(all, headers)
	for name, value := range all {
		if name == "Host" {
			req.Host = *value
		} else if value != nil {
			req.Header.Set(name, *value)
		}
	}
	res, err := s.transport.RoundTrip(req)
	if err != nil {
		s.t.Fatalf("%s %s: %v", method, target, err)
	}
	return res
}

// send returns a response and its decoded body. It does not read the body of an event stream.
func (s *server) send(method, target string, body []byte, headers map[string]*string) (*http.Response, any) {
	res := s.open(method, target, body, headers)
	defer res.Body.Close()
	if res.StatusCode == http.StatusOK && strings.Contains(res.Header.Get("Content-Type"), "event-stream") {
		return res, nil
	}
	data, err := io.ReadAll(res.Body)
	if err == nil && len(data) > 0 && res.Header.Get("Content-Encoding") == "gzip" {
		var unzipped io.Reader
		if unzipped, err = gzip.NewReader(bytes.NewReader(data)); err == nil {
			data, err = io.ReadAll(unzipped)
		}
	}
	if err != nil {
		s.t.Fatalf("%s %s: read the response: %v", method, target, err)
	}
	return res, decode(data)
}

func (s *server) get(target string) any {
	_, body := s.send("GET", target, nil, nil)
	return body
}

// await polls more often than harness.Await, because the replay waits thousands of times.
func (s *server) await(what string, done func() bool) {
	for start := time.Now(); !done(); time.Sleep(time.Millisecond + time.Since(start)/8) {
		if time.Since(start) > time.Minute {
			s.t.Fatalf("timed out waiting for %s; deployments: %s", what, encode(s.get("/v2/deployments")))
		}
	}
}

// isSettled reports whether every deployment has finished or, without agents, waits for offers.
func (s *server) isSettled() bool {
	running := list(s.get("/v2/deployments"))
	if len(running) == 0 || s.profile.agents > 0 {
		return len(running) == 0
	}
	queued := map[any]bool{}
	for _, q := range list(at(s.get("/v2/queue"), "/queue")) {
		queued[at(q, "/app/id")], queued[at(q, "/pod/id")] = true, true
	}
	delete(queued, nil)
	waits := func(action any) bool {
		kind := text(at(action, "/action"))
		return (strings.HasPrefix(kind, "Scale") || strings.HasPrefix(kind, "Restart")) &&
			(queued[at(action, "/app")] || queued[at(action, "/pod")])
	}
	return !slices.ContainsFunc(running, func(d any) bool {
		return !slices.ContainsFunc(list(at(d, "/currentActions")), waits)
	})
}

// reset removes all state that the previous case left behind.
func (s *server) reset() {
	s.await("an empty tree", func() bool {
		for _, d := range list(s.get("/v2/deployments")) {
			s.send("DELETE", "/v2/deployments/"+text(at(d, "/id"))+"?force=true", nil, nil)
		}
		res, _ := s.send("DELETE", "/v2/groups?force=true", nil, nil)
		return res.StatusCode == http.StatusOK
	})
	s.await("the removal of everything", func() bool { return len(list(s.get("/v2/deployments"))) == 0 })
}

// play runs a case and returns the responses in the form in which Marathon's were recorded.
func (s *server) play(c recordedCase) (responses []response) {
	s.reset()
	h := &history{address: s.address, uuids: map[string]string{}}
	for _, step := range c.Steps {
		method, target, _ := strings.Cut(h.fillPath(step.Do), " ")
		body := h.fillBody(step)
		// Timestamps have a resolution of one millisecond, and each one must belong to a single step.
		time.Sleep(1500 * time.Microsecond)
		h.starts = append(h.starts, time.Now())
		res, value := s.send(method, target, body, step.Headers)
		h.bodies = append(h.bodies, value)
		got := response{"status": res.StatusCode, "body": value, "headers": recordedHeaders(res.Header)}
		if step.Shape {
			got["body"] = shapeOf(value)
		}
		if isWrite(step.Do) && res.StatusCode < 400 {
			id := res.Header.Get("Marathon-Deployment-Id")
			if id != "" {
				s.await("the plan of "+c.Name, func() (known bool) {
					got["plan"], known = s.plans.Load(id)
					return known
				})
			}
			s.await("the deployments of "+c.Name, s.isSettled)
		}
		responses = append(responses, h.generalize(got))
	}
	return responses
}

func isWrite(do string) bool {
	method, _, _ := strings.Cut(do, " ")
	return method != "GET" && method != "HEAD" && method != "OPTIONS"
}

var recordedHeader = regexp.MustCompile(`^(content-(type|encoding)|location|marathon-deployment-id|allow|` +
	`cache-control|pragma|expires|www-authenticate|x-(marathon-leader|frame-options|xss-protection)|access-control-.*)$`)

func recordedHeaders(header http.Header) map[string]any {
	out := map[string]any{}
	for name, values := range header {
		if name = strings.ToLower(name); recordedHeader.MatchString(name) {
			out[name] = strings.Join(values, ", ")
		}
	}
	if out["cache-control"] == "no-cache" && out["pragma"] == "no-cache" {
		delete(out, "cache-control") // Go's client derives it from Pragma if the server sent none
	}
	return out
}

// history holds the results of the earlier steps of a case.
type history struct {
	address string
	bodies  []any
	starts  []time.Time
	uuids   map[string]string
}

var (
	pathReference = regexp.MustCompile(`\{\{(.*?)\}\}`)
	bodyReference = regexp.MustCompile(`"\{\{(.*?)\}\}"`)
	timestamp     = regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z`)
	uuid          = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
)

// resolve returns the part of an earlier response that a reference such as {{2/app/version}} names.
func (h *history) resolve(reference string) any {
	path, unversioned := strings.CutSuffix(strings.Trim(reference, `"{}`), "-version")
	switch value := at(h.bodies, "/"+path); {
	case value == nil:
		return "missing"
	case unversioned:
		return withoutVersion(value)
	default:
		return value
	}
}

func (h *history) fillPath(do string) string {
	return pathReference.ReplaceAllStringFunc(do, func(reference string) string {
		return url.PathEscape(text(h.resolve(reference)))
	})
}

// fillBody returns the body of a step, or nil if it has none.
func (h *history) fillBody(s step) []byte {
	if s.JSON == nil && s.Text == nil {
		return nil
	}
	body := string(s.JSON)
	if s.Text != nil {
		body = *s.Text
	}
	body = bodyReference.ReplaceAllStringFunc(body, func(ref string) string { return encode(h.resolve(ref)) })
	if !strings.HasPrefix(s.Charset, "utf-16") {
		return []byte(body)
	}
	if s.Charset == "utf-16" {
		body = "\ufeff" + body
	}
	var out []byte
	for _, unit := range utf16.Encode([]rune(body)) {
		out = binary.LittleEndian.AppendUint16(out, unit)
	}
	return out
}

// generalize replaces the address, timestamps and UUIDs in the response to the latest step with their placeholders.
func (h *history) generalize(r response) response {
	out := strings.ReplaceAll(encode(r), h.address, "<server>")
	out = timestamp.ReplaceAllStringFunc(out, func(stamp string) string {
		when, err := time.Parse(time.RFC3339Nano, stamp)
		if err != nil || time.Since(when).Abs() > 24*time.Hour {
			return stamp
		}
		for i, start := range slices.Backward(h.starts) {
			if !when.Add(time.Millisecond).Before(start) {
				return "<t" + strconv.Itoa(i) + ">"
			}
		}
		return "<earlier>"
	})
	out = uuid.ReplaceAllStringFunc(out, func(id string) string {
		if h.uuids[id] == "" {
			h.uuids[id] = "<u" + strconv.Itoa(len(h.starts)-1) + ">"
		}
		return h.uuids[id]
	})
	return decode([]byte(out)).(map[string]any)
}

// decode returns the value of JSON text, keeping the form of its numbers. Other text becomes {"<text>": text}.
func decode(data []byte) (value any) {
	if len(data) == 0 {
		return nil
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if !json.Valid(data) || decoder.Decode(&value) != nil {
		return map[string]any{"<text>": string(data)}
	}
	return value
}
