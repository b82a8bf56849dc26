// Package install implements "stadion setup" with its subcommands, and the services that run on a machine afterwards. It checks
// the flags and the engines, and leaves the changes of the machine to package setup.
package install
