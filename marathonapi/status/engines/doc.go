// Package engines describes on which engines apps, pods and jobs run, the progress of their moves, and their Kubernetes Services.
package engines
