// Package openapi generates the OpenAPI document from the descriptions of routes and from the Go types of their bodies.
package openapi
