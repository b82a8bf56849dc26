// Package release tests the release artifacts. The binary must be reproducible and list its components (S9), and the
// packaging must run it without root and without write access (S11).
package release
