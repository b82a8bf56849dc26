package migration

import (
	"bytes"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"

	operator "github.com/mesos/mesos-go/api/v1/lib/master"
	"github.com/mesos/mesos-go/api/v1/lib/scheduler"

	"stadion/compat-tests/harness"
)

// reconciler is a proxy between the stand-in's scheduler and Mesos that gives the scheduler Marathon's timing. The
// scheduler reconciles as soon as it subscribes, whereas Marathon waits for --reconciliation_initial_delay and until
// then believes its stored state.
type reconciler struct {
	cluster *cluster
	address string // host:port

	mu        sync.Mutex
	isDelayed bool
	held      []func()        // sends the RECONCILE calls that have been held back
	killed    map[string]bool // tasks that the scheduler has tried to kill
	launched  map[string]bool // tasks that the scheduler has launched
}

// startReconciler must be called before the first Marathon starts.
func (c *cluster) startReconciler() *reconciler {
	r := &reconciler{cluster: c, killed: map[string]bool{}, launched: map[string]bool{}}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.master})
	proxy.ErrorLog = log.New(io.Discard, "", 0) // Killing a scheduler breaks its stream.
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if request.URL.Path == "/api/v1/scheduler" && !r.filter(request) {
			w.WriteHeader(http.StatusAccepted)
			return
		}
		if request.URL.Path == "/api/v1" && isTaskListing(request) { // Marathon adopts no tasks.
			w.WriteHeader(http.StatusForbidden)
			return
		}
		proxy.ServeHTTP(w, request)
	}))
	c.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	r.address = server.Listener.Addr().String()
	c.reconciler = r
	return r
}

// isTaskListing reports whether a request to the operator API is GET_TASKS.
func isTaskListing(request *http.Request) bool {
	body, _ := io.ReadAll(request.Body)
	request.Body = io.NopCloser(bytes.NewReader(body))
	var call operator.Call
	return call.Unmarshal(body) == nil && call.Type == operator.Call_GET_TASKS
}

// masterForMarathon returns the --master of the stand-in's scheduler.
func (c *cluster) masterForMarathon() string {
	if c.reconciler != nil {
		return c.reconciler.address
	}
	return c.master
}

// filter reports whether a call is passed on to Mesos, and may shorten the call.
func (r *reconciler) filter(request *http.Request) bool {
	body, _ := io.ReadAll(request.Body)
	request.Body = io.NopCloser(bytes.NewReader(body))
	var call scheduler.Call
	if call.Unmarshal(body) != nil {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch call.Type {
	case scheduler.Call_ACCEPT:
		for _, operation := range call.Accept.Operations {
			for _, task := range operation.GetLaunch().GetTaskInfos() {
				r.launched[task.TaskID.Value] = true
			}
		}
	case scheduler.Call_KILL:
		id := call.Kill.TaskID.Value
		r.killed[id] = true
		// Marathon 1.4 neither kills nor adopts a resident task that another scheduler has relaunched.
		return !r.cluster.ignoresFence() || !strings.HasPrefix(id, "resident.") || r.launched[id]
	case scheduler.Call_RECONCILE:
		if !r.isDelayed {
			return true
		}
		header := request.Header.Clone()
		isImplicit := len(call.Reconcile.Tasks) == 0
		if isImplicit || len(r.held) == 0 {
			r.held = append(r.held, func() { r.send(header, body) })
		}
		// The scheduler double-checks when Mesos responds to a KILL that the task is unknown. Marathon does not.
		call.Reconcile.Tasks = slices.DeleteFunc(call.Reconcile.Tasks,
			func(t scheduler.Call_Reconcile_Task) bool { return !r.killed[t.TaskID.Value] })
		shortened, _ := call.Marshal()
		request.Body = io.NopCloser(bytes.NewReader(shortened))
		request.ContentLength = int64(len(shortened))
		return len(call.Reconcile.Tasks) > 0
	}
	return true
}

func (r *reconciler) send(header http.Header, body []byte) {
	request, err := http.NewRequest(http.MethodPost, "http://"+r.cluster.master+"/api/v1/scheduler", bytes.NewReader(body))
	harness.NoError(r.cluster, err)
	request.Header = header
	response, err := http.DefaultClient.Do(request)
	harness.NoError(r.cluster, err)
	harness.NoError(r.cluster, response.Body.Close())
}

// delay holds back all reconciliation until reconcile is called.
func (r *reconciler) delay() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isDelayed = true
}

// reconcile performs Marathon's first reconciliation.
func (r *reconciler) reconcile() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isDelayed = false
	for _, send := range r.held {
		send()
	}
	r.held = nil
}
