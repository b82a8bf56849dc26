// Package serve implements "stadion server", "stadion gateway" and the sidecar command of the Helm chart.
package serve
