package client

import (
	"context"
	"fmt"
	"net/http"

	"stadion/core"
)

const (
	// CompatVersionHeader is the request header that selects the Marathon release whose API a client gets, such as
	// "1.6". Without it, the client gets the cluster's compatibility version.
	CompatVersionHeader = "Stadion-Compat-Version"
	// NewestCompatVersion is the value of CompatVersionHeader that selects the newest release.
	NewestCompatVersion = "latest"
)

const compatibilityPath = "/v2/compatibility"

// Compatibility is the response of /v2/compatibility.
type Compatibility struct {
	Version  core.CompatVersion `json:"version"`  // the cluster's compatibility version
	Newest   core.CompatVersion `json:"newest"`   // the newest version that the server supports
	Warnings []string           `json:"warnings"` // the consequences of a change
}

// Compatibility returns the cluster's compatibility version.
func (c *Client) Compatibility(ctx context.Context) (result Compatibility, err error) {
	err = c.Get(ctx, compatibilityPath, &result)
	return result, err
}

// SetCompatVersion changes the cluster's compatibility version. Lowering it requires force. A dry run returns the same
// result and changes nothing.
func (c *Client) SetCompatVersion(ctx context.Context, version core.CompatVersion, force, dryRun bool) (
	result Compatibility, err error) {
	path := fmt.Sprintf("%s?force=%t&dryRun=%t", compatibilityPath, force, dryRun)
	err = c.Do(ctx, http.MethodPut, path, map[string]core.CompatVersion{"version": version}, &result)
	return result, err
}
