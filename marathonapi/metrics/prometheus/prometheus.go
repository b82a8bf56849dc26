// Package prometheus connects to the query API of the operator's Prometheus. The autoscaler and the charts use it.
package prometheus

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/prometheus/client_golang/api"
	v1 "github.com/prometheus/client_golang/api/prometheus/v1"

	"stadion/core/cafile"
	"stadion/core/outbound"
)

// MaxResponseBytes is the maximum size of the response to one query.
const MaxResponseBytes = 1 << 20

// maxIdleConnections allows a connection for each concurrent query of the autoscaler.
const maxIdleConnections = 16

// Connection holds the fields of a YAML file that say how to reach Prometheus.
type Connection struct {
	URL         string `yaml:"url"`         // may contain a user name and a password
	BearerToken string `yaml:"bearerToken"` // may be empty
	// CAFile names a PEM file with CAs that are trusted in addition to the system's. It may be empty.
	CAFile  string            `yaml:"caFile"`
	Headers map[string]string `yaml:"headers"` // for each request, such as the ID of a tenant
}

// NewAPI returns a client, without sending a request. Its error does not quote the URL, which may contain a password.
func (c Connection) NewAPI() (v1.API, error) {
	if !isHTTPURL(c.URL) {
		return nil, errors.New("url must be the address of Prometheus, such as http://prometheus:9090")
	}

	base := http.DefaultTransport.(*http.Transport).Clone()
	base.MaxIdleConnsPerHost = maxIdleConnections
	if c.CAFile != "" {
		pool := cafile.SystemPool()
		if err := cafile.Append(pool, c.CAFile); err != nil {
			return nil, err
		}
		base.TLSClientConfig = &tls.Config{RootCAs: pool}
	}

	httpClient := &http.Client{
		Transport: transport{c, &outbound.Transport{Next: base, MaxBytes: MaxResponseBytes}},
		// A redirect could leak the token.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	client, err := api.NewClient(api.Config{Address: c.URL, Client: httpClient})
	if err != nil {
		return nil, fmt.Errorf("create the Prometheus client: %w", err)
	}
	return v1.NewAPI(warningClient{client}), nil
}

// warningClient reports an incomplete result of VictoriaMetrics as a warning, which is how Prometheus and Thanos report theirs.
type warningClient struct{ api.Client }

// Do implements api.Client.
func (c warningClient) Do(ctx context.Context, req *http.Request) (*http.Response, []byte, error) {
	res, body, err := c.Client.Do(ctx, req)
	if err == nil && res.StatusCode == http.StatusOK && !bytes.Contains(body, []byte(`"status"`)) {
		return res, body, errors.New("the response does not come from Prometheus") // The library would return an empty result.
	}
	if err != nil || !bytes.Contains(body, []byte(`"isPartial"`)) {
		return res, body, err
	}

	var fields map[string]json.RawMessage
	if json.Unmarshal(body, &fields) == nil && string(fields["isPartial"]) == "true" {
		fields["warnings"] = json.RawMessage(`["some storage nodes are unavailable"]`)
		body, err = json.Marshal(fields)
	}
	return res, body, err
}

// isHTTPURL reports whether a string is an absolute HTTP or HTTPS URL.
func isHTTPURL(s string) bool {
	u, err := url.Parse(s)
	if err != nil {
		return false
	}
	return u.Host != "" && (u.Scheme == "http" || u.Scheme == "https")
}

// transport adds the headers and the bearer token of a connection to requests.
type transport struct {
	Connection
	next http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (t transport) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	for name, value := range t.Headers {
		req.Header.Set(name, value)
	}
	if t.BearerToken != "" {
		req.Header.Set("Authorization", "Bearer "+t.BearerToken)
	}
	return t.next.RoundTrip(req)
}
