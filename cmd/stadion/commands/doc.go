/*
Package commands builds the tree of subcommands and runs the one that the arguments name. Package cli implements the commands
that call a server's API. The others are implemented in the packages below this one, which import only those listed before them:

	frame        parses flags, reads input, logs and chooses exit codes
	options      converts flags to the options of a server
	portability  assess, export
	replace      takeover, import
	install      setup
	recovery     recover, backup --etcd_endpoints
	serve        server, gateway
	dev          dev, minimesos
	reference    generates the reference pages of the manual
*/
package commands
