package agent

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"path"

	"github.com/moby/moby/api/types/common"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"github.com/moby/moby/client/pkg/versions"
)

// endpointMACVersion is the first Docker API version that sets MAC addresses per network endpoint.
const endpointMACVersion = "1.44"

// createContainer creates a container without starting it.
func (a *Agent) createContainer(ctx context.Context, name string, s *containerSpec) error {
	if s.mac != nil && versions.LessThan(a.docker.ClientVersion(), endpointMACVersion) {
		return a.createWithLegacyMAC(ctx, name, *s)
	}
	_, err := a.docker.ContainerCreate(ctx, client.ContainerCreateOptions{
		Name:             name,
		Config:           &s.config,
		HostConfig:       &s.host,
		NetworkingConfig: s.endpoint(),
		Platform:         s.platform,
	})
	return err
}

// createWithLegacyMAC creates a container with a MAC address on Docker 24 or older. Those daemons read the address only
// from a top-level field of the request. The client library cannot send that field, so this function builds the HTTP
// request itself.
func (a *Agent) createWithLegacyMAC(ctx context.Context, name string, s containerSpec) error {
	address := s.mac.String()
	s.mac = nil
	body, err := json.Marshal(struct {
		container.CreateRequest
		MacAddress string
	}{container.CreateRequest{Config: &s.config, HostConfig: &s.host, NetworkingConfig: s.endpoint()}, address})
	if err != nil {
		return err
	}

	query := url.Values{"name": {name}}
	if p := s.platform; p != nil {
		query.Set("platform", path.Join(p.OS, p.Architecture, p.Variant))
	}
	target := fmt.Sprintf("http://%s/v%s/containers/create?%s", client.DummyHost, a.docker.ClientVersion(),
		query.Encode())
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, target, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")

	transport := http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return a.docker.Dialer()(ctx) }}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("create container: %w", err)
	}
	defer func() { _ = resp.Body.Close() }()

	if resp.StatusCode == http.StatusCreated {
		return nil
	}
	failure := common.ErrorResponse{Message: resp.Status}
	_ = json.NewDecoder(resp.Body).Decode(&failure) // if the body has no message, report the HTTP status
	return fmt.Errorf("create container: %s", failure.Message)
}
