// Package client is a Go client for Marathon's HTTP API. It works with both Stadion and Marathon.
//
//	c, err := client.New([]string{"https://a:8443", "https://b:8443"}, client.Options{User: "ann", Password: "…"})
//	err = c.Get(ctx, "/v2/apps/web", &response)
//	for event, err := range c.Events(ctx, "status_update_event") { … }
//
// The client can use any server of a cluster, because standbys forward requests to the leader. An error response from
// the server is returned as a *core.Error. Any other error means that no valid response was received. Errors never
// contain the password.
package client
