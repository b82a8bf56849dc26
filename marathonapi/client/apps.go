package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/segmentio/encoding/json"

	"stadion/core"
	"stadion/marathonapi/types"
)

// AppQuery selects apps and their optional fields. The zero value selects all apps with the default fields.
type AppQuery struct {
	Embed []string // optional fields to include, such as "apps.tasks" and "apps.readiness"
	ID    string   // a substring of the app's ID
	Label string   // a label selector, such as "team==shop"
	// ExactIDs selects the apps with these absolute IDs. Marathon ignores it.
	ExactIDs []core.PathID
}

// AppList is a list of apps, with an ETag that identifies the server state at the time of the request.
type AppList struct {
	Apps []types.App `json:"apps"`
	ETag string      `json:"-"` // empty if the server is Marathon
}

// EventID returns an ID for EventsAfter, which then yields exactly the events that occurred after the list was read.
// EventID returns "" for Marathon, which cannot resume an event stream.
func (l *AppList) EventID() string { return strings.Trim(strings.TrimPrefix(l.ETag, "W/"), `"`) }

// Apps lists the apps that match q.
func (c *Client) Apps(ctx context.Context, q AppQuery) (AppList, error) {
	query := url.Values{"embed": q.Embed}
	if q.ID != "" {
		query.Set("id", q.ID)
	}
	if q.Label != "" {
		query.Set("label", q.Label)
	}
	for _, id := range q.ExactIDs {
		query.Add("exactId", string(id))
	}

	header := http.Header{}
	if len(q.ExactIDs) > 0 {
		// Compressing the response for a few apps would cost the leader as much as encoding it.
		header.Set("Accept-Encoding", "identity")
	}

	path := requestURI("/v2/apps", query)
	res, err := c.sendWithHeader(ctx, http.MethodGet, path, header, nil)
	if err != nil {
		return AppList{}, err
	}
	if err := res.Err(); err != nil {
		return AppList{}, err
	}

	list := AppList{ETag: res.Header.Get("ETag")}
	if err := list.decode(res.Body); err != nil {
		return AppList{}, fmt.Errorf("GET %s: decode response: %w", path, err)
	}

	// Without this check, a response from some other service could be mistaken for an empty cluster.
	if list.Apps == nil {
		return AppList{}, fmt.Errorf("GET %s: the response has no apps field", path)
	}
	return list, nil
}

// currentApp bypasses App.UnmarshalJSON, which uses encoding/json and is several times slower.
type currentApp types.App

// isLegacy reports whether an app comes from Marathon 1.4, and must be decoded again with App.UnmarshalJSON.
func isLegacy(app currentApp) bool { return len(app.Networks) == 0 }

// decode decodes the body of a list.
func (l *AppList) decode(body []byte) error {
	var current struct{ Apps []currentApp }
	if err := json.Unmarshal(body, &current); err != nil {
		return err
	}

	if len(current.Apps) == 0 || slices.ContainsFunc(current.Apps, isLegacy) {
		return json.Unmarshal(body, l)
	}

	l.Apps = make([]types.App, len(current.Apps))
	for n, app := range current.Apps {
		l.Apps[n] = types.App(app)
	}
	return nil
}

// App returns the app with the given absolute ID. Each embed value, such as "app.readiness", selects additional fields.
func (c *Client) App(ctx context.Context, id core.PathID, embed ...string) (types.App, error) {
	path := requestURI("/v2/apps"+string(id), url.Values{"embed": embed})
	res, err := c.Send(ctx, http.MethodGet, path, nil)
	if err != nil {
		return types.App{}, err
	}
	if err := res.Err(); err != nil {
		return types.App{}, err
	}

	var current struct{ App currentApp }
	if json.Unmarshal(res.Body, &current) == nil && !isLegacy(current.App) {
		return types.App(current.App), nil
	}

	var body struct{ App types.App }
	if err := json.Unmarshal(res.Body, &body); err != nil {
		return types.App{}, fmt.Errorf("GET %s: decode response: %w", path, err)
	}
	return body.App, nil
}

// AppVersions lists the stored versions of an app. Marathon returns them in no particular order.
func (c *Client) AppVersions(ctx context.Context, id core.PathID) ([]core.Timestamp, error) {
	var body struct{ Versions []core.Timestamp }
	err := c.Get(ctx, requestURI("/v2/apps"+string(id)+"/versions", nil), &body)
	return body.Versions, err
}

// AppVersion returns the definition of an app at one version. A version never changes, so callers may cache it. If the
// server no longer stores the version, the error has the kind core.NotFound.
func (c *Client) AppVersion(ctx context.Context, id core.PathID, version core.Timestamp) (core.App, error) {
	var app types.App
	err := c.Get(ctx, requestURI("/v2/apps"+string(id)+"/versions/"+version.String(), nil), &app)
	return app.App, err
}

// Tasks lists the tasks of all apps.
func (c *Client) Tasks(ctx context.Context) ([]types.Task, error) {
	return c.getTasks(ctx, "/v2/tasks")
}

// AppTasks lists the tasks of one app.
func (c *Client) AppTasks(ctx context.Context, id core.PathID) ([]types.Task, error) {
	return c.getTasks(ctx, "/v2/apps"+string(id)+"/tasks")
}

func (c *Client) getTasks(ctx context.Context, path string) ([]types.Task, error) {
	var body struct{ Tasks []types.Task }
	err := c.Get(ctx, requestURI(path, nil), &body)
	return body.Tasks, err
}

// PodStatuses lists all pods with their definitions and instances.
func (c *Client) PodStatuses(ctx context.Context, embed ...string) (pods []types.PodStatus, err error) {
	err = c.Get(ctx, requestURI("/v2/pods/::status", url.Values{"embed": embed}), &pods)
	return pods, err
}

// PodStatus returns one pod with its definition and instances. The embed value "stopping" selects PodInstance.Stopping.
func (c *Client) PodStatus(ctx context.Context, id core.PathID, embed ...string) (pod types.PodStatus, err error) {
	err = c.Get(ctx, requestURI("/v2/pods"+string(id)+"::status", url.Values{"embed": embed}), &pod)
	return pod, err
}

// PodVersion returns the definition of a pod at one version.
func (c *Client) PodVersion(ctx context.Context, id core.PathID, version core.Timestamp) (pod core.Pod, err error) {
	err = c.Get(ctx, requestURI("/v2/pods"+string(id)+"::versions/"+version.String(), nil), &pod)
	return pod, err
}

// Deployments lists the running deployments. Each embed value, such as "stall", selects additional fields.
func (c *Client) Deployments(ctx context.Context, embed ...string) (list []types.Deployment, err error) {
	err = c.Get(ctx, requestURI("/v2/deployments", url.Values{"embed": embed}), &list)
	return list, err
}

// Info returns the version and configuration of the leader. Each embed value, such as "engine", selects additional
// fields.
func (c *Client) Info(ctx context.Context, embed ...string) (info types.Info, err error) {
	err = c.Get(ctx, requestURI("/v2/info", url.Values{"embed": embed}), &info)
	return info, err
}

// requestURI escapes a path and appends the query, if there is one.
func requestURI(path string, query url.Values) string {
	return (&url.URL{Path: path, RawQuery: query.Encode()}).RequestURI()
}
