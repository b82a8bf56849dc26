// Package interop tests the gateway's DNS server and Traefik provider against the real dig and Traefik. The tests run
// with "make test-e2e". The script .ci/setup installs both programs.
package interop
