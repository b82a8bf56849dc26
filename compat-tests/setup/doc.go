// Package setup tests "stadion setup" on machines that consist of Linux namespaces (see harness.Machine). The tests need root.
package setup
