package mesos

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"stadion/core"
	"stadion/offers"
)

const (
	// agentAccessLifetime is the time after which an agent that required credentials is checked again.
	agentAccessLifetime = 5 * time.Minute
	accessProbeTimeout  = 5 * time.Second
	maxAccessProbes     = 32 // agents that are checked at the same time
)

// errOpen means that an endpoint has responded without credentials.
var errOpen = errors.New("responds without credentials")

// CheckAccess checks whether the leading master and the active agents require credentials for the endpoints that show
// the secrets of tasks. It returns an error only if the framework is not subscribed. It must not be called concurrently.
func (d *Driver) CheckAccess(ctx context.Context) (offers.AccessChecked, error) {
	master, _, err := d.leadingMaster()
	if err != nil {
		return offers.AccessChecked{}, err
	}
	return offers.AccessChecked{MasterURL: master.url.String(), Access: d.checkAccess(ctx, master)}, nil
}

func (d *Driver) checkAccess(ctx context.Context, master endpoint) core.MesosAccess {
	if err := master.checkProtected(ctx, "/tasks?limit=1"); err != nil {
		return core.MesosAccess{Problem: fmt.Sprintf("the master %s %v", master.url.Host, err)}
	}

	var list struct {
		Slaves []struct {
			ID, Hostname, PID string
			Active            bool
		}
	}
	if err := master.get(ctx, "/slaves", nil, &list); err != nil {
		return core.MesosAccess{Problem: fmt.Sprintf("the agents cannot be listed (%v)", err)}
	}

	// Each goroutine writes only its own element. The first problem cancels the remaining requests.
	protectedAt := make([]time.Time, len(list.Slaves))
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(maxAccessProbes)
	for n, a := range list.Slaves {
		protectedAt[n] = d.protectedAgents[a.ID]
		if !a.Active || time.Since(protectedAt[n]) < agentAccessLifetime {
			continue
		}

		host := master.agentAt(a.PID, a.Hostname)
		group.Go(func() error {
			err := host.checkProtected(groupCtx, "/state")
			switch {
			case err == nil:
				protectedAt[n] = time.Now()
				return nil
			case errors.Is(err, errOpen):
				protectedAt[n] = time.Time{}
			case !protectedAt[n].IsZero():
				// The agent keeps its last result. Otherwise, its failure would hold back the replacements of its tasks.
				return nil
			}
			return fmt.Errorf("the agent %s %w", host.url.Host, err)
		})
	}

	err := group.Wait()

	d.protectedAgents = map[string]time.Time{}
	protected := map[string]bool{}
	for n, a := range list.Slaves {
		if !protectedAt[n].IsZero() {
			d.protectedAgents[a.ID] = protectedAt[n]
			protected[a.ID] = true
		}
	}

	if err != nil {
		return core.MesosAccess{Problem: err.Error()}
	}
	return core.MesosAccess{ProtectedAgents: protected}
}

// checkProtected returns nil if the given read-only path and the operator API both require credentials. Mesos has a
// separate flag for each of them. The error is errOpen or a predicate that says why the endpoint could not be checked.
func (e endpoint) checkProtected(ctx context.Context, readOnlyPath string) error {
	ctx, cancel := context.WithTimeout(ctx, accessProbeTimeout)
	defer cancel()

	for _, probe := range []struct{ method, path, body string }{
		{http.MethodGet, readOnlyPath, ""},
		{http.MethodPost, operatorPath, `{"type":"GET_VERSION"}`},
	} {
		request, err := http.NewRequestWithContext(ctx, probe.method, e.url.String()+probe.path, strings.NewReader(probe.body))
		if err != nil {
			return fmt.Errorf("cannot be checked (%w)", err)
		}
		request.Header.Set("Content-Type", "application/json")

		response, err := e.client.operatorClient.Do(request)
		if err != nil {
			return fmt.Errorf("cannot be checked (%w)", err)
		}
		_ = response.Body.Close()

		switch response.StatusCode {
		case http.StatusUnauthorized:
			continue
		case http.StatusOK, http.StatusForbidden: // A rule that forbids one endpoint says nothing about the others.
			return errOpen
		default:
			return fmt.Errorf("cannot be checked (it responded with %s)", response.Status)
		}
	}
	return nil
}
