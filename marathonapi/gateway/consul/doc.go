// Package consul registers the tasks that run on Kubernetes in Consul's catalog (T-68).
//
// On Mesos, tasks are registered by Registrator, a third-party tool that watches the Docker daemon of each agent. An
// app would therefore disappear from Consul when it moves to Kubernetes. This package registers the Kubernetes pods
// under the names that Registrator would use, and leaves the Mesos tasks to Registrator. All services belong to one
// external node in Consul, and the package never changes another node.
package consul
