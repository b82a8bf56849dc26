// Package dev implements the commands for local trials. "stadion dev" runs etcd, a Mesos emulator, a gateway and the server in one
// process, and "stadion minimesos" runs only the emulator.
package dev
