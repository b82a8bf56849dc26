// Package export converts apps, pods and jobs to manifests that run on Kubernetes without Stadion.
//
// ToYAML and ToDirectory only write the manifests. HandOver also creates them in a cluster and removes the definitions
// from Stadion. The driver decides the outcome of a handover; see handover_tracking.go in the parent package.
package export
