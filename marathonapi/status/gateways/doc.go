// Package gateways stores the reports of the gateways, and derives their states and problems. It also collects the facts that package
// reach needs to find the routes and names that no gateway serves.
package gateways
