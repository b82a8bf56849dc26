// Package setup tests "stadion setup" on machines that consist of Linux namespaces (see harness.Machine and harness.SystemdMachine).
// The tests need root.
package setup
