package consul

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/marathonapi/client"
	"stadion/marathonapi/routing"
)

const (
	requestTimeout   = 10 * time.Second
	minSyncInterval  = 200 * time.Millisecond // limits the load on Consul while tasks change
	retryInterval    = 2 * time.Second
	resyncInterval   = 30 * time.Second // interval of full synchronizations, which undo outside changes in Consul
	maxResponseBytes = 64 << 20
)

// Config holds the settings of a Registrar.
type Config struct {
	URL    string // the HTTP API of a Consul agent or server
	Token  string // ACL token; may be empty
	Client *client.Client
	Log    *zap.Logger
}

// Registrar keeps Consul's catalog synchronized with the routing table. Update is safe for concurrent use.
type Registrar struct {
	config  Config
	table   atomic.Pointer[routing.Table]
	changed chan struct{}

	// Only the Run goroutine uses these fields.
	isNode map[string]bool    // whether the agent of each current task is a Kubernetes node, by agent ID
	synced map[string]service // the services after the last successful synchronization, or nil
}

// service is an entry of Consul's catalog.
type service struct {
	ID      string
	Service string
	Tags    []string
	Address string
	Port    int
}

func (s service) equals(other service) bool {
	return s.Service == other.Service && s.Address == other.Address && s.Port == other.Port && slices.Equal(s.Tags, other.Tags)
}

// New returns a Registrar without a table. The caller must call Run in a goroutine.
func New(config Config) *Registrar {
	return &Registrar{config: config, changed: make(chan struct{}, 1)}
}

// Update sets the routing table. It does not block.
func (r *Registrar) Update(table *routing.Table) {
	r.table.Store(table)
	select {
	case r.changed <- struct{}{}:
	default:
	}
}

// Run synchronizes the catalog until ctx is canceled. The services stay registered afterwards, because their pods keep
// running while a gateway restarts.
func (r *Registrar) Run(ctx context.Context) {
	resync := time.NewTicker(resyncInterval)
	defer resync.Stop()

	for isFailing := false; ; {
		if !isFailing {
			select {
			case <-r.changed:
			case <-resync.C:
				r.synced = nil
			case <-ctx.Done():
				return
			}
		}

		err := r.sync(ctx)
		pause := minSyncInterval
		if err != nil && !isFailing && ctx.Err() == nil {
			r.config.Log.Warn("cannot update Consul; retrying", zap.Error(err))
		} else if err == nil && isFailing {
			r.config.Log.Info("Consul is up to date again")
		}

		isFailing = err != nil
		if isFailing {
			pause = retryInterval
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
}

// sync registers the missing services and then removes the obsolete services. It continues after a failed request, so
// that one app with an invalid name cannot affect the other apps.
func (r *Registrar) sync(ctx context.Context) error {
	table := r.table.Load()
	if table == nil {
		return nil
	}

	node := "stadion-" + discovery.ToDNSLabel(cmp.Or(table.Cluster.Framework, "marathon"))
	current := r.synced
	r.synced = nil
	if current == nil {
		var listed struct{ Services map[string]service }
		if err := r.send(ctx, http.MethodGet, "node/"+url.PathEscape(node), nil, &listed); err != nil {
			return err
		}
		current = listed.Services
	}

	wanted, firstErr := r.wantedServices(ctx, table, current)
	for id, s := range wanted {
		if old, exists := current[id]; !exists || !old.equals(s) {
			// Consul requires an address for the node, but clients use the address of each service.
			body := map[string]any{"Node": node, "Address": "127.0.0.1", "NodeMeta": map[string]string{"external-node": "true"},
				"Service": s}
			firstErr = cmp.Or(firstErr, r.send(ctx, http.MethodPut, "register", body, nil))
		}
	}

	for id := range current {
		if _, isWanted := wanted[id]; !isWanted {
			body := map[string]string{"Node": node, "ServiceID": id}
			firstErr = cmp.Or(firstErr, r.send(ctx, http.MethodPut, "deregister", body, nil))
		}
	}

	if firstErr == nil {
		r.synced = wanted
	}
	return firstErr
}

// wantedServices returns the services of the Kubernetes pods that may receive traffic, by service ID. If the engine of
// an agent cannot be determined, the result keeps the registered services of that agent's tasks. The error is then
// returned together with the result.
func (r *Registrar) wantedServices(ctx context.Context, table *routing.Table,
	current map[string]service) (map[string]service, error) {
	wanted := make(map[string]service)
	isNode := make(map[string]bool)
	var lookupErr error
	for _, app := range table.Apps {
		for n := range app.Tasks {
			task := &app.Tasks[n]
			if len(task.ConsulServices) == 0 || !task.Eligible || task.Draining {
				continue
			}

			isPod, isKnown := r.isNode[task.AgentID]
			if _, isLookedUp := isNode[task.AgentID]; isLookedUp {
				isPod = isNode[task.AgentID]
				isKnown = true
			}
			if !isKnown && lookupErr == nil {
				isPod, lookupErr = r.lookUpAgent(ctx, task.AgentID)
				isKnown = lookupErr == nil
			}
			if isKnown {
				isNode[task.AgentID] = isPod
			}

			for _, s := range servicesOf(task) {
				_, isRegistered := current[s.ID]
				staysRegistered := !isKnown && isRegistered
				if isPod || staysRegistered {
					wanted[s.ID] = s
				}
			}
		}
	}

	r.isNode = isNode
	return wanted, lookupErr
}

// lookUpAgent reports whether an agent is a Kubernetes node. It returns false if the API responds with 404. Marathon
// always responds that way because it lacks the endpoint, and it runs all tasks on Mesos.
func (r *Registrar) lookUpAgent(ctx context.Context, id string) (isNode bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	agent, err := r.config.Client.Agent(ctx, id)
	if e, isAPIError := errors.AsType[*core.Error](err); isAPIError && e.Kind == core.NotFound {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("look up the engine of agent %s: %w", id, err)
	}
	return agent.Engine == "kubernetes", nil
}

// servicesOf returns the services of a task. A service with a host port has the node's address. Any other service has
// the pod's address.
func servicesOf(task *routing.Task) (services []service) {
	for _, s := range task.ConsulServices {
		addrs := task.ContainerAddrs
		port := s.ContainerPort
		if s.PortIndex != routing.NoPort && s.PortIndex < len(task.Ports) && task.Ports[s.PortIndex].HostPort != 0 {
			addrs = task.AgentAddrs
			port = int(task.Ports[s.PortIndex].HostPort)
		}
		if len(addrs) > 0 {
			services = append(services, service{
				ID:      fmt.Sprintf("%s:%d", task.ID, s.PortIndex),
				Service: s.Name,
				Tags:    s.Tags,
				Address: addrs[0].String(),
				Port:    port,
			})
		}
	}
	return services
}

// send sends a request to a path below /v1/catalog, and decodes the response into out unless out is nil.
func (r *Registrar) send(ctx context.Context, method, path string, body, out any) error {
	var data []byte
	if body != nil {
		data, _ = json.Marshal(body) // cannot fail: the bodies consist of strings and numbers
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, strings.TrimSuffix(r.config.URL, "/")+"/v1/catalog/"+path,
		bytes.NewReader(data))
	if err != nil {
		return err
	}
	if r.config.Token != "" {
		request.Header.Set("X-Consul-Token", r.config.Token)
	}

	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	data, err = io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s /v1/catalog/%s: %s: %.200s", method, path, response.Status, data)
	}
	if out == nil {
		return nil
	}
	return json.Unmarshal(data, out)
}
