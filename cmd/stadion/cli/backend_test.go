package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"testing"

	"stadion/core"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

func newBackendOf(t *testing.T, handler http.Handler) backend {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)

	api, err := client.New([]string{server.URL}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return backend{t.Context(), api}
}

func TestLongListNeedsFewRequests(t *testing.T) {
	const total = 12_000
	for name, test := range map[string]struct{ maxRows, wantRequests int }{
		"current server": {types.MaxStatusLimit, 3},
		"older server":   {types.MaxLimit, 14},
	} {
		t.Run(name, func(t *testing.T) {
			requests := 0
			b := newBackendOf(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				requests++
				offset, _ := strconv.Atoi(r.FormValue("offset"))
				limit, _ := strconv.Atoi(r.FormValue("limit"))
				if limit > test.maxRows {
					http.Error(w, `{"message":"The query parameter limit is too large."}`, http.StatusBadRequest)
					return
				}

				var page []int
				for n := offset; n < min(offset+limit, total); n++ {
					page = append(page, n)
				}
				_ = json.NewEncoder(w).Encode(page)
			}))

			all, err := getAllPages(b, "/v2/status/instances", url.Values{}, 0, func(p *[]int) *[]int { return p })
			if err != nil {
				t.Fatal(err)
			}
			if len(*all) != total || (*all)[total-1] != total-1 || requests != test.wantRequests {
				t.Errorf("got %d rows in %d requests, want %d rows in %d requests", len(*all), requests, total, test.wantRequests)
			}
		})
	}
}

func TestProgressOfServerWithoutReleaseRoutes(t *testing.T) {
	mux := http.NewServeMux()
	for path, body := range map[string]string{
		"/v2/status/deployments/d1": `{"id":"d1","steps":[{"spec":"/web"}]}`,
		"/v2/status/apps/web":       `{"id":"/web","desired":2}`,
		"/v2/status/instances":      `{"ended":[{"failed":true}]}`,
	} {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, body) })
	}

	query := types.ProgressQuery{Parts: []types.ProgressPart{{Deployment: "d1"}, {Deployment: "forgotten", IDs: []core.PathID{"/web"}}}}
	progress, err := newBackendOf(t, mux).getProgress(query)
	if err != nil {
		t.Fatal(err)
	}

	if len(progress.Deployments) != 1 || progress.Deployments["d1"] == nil {
		t.Errorf("got deployments %v, want only d1", progress.Deployments)
	}
	if web := progress.Specs["/web"]; web == nil || web.Detail.Desired != 2 || len(web.Ended) != 1 || !web.Ended[0].Failed {
		t.Errorf("got %+v, want the details of /web and its failed instance", web)
	}
}
