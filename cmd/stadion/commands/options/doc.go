// Package options converts the values of flags to the options of a server, its store and its engines. The commands that rehearse,
// set up or recover a cluster use the same functions, so they check the settings that a server would use.
package options
