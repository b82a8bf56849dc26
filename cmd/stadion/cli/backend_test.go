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

func TestLongListNeedsFewRequests(t *testing.T) {
	const total = 12_000
	requests := 0
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests++
		offset, _ := strconv.Atoi(r.FormValue("offset"))
		limit, _ := strconv.Atoi(r.FormValue("limit"))

		var page []int
		for n := offset; n < min(offset+limit, offset+types.MaxStatusLimit, total); n++ {
			page = append(page, n)
		}
		_ = json.NewEncoder(w).Encode(page)
	}))
	defer server.Close()

	api, err := client.New([]string{server.URL}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	all, err := getAllPages(backend{t.Context(), api}, "/v2/status/instances", url.Values{}, 0, func(p *[]int) *[]int { return p })
	if err != nil {
		t.Fatal(err)
	}

	if len(*all) != total || (*all)[total-1] != total-1 || requests != 3 {
		t.Errorf("got %d rows in %d requests, want %d rows in 3 requests", len(*all), requests, total)
	}
}
