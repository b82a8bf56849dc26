// Package clients runs Marathon's public clients, proxies and scripts against a server and prints a table of results by
// client and feature. The targets are stadion dev and a three-server cluster that is accessed through a standby, or the
// server that MARATHON_URL names.
//
//	suite      runs the features of each client and fills the table
//	targets    the servers that the clients run against
//	reads      the fields and formats that clients rely on, checked outside the table
//	events     the same for events
//	generated  clients that generators write from the OpenAPI document
//
// Each client creates its apps in a separate group, so the clients can run in parallel on a shared server.
//
// Some client features do not work with Marathon 1.11 itself: callback subscriptions, the way KillTask derives the app
// ID, and the old location of port mappings that TaskEndpoints reads. For these, the tests expect Marathon's response.
// marathon-python passes every key of a response to a constructor, so it fails on a few keys that Marathon 1.8 and 1.9
// added. The test script makes it ignore exactly those keys.
package clients
