// Package badinput tests the built binary with invalid input: malformed and oversized requests, invalid command lines,
// ports that are in use, and unreachable stores and clusters. In each case the error must name the problem, nothing may
// be stored, and a running server must keep running.
package badinput
