// Package selector parses and evaluates Marathon's label selectors.
package selector
