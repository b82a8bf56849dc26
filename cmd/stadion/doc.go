/*
Command stadion contains all of Stadion in one static binary. Its main subcommands are:

	stadion dev        run etcd, a Mesos emulator with real processes, and the server in one process
	stadion server     run only the server: --master HOST:PORT --etcd_endpoints URL[,URL…]
	stadion minimesos  run only the Mesos emulator
	stadion backup     write the stored state to a file
	stadion restore    deploy the definitions in a backup
	stadion recover    continue a cluster that has lost its state or quorum
	stadion takeover   rehearse or revert a takeover from Marathon
	stadion move       move apps to another engine, Mesos or Kubernetes
	stadion export     export apps as Kubernetes manifests

Package server implements the lifecycle of a server, and package cli implements the commands that call a server's API.

The flags have Marathon's names, and each can also be set with the environment variable MARATHON_<NAME>. Package flags
defines and parses them, and options.go converts them to the options of a server. The exit codes match Marathon's.
*/
package main
