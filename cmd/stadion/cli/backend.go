package cli

import (
	"context"
	"math"
	"net/http"
	"net/url"
	"strconv"

	"stadion/core"
	"stadion/marathonapi/client"
	"stadion/marathonapi/status"
)

// backend is the set of operations that commands need from a server, which may be Stadion or Marathon. A list has at
// most limit rows, and a limit of 0 means all rows.
type backend interface {
	apps(search, sort string, limit int) (*status.List, error)
	detail(id core.PathID, version string) (*status.Detail, error)
	// instances lists the instances of an app or pod on a host. An empty id or host matches all.
	instances(id core.PathID, host string, limit int) (*status.Instances, error)
	instance(id string) (*status.Instance, error)
	history(id core.PathID, limit int) (*status.History, error)
	deployments() (*status.Deployments, error)
	deployment(prefix string) (*status.Deployment, error)
	// request builds the HTTP request that applies a change.
	request(status.Change) (request, error)
}

// request is an HTTP request that changes something. The query field holds its parameters other than force and dryRun.
type request struct {
	method, path string
	body         any
	query        string
}

// stadion is the backend for a Stadion server, which serves /v2/status.
type stadion struct {
	ctx context.Context
	api *client.Client
}

func read[T any](s stadion, path string, query url.Values) (*T, error) {
	answer := new(T)
	return answer, s.api.Get(s.ctx, path+"?"+query.Encode(), answer)
}

// readPages reads up to limit rows of a paginated list, or all rows if limit is 0. It returns the first page with the
// rows of the later pages appended.
func readPages[T, R any](s stadion, path string, query url.Values, limit int, rows func(*T) *[]R) (*T, error) {
	if limit == 0 {
		limit = math.MaxInt
	}
	var all *T
	for offset := 0; offset < limit; offset += status.MaxLimit {
		query.Set("offset", strconv.Itoa(offset))
		query.Set("limit", strconv.Itoa(min(limit-offset, status.MaxLimit)))
		page, err := read[T](s, path, query)
		if err != nil {
			return nil, err
		}
		if all == nil {
			all = page
		} else {
			*rows(all) = append(*rows(all), *rows(page)...)
		}
		if len(*rows(page)) < status.MaxLimit {
			break
		}
	}
	return all, nil
}

func (s stadion) apps(search, sort string, limit int) (*status.List, error) {
	return readPages(s, "/v2/status/apps", url.Values{"q": {search}, "sort": {sort}, "flat": {"true"}}, limit,
		func(l *status.List) *[]status.Row { return &l.Rows })
}

func (s stadion) detail(id core.PathID, version string) (*status.Detail, error) {
	if id == core.Root {
		list, err := read[status.List](s, "/v2/status/apps", url.Values{"limit": {"1"}})
		return &status.Detail{Row: list.Sum}, err
	}
	return read[status.Detail](s, path("/v2/status/apps", id), url.Values{"version": {version}})
}

func (s stadion) instances(id core.PathID, host string, limit int) (*status.Instances, error) {
	return readPages(s, "/v2/status/instances", url.Values{"app": {string(id)}, "host": {host}}, limit,
		func(l *status.Instances) *[]status.Instance { return &l.Rows })
}

func (s stadion) instance(id string) (*status.Instance, error) {
	return read[status.Instance](s, "/v2/status/instances/"+url.PathEscape(id), nil)
}

func (s stadion) history(id core.PathID, limit int) (*status.History, error) {
	return readPages(s, path("/v2/status/history", id), url.Values{}, limit,
		func(h *status.History) *[]status.Event { return &h.Events })
}

func (s stadion) deployments() (*status.Deployments, error) {
	return readPages(s, "/v2/status/deployments", url.Values{}, 0,
		func(l *status.Deployments) *[]status.Deployment { return &l.Rows })
}

func (s stadion) deployment(prefix string) (*status.Deployment, error) {
	return read[status.Deployment](s, "/v2/status/deployments/"+url.PathEscape(prefix), nil)
}

func (s stadion) request(ch status.Change) (request, error) {
	return request{method: http.MethodPost, path: "/v2/changes", body: ch}, nil
}
