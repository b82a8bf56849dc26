// Package export converts apps, pods and jobs to manifests that run on Kubernetes without Stadion.
package export
