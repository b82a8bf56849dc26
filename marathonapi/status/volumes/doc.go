// Package volumes describes the persistent volumes of instances.
package volumes
