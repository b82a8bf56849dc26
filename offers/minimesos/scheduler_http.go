package minimesos

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/google/uuid"
	"github.com/mesos/mesos-go/api/v1/lib/scheduler"
)

const (
	typeJSON     = "application/json"
	typeProtobuf = "application/x-protobuf"
	streamHeader = "Mesos-Stream-Id"
)

// httpResult is the HTTP response to a call: a status code and, for errors, a message.
type httpResult struct {
	status int
	body   string
}

var resultAccepted = httpResult{status: http.StatusAccepted}

func badRequest(format string, args ...any) httpResult {
	return httpResult{http.StatusBadRequest, fmt.Sprintf(format, args...)}
}

func (a httpResult) write(w http.ResponseWriter) {
	if a.body == "" {
		w.WriteHeader(a.status)
		return
	}
	writeText(w, a.status, a.body)
}

func writeText(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	io.WriteString(w, text) //nolint:errcheck // the client is gone
}

// acceptsType reports whether an Accept header allows media type t.
func acceptsType(header []string, t string) bool {
	if len(header) == 0 {
		return true
	}
	for _, line := range header {
		for _, part := range strings.Split(line, ",") {
			name, params, _ := strings.Cut(strings.TrimSpace(part), ";")
			name = strings.TrimSpace(name)
			if strings.ReplaceAll(params, " ", "") == "q=0" {
				continue
			}
			if name == t || name == "*/*" || name == "application/*" {
				return true
			}
		}
	}
	return false
}

// authenticate checks the request's basic auth credentials. It returns the principal and whether the request is
// allowed.
func (c *Cluster) authenticate(r *http.Request) (string, bool) {
	if c.cfg.Credentials == nil {
		return "", true
	}

	kind, value, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if kind != "Basic" {
		return "", false
	}
	plain, err := base64.StdEncoding.DecodeString(value)
	if err != nil {
		return "", false
	}

	principal, secret, _ := strings.Cut(string(plain), ":")
	want, known := c.cfg.Credentials[principal]
	if !known || want != secret {
		return "", false
	}
	return principal, true
}

func writeUnauthorized(w http.ResponseWriter, realm string) {
	w.Header().Set("Www-Authenticate", `Basic realm="`+realm+`"`)
	writeText(w, http.StatusUnauthorized, "401 Unauthorized.")
}

func readBody(r *http.Request) ([]byte, error) {
	return io.ReadAll(io.LimitReader(r.Body, maxBodyBytes))
}

// handleScheduler serves POST /api/v1/scheduler.
func (c *Cluster) handleScheduler(w http.ResponseWriter, r *http.Request) {
	principal, ok := c.authenticate(r)
	if !ok {
		writeUnauthorized(w, "mesos-master-scheduler")
		return
	}
	if c.rejectIfRecovering(w) {
		return
	}
	if res, rejected := c.shouldRejectCall(); rejected {
		res.write(w)
		return
	}
	if r.Method != http.MethodPost {
		rejectNonPost(w, r)
		return
	}

	contentType, ok := contentTypeOf(w, r)
	if !ok {
		return
	}
	body, err := readBody(r)
	if err != nil {
		return // the client is gone
	}
	call, problem := decodeCall(body, contentType)
	if problem != "" {
		badRequest("%s", problem).write(w)
		return
	}
	if problem := validateCall(call); problem != "" {
		badRequest("Failed to validate scheduler::Call: %s", problem).write(w)
		return
	}

	asJSON, ok := acceptedCodec(w, r)
	if !ok {
		return
	}

	streamID := r.Header.Get(streamHeader)
	if call.Type == scheduler.Call_SUBSCRIBE {
		if len(r.Header.Values(streamHeader)) > 0 {
			badRequest("Subscribe calls should not include the 'Mesos-Stream-Id' header").write(w)
			return
		}
		c.serveStream(w, r, call, principal, asJSON)
		return
	}

	res := c.serveCall(call, principal, streamID)
	if !c.hijack(w, r, contentType, res) {
		res.write(w)
	}
}

func contentTypeOf(w http.ResponseWriter, r *http.Request) (string, bool) {
	t := r.Header.Get("Content-Type")
	switch {
	case len(r.Header.Values("Content-Type")) == 0:
		badRequest("Expecting 'Content-Type' to be present").write(w)
		return "", false
	case t != typeJSON && t != typeProtobuf:
		writeText(w, http.StatusUnsupportedMediaType,
			"Expecting 'Content-Type' of application/json or application/x-protobuf")
		return "", false
	}
	return t, true
}

// acceptedCodec selects the response encoding from the Accept header, preferring JSON. If neither JSON nor protobuf is
// acceptable, it responds with 406 and returns ok=false.
func acceptedCodec(w http.ResponseWriter, r *http.Request) (asJSON, ok bool) {
	header := r.Header.Values("Accept")
	if acceptsType(header, typeJSON) {
		return true, true
	}
	if acceptsType(header, typeProtobuf) {
		return false, true
	}
	writeText(w, http.StatusNotAcceptable, "Expecting 'Accept' to allow 'application/x-protobuf' or 'application/json'")
	return false, false
}

// decodeCall decodes a call. If the body is invalid, it returns an error message instead.
func decodeCall(body []byte, contentType string) (*scheduler.Call, string) {
	call := &scheduler.Call{}
	if contentType == typeProtobuf {
		if err := call.Unmarshal(body); err != nil {
			return nil, "Failed to parse body into Call protobuf"
		}
		return call, ""
	}
	if err := parseJSON(body, call, "Call"); err != nil {
		return nil, err.Error()
	}
	return call, ""
}

// validateCall runs the checks that do not depend on the master's state. It returns an error message or "".
func validateCall(call *scheduler.Call) string {
	if call.Type == scheduler.Call_UNKNOWN || scheduler.Call_Type_name[int32(call.Type)] == "" {
		return "Expecting 'type' to be present"
	}
	if call.Type == scheduler.Call_SUBSCRIBE {
		if call.Subscribe == nil {
			return "Expecting 'subscribe' to be present"
		}
		if call.FrameworkID.GetValue() != call.Subscribe.FrameworkInfo.GetID().GetValue() ||
			(call.FrameworkID == nil) != (call.Subscribe.FrameworkInfo.GetID() == nil) {
			return "'framework_id' differs from 'subscribe.framework_info.id'"
		}
		return ""
	}

	if call.FrameworkID == nil {
		return "Expecting 'framework_id' to be present"
	}
	if u := call.UpdateFramework; call.Type == scheduler.Call_UPDATE_FRAMEWORK && u != nil {
		if u.FrameworkInfo.ID == nil || u.FrameworkInfo.ID.Value != call.FrameworkID.Value {
			return "'framework_id' differs from 'update_framework.framework_info.id'"
		}
	}
	return validateBody(call)
}

// validateBody checks that the call has the field that its type requires.
func validateBody(call *scheduler.Call) string {
	var name string
	var present bool
	switch call.Type {
	case scheduler.Call_ACCEPT:
		name, present = "accept", call.Accept != nil
	case scheduler.Call_DECLINE:
		name, present = "decline", call.Decline != nil
	case scheduler.Call_ACCEPT_INVERSE_OFFERS:
		name, present = "accept_inverse_offers", call.AcceptInverseOffers != nil
	case scheduler.Call_DECLINE_INVERSE_OFFERS:
		name, present = "decline_inverse_offers", call.DeclineInverseOffers != nil
	case scheduler.Call_KILL:
		name, present = "kill", call.Kill != nil
	case scheduler.Call_SHUTDOWN:
		name, present = "shutdown", call.Shutdown != nil
	case scheduler.Call_ACKNOWLEDGE:
		name, present = "acknowledge", call.Acknowledge != nil
		if present && len(call.Acknowledge.UUID) != 16 {
			return "Not a valid UUID"
		}
	case scheduler.Call_ACKNOWLEDGE_OPERATION_STATUS:
		name, present = "acknowledge_operation_status", call.AcknowledgeOperationStatus != nil
		if present && len(call.AcknowledgeOperationStatus.UUID) != 16 {
			return "Not a valid UUID"
		}
	case scheduler.Call_RECONCILE:
		name, present = "reconcile", call.Reconcile != nil
	case scheduler.Call_RECONCILE_OPERATIONS:
		name, present = "reconcile_operations", call.ReconcileOperations != nil
	case scheduler.Call_MESSAGE:
		name, present = "message", call.Message != nil
	case scheduler.Call_REQUEST:
		name, present = "request", call.Request != nil
	case scheduler.Call_UPDATE_FRAMEWORK:
		name, present = "update_framework", call.UpdateFramework != nil
	default: // REVIVE, SUPPRESS and TEARDOWN have no required field
		return ""
	}

	if !present {
		return "Expecting '" + name + "' to be present"
	}
	return ""
}

// serveStream responds to SUBSCRIBE with an event stream that stays open while the framework is subscribed.
func (c *Cluster) serveStream(w http.ResponseWriter, r *http.Request, call *scheduler.Call, principal string,
	asJSON bool) {
	c.mu.Lock()
	if c.master == nil {
		c.mu.Unlock()
		panic(http.ErrAbortHandler)
	}
	if msg := principalMismatch(principal, call.Subscribe.FrameworkInfo.Principal); msg != "" {
		c.mu.Unlock()
		badRequest("Failed to validate scheduler::Call: %s", msg).write(w)
		return
	}

	m := c.master
	s := newStream(uuid.NewString(), asJSON)
	fw := m.subscribe(s, call, principal)
	c.mu.Unlock()

	if asJSON {
		w.Header().Set("Content-Type", typeJSON)
	} else {
		w.Header().Set("Content-Type", typeProtobuf)
	}
	w.Header().Set(streamHeader, s.id)
	w.WriteHeader(http.StatusOK)
	clean := s.run(w, r.Context().Done(), c.cfg.HeartbeatInterval, &scheduler.Event{Type: scheduler.Event_HEARTBEAT})

	if fw != nil {
		c.mu.Lock()
		m.onDisconnect(fw, s)
		c.mu.Unlock()
	}
	if !clean {
		panic(http.ErrAbortHandler)
	}
}

func principalMismatch(authenticated string, claimed *string) string {
	if authenticated == "" || claimed == nil || *claimed == authenticated {
		return ""
	}
	return "Authenticated principal '" + authenticated + "' does not match principal '" + *claimed +
		"' set in `FrameworkInfo`"
}
