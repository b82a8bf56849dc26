// Package client is a Go client for Marathon's HTTP API. It works with both Stadion and Marathon.
//
//	c, err := client.New([]string{"https://a:8443", "https://b:8443"}, client.Options{User: "ann", Password: "…"})
//	list, err := c.Apps(ctx, client.AppQuery{Embed: []string{"apps.tasks"}})
//	for event, err := range c.EventsAfter(ctx, list.EventID(), "status_update_event") { body, err := event.Decode() … }
//
// The typed calls return the types of marathonapi/types and accept the responses of Marathon 1.4 to 1.11. Use Get, Do
// or Send for other requests.
//
// The client can use any server of a cluster, because standbys forward requests to the leader. It passes over a server
// that is silent or has no leader, and never sends a write twice.
//
// An error response from the server is returned as a *core.Error. Any other error means that no valid response was
// received. Errors never contain the password.
package client
