package mesos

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
	"strings"

	mesos "github.com/mesos/mesos-go/api/v1/lib"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/inspect"
)

const (
	operatorPath = "/api/v1"
	// maxAgentResponseBytes limits the response of an agent. The largest one lists a directory, with about 200 bytes per file.
	maxAgentResponseBytes = 32 << 20
)

var errIncompleteResponse = errors.New("the response is incomplete or does not come from Mesos")

// endpoint is the HTTP API of a master or an agent.
type endpoint struct {
	client  *client
	url     url.URL // scheme and host
	process string  // name of an agent's libprocess process, usually slave(1); empty for a master
}

// statusError is an unsuccessful response from an endpoint.
type statusError struct {
	host, body string
	status     int
}

func (e *statusError) Error() string {
	msg := e.body
	isDeniedWithoutReason := e.status == http.StatusForbidden && e.body == ""
	if e.status == http.StatusUnauthorized || isDeniedWithoutReason {
		msg = "check that its credentials and ACLs allow this request for --mesos_authentication_principal"
	}
	return fmt.Sprintf("Mesos at %s responded with %d %s: %s", e.host, e.status, http.StatusText(e.status), msg)
}

// Unwrap gives a denied request the kind core.Conflict, so that clients do not take it for an outage and retry it. The kind
// core.Forbidden would blame the user's own permissions.
func (e *statusError) Unwrap() error {
	if e.status == http.StatusUnauthorized || e.status == http.StatusForbidden {
		return core.Errorf(core.Conflict, "%s", e.Error())
	}
	return nil
}

func hasStatus(err error, status int) bool {
	e, ok := errors.AsType[*statusError](err)
	return ok && e.status == status
}

// open sends a request and returns the body of a successful response. The caller must close it.
func (e endpoint) open(ctx context.Context, method, path string, h http.Header, body io.Reader) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, method, e.url.String()+path, body)
	if err != nil {
		return nil, err
	}
	req.Header = h
	if e.client.authorization != "" {
		h.Set("Authorization", e.client.authorization)
	}

	resp, err := e.client.operatorClient.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, &statusError{e.url.Host, readErrorBody(resp), resp.StatusCode}
	}
	return resp.Body, nil
}

// read sends a request and returns the whole response body, subject to a timeout and a size limit.
func (e endpoint) read(ctx context.Context, method, path string, h http.Header, body string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, e.client.timeout)
	defer cancel()

	resp, err := e.open(ctx, method, path, h, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	defer resp.Close()

	limit := int64(maxFrameBytes)
	if isAgent := e.process != ""; isAgent {
		limit = maxAgentResponseBytes
	}
	return io.ReadAll(http.MaxBytesReader(nil, resp, limit))
}

// get requests an unversioned endpoint, such as /slaves or /tasks, and decodes its JSON response. Unlike the v1
// operator API, these endpoints can be queried for a single agent or task.
func (e endpoint) get(ctx context.Context, path string, query url.Values, out any) error {
	data, err := e.read(ctx, http.MethodGet, path+"?"+query.Encode(), http.Header{}, "")
	if err != nil {
		return err
	}
	return json.Unmarshal(withoutInfinity(data), out)
}

// withoutInfinity turns the response of an unversioned endpoint into valid JSON. Mesos writes an unlimited resource limit
// of a task as a bare Infinity.
func withoutInfinity(data []byte) []byte {
	return bytes.ReplaceAll(data, []byte(`":Infinity`), []byte(`":1e308`))
}

type protoMessage interface {
	Marshal() ([]byte, error)
	Unmarshal([]byte) error
}

// call sends a request to the v1 operator API and decodes the response into resp.
func (e endpoint) call(ctx context.Context, call, resp protoMessage) error {
	data, err := call.Marshal()
	if err != nil {
		return err
	}

	header := http.Header{"Content-Type": {contentTypeProtobuf}, "Accept": {contentTypeProtobuf}}
	data, err = e.read(ctx, http.MethodPost, operatorPath, header, string(data))
	if err != nil {
		return err
	}
	if len(data) == 0 { // It would decode as a response without tasks, agents or files.
		return errIncompleteResponse
	}
	return resp.Unmarshal(data)
}

// leadingMaster returns the master that the framework is subscribed to, and the framework ID.
func (d *Driver) leadingMaster() (e endpoint, frameworkID string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.session == nil {
		return e, "", errors.New("not connected to a Mesos master")
	}

	master := url.URL{Scheme: d.session.target.Scheme, Host: d.session.target.Host}
	return endpoint{client: d.client, url: master}, d.subscription.id, nil
}

// agentEndpoint queries the master for the endpoint of an agent.
func (e endpoint) agentEndpoint(ctx context.Context, id string) (endpoint, error) {
	var list struct {
		Slaves []struct{ ID, Hostname, PID string }
	}
	if err := e.get(ctx, "/slaves", url.Values{"slave_id": {id}}, &list); err != nil {
		return e, err
	}

	for _, a := range list.Slaves {
		if a.ID == id {
			return e.agentAt(a.PID, a.Hostname), nil
		}
	}
	return e, core.Errorf(core.NotFound, "Agent %s is not registered with Mesos. It is unreachable or gone.", id)
}

// agentAt returns the endpoint of the agent that a master lists with the given libprocess address and host name.
func (e endpoint) agentAt(pid, hostname string) endpoint {
	e.process, e.url.Host, _ = strings.Cut(pid, "@")
	if e.url.Scheme == "https" { // use the host name, because certificates do not contain the IP address
		e.url.Host = net.JoinHostPort(hostname, e.url.Port())
	}
	return e
}

// Agents returns the agents that are registered with the master. After a master failover, an agent is listed as
// unreachable until it has registered with the new master.
func (d *Driver) Agents(ctx context.Context) ([]inspect.Agent, error) {
	m, _, err := d.leadingMaster()
	if err != nil {
		return nil, err
	}
	list, windows, err := m.listAgents(ctx)
	if err != nil {
		return nil, err
	}

	var out []inspect.Agent
	for _, a := range list.GetAgents() {
		outage := windows.outageOf(&a)
		closed := outage.State != ""
		total := supportedResources(a.TotalResources)
		used := offers.WithRole(supportedResources(a.AllocatedResources), "")
		out = append(out, inspect.Agent{
			AgentInfo:   fromAgentInfo(&a.AgentInfo),
			Total:       amountOf(a.TotalResources),
			Used:        amountOf(a.AllocatedResources),
			Resources:   total,
			Free:        offers.Subtract(total, used),
			Unreachable: !a.Active && !closed,
			Closed:      closed,
			Outage:      outage,
			ClosedSince: core.Timestamp(a.EstimatedDrainStartTime.GetNanoseconds() / 1e6),
		})
	}
	for _, a := range list.GetRecoveredAgents() {
		out = append(out, inspect.Agent{
			AgentInfo:   fromAgentInfo(&a),
			Total:       amountOf(a.Resources),
			Resources:   supportedResources(a.Resources),
			Unreachable: true,
		})
	}
	return out, nil
}

func fromAgentInfo(a *mesos.AgentInfo) *core.AgentInfo {
	info := &core.AgentInfo{Host: a.Hostname, ID: a.ID.GetValue(), Attributes: stringAttributes(a.Attributes)}
	info.Region, info.Zone = faultDomain(a.Domain)
	return info
}

// supportedResources converts resources and omits those that offers.Resource cannot represent.
func supportedResources(resources []mesos.Resource) (out []offers.Resource) {
	for i := range resources {
		if r, ok := fromResource(&resources[i]); ok {
			out = append(out, r)
		}
	}
	return out
}

func amountOf(resources []mesos.Resource) (sum core.Resources) {
	parts := map[string]*float64{"cpus": &sum.CPUs, "mem": &sum.Mem, "disk": &sum.Disk, "gpus": &sum.GPUs}
	for i := range resources {
		if r := &resources[i]; parts[r.Name] != nil && r.Revocable == nil {
			*parts[r.Name] += r.Scalar.GetValue()
		}
	}
	return sum
}
