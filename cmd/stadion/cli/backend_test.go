package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"testing"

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
	requests := 0
	b := newBackendOf(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests++
		offset, _ := strconv.Atoi(r.FormValue("offset"))
		limit, _ := strconv.Atoi(r.FormValue("limit"))

		var page []int
		for n := offset; n < min(offset+min(limit, types.MaxStatusLimit), total); n++ {
			page = append(page, n)
		}
		_ = json.NewEncoder(w).Encode(page)
	}))

	all, err := getAllPages(b, "/v2/status/instances", url.Values{}, 0, types.MaxStatusLimit, func(p *[]int) *[]int { return p })
	if err != nil {
		t.Fatal(err)
	}
	if len(*all) != total || (*all)[total-1] != total-1 || requests != 3 {
		t.Errorf("got %d rows in %d requests, want %d rows in 3 requests", len(*all), requests, total)
	}
}
