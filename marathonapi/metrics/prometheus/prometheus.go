// Package prometheus connects to the query API of the operator's Prometheus. The autoscaler and the charts use it.
package prometheus

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/prometheus/client_golang/api"
	v1 "github.com/prometheus/client_golang/api/prometheus/v1"
)

// MaxResponseBytes is the maximum size of the response to one query.
const MaxResponseBytes = 1 << 20

// Connection holds the fields of a YAML file that say how to reach Prometheus.
type Connection struct {
	URL         string `yaml:"url"`         // may contain a user name and a password
	BearerToken string `yaml:"bearerToken"` // may be empty
}

// NewAPI returns a client, without sending a request. Its error does not quote the URL, which may contain a password.
func (c Connection) NewAPI() (v1.API, error) {
	if !isHTTPURL(c.URL) {
		return nil, errors.New("url must be the address of Prometheus, such as http://prometheus:9090")
	}

	httpClient := &http.Client{
		Transport: transport{c.BearerToken},
		// A redirect could leak the token.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	client, err := api.NewClient(api.Config{Address: c.URL, Client: httpClient})
	if err != nil {
		return nil, fmt.Errorf("create the Prometheus client: %w", err)
	}
	return v1.NewAPI(client), nil
}

// isHTTPURL reports whether a string is an absolute HTTP or HTTPS URL.
func isHTTPURL(s string) bool {
	u, err := url.Parse(s)
	if err != nil {
		return false
	}
	return u.Host != "" && (u.Scheme == "http" || u.Scheme == "https")
}

// transport adds a bearer token to requests, unless the token is empty, and limits the size of responses.
type transport struct{ bearerToken string }

// RoundTrip implements http.RoundTripper.
func (t transport) RoundTrip(req *http.Request) (*http.Response, error) {
	if t.bearerToken != "" {
		req = req.Clone(req.Context())
		req.Header.Set("Authorization", "Bearer "+t.bearerToken)
	}

	res, err := sharedTransport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	res.Body = http.MaxBytesReader(nil, res.Body, MaxResponseBytes)
	return res, nil
}

// sharedTransport keeps a connection for each concurrent query of the autoscaler. It outlives reloads of the files.
var sharedTransport = &http.Transport{
	Proxy:               http.ProxyFromEnvironment,
	MaxIdleConnsPerHost: 16,
	IdleConnTimeout:     time.Minute,
}
