package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"net/http"
	"net/url"
	"strconv"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

// request is an HTTP request that modifies the cluster. The query field holds all query parameters except force and
// dryRun.
type request struct {
	method, path string
	body         any
	query        string
	precondition types.Precondition
}

// backend reads the views below /v2/status. The limit parameters set the maximum number of rows, and 0 means all rows.
type backend struct {
	ctx context.Context
	api *client.Client
}

func getAs[T any](s backend, path string, query url.Values) (*T, error) {
	response := new(T)
	return response, s.api.Get(s.ctx, path+"?"+query.Encode(), response)
}

// getAllPages reads a paginated list and merges the rows of all pages into the first page. The limit argument is the
// maximum number of rows, and 0 means all rows. The first page has up to types.MaxLimit rows, and each later one up to laterPageRows.
func getAllPages[T, R any](s backend, path string, query url.Values, limit, laterPageRows int, rows func(*T) *[]R) (*T, error) {
	if limit == 0 {
		limit = math.MaxInt
	}

	var all *T
	for offset, pageRows := 0, types.MaxLimit; offset < limit; {
		query.Set("offset", strconv.Itoa(offset))
		query.Set("limit", strconv.Itoa(min(limit-offset, pageRows)))
		page, err := getAs[T](s, path, query)
		if err != nil {
			return nil, err
		}

		if all == nil {
			all = page
		} else {
			*rows(all) = append(*rows(all), *rows(page)...)
		}
		if len(*rows(page)) < pageRows {
			break
		}

		offset += pageRows
		pageRows = laterPageRows
	}
	return all, nil
}

func (s backend) listApps(search, sort string, limit int) (*types.StatusList, error) {
	return s.listRows(url.Values{"q": {search}, "sort": {sort}}, limit)
}

// listGroup lists the apps and pods below a group that match a search, beginning with the most urgent. The search may be empty.
func (s backend) listGroup(group core.PathID, search string) (*types.StatusList, error) {
	return s.listRows(url.Values{"group": {string(group)}, "q": {search}, "sort": {"status"}}, 0)
}

func (s backend) listRows(query url.Values, limit int) (*types.StatusList, error) {
	query.Set("flat", "true")
	return getAllPages(s, "/v2/status/apps", query, limit, types.MaxStatusLimit, func(l *types.StatusList) *[]types.Row { return &l.Rows })
}

func (s backend) getDetail(id core.PathID, version string) (*types.StatusDetail, error) {
	if id == core.Root {
		list, err := getAs[types.StatusList](s, "/v2/status/apps", url.Values{"limit": {"1"}})
		d := &types.StatusDetail{Row: list.Sum}
		if err != nil || version == "" {
			return d, err
		}

		// The root group has no route for its details. The request for its definitions shows whether the version is stored.
		if d.Stamp, err = core.ParseTimestamp(version); err != nil {
			return nil, exitErrorf(exitUsage, "/ has no version %s. The versions of a group are timestamps.", version)
		}
		return d, nil
	}
	return getAs[types.StatusDetail](s, urlPath("/v2/status/apps", id), url.Values{"version": {version}})
}

// listInstances lists instances, filtered by app or pod ID and by host. An empty id or host disables that filter.
func (s backend) listInstances(id core.PathID, host string, limit int) (*types.InstanceList, error) {
	return s.queryInstances(url.Values{"app": {string(id)}, "host": {host}}, limit)
}

// queryInstances lists the instances that a query selects, with their usage.
func (s backend) queryInstances(query url.Values, limit int) (*types.InstanceList, error) {
	query.Set("embed", "usage")
	return getAllPages(s, "/v2/status/instances", query, limit, types.MaxStatusLimit,
		func(l *types.InstanceList) *[]types.InstanceStatus { return &l.Rows })
}

func (s backend) getInstance(id string) (*types.InstanceStatus, error) {
	return getAs[types.InstanceStatus](s, "/v2/status/instances/"+url.PathEscape(id), url.Values{"embed": {"usage"}})
}

// getHistory returns the events since the given time, or all events if it is 0.
func (s backend) getHistory(id core.PathID, since core.Timestamp, limit int) (*types.History, error) {
	query := url.Values{}
	if since != 0 {
		query.Set("since", since.String())
	}
	return getAllPages(s, urlPath("/v2/status/history", id), query, limit, types.MaxLimit,
		func(h *types.History) *[]types.HistoryEvent { return &h.Events })
}

func (s backend) listDeployments() (*types.DeploymentList, error) {
	return getAllPages(s, "/v2/status/deployments", url.Values{}, 0, types.MaxLimit,
		func(l *types.DeploymentList) *[]types.DeploymentStatus { return &l.Rows })
}

func (s backend) getDeployment(prefix string, app core.PathID) (*types.DeploymentStatus, error) {
	d, err := s.api.DeploymentStatus(s.ctx, prefix, app)
	return &d, err
}

func changeRequest(ch types.Change) request {
	return request{method: http.MethodPost, path: "/v2/changes", body: ch}
}

func getJSON(ctx context.Context, api *client.Client, path string) (gjson.Result, error) {
	var data json.RawMessage
	err := api.Get(ctx, path, &data)
	return gjson.ParseBytes(data), err
}

func decodeSpec(data string, isPod bool) (core.RunSpec, error) {
	spec := core.RunSpec(&core.App{})
	if isPod {
		spec = &core.Pod{}
	}
	return spec, json.Unmarshal([]byte(data), spec)
}

func firstN[T any](all []T, limit int) []T { return all[:min(len(all), cmp.Or(limit, len(all)))] }
