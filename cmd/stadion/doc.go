/*
Command stadion is the whole of Stadion in one static binary:

	stadion dev        etcd, an emulated Mesos with real processes and the server, in one process
	stadion server     the server alone: --master HOST:PORT --etcd_endpoints URL[,URL…]
	stadion minimesos  the emulated Mesos alone
	stadion backup     write everything the servers store into a file
	stadion restore    replace what they store by a backup
	stadion takeover   rehearse or revert a takeover from Marathon
	stadion move       bring apps to another engine: Mesos or Kubernetes
	stadion export     plain Kubernetes manifests of what runs
	stadion version    what this binary is

The life of a server is in package server.

Flags have Marathon's names. Each can also be given as MARATHON_<NAME>. All of them stand in one table (flags.go) that
parsing and --help share; options.go turns them into the options of a server. Exit codes are Marathon's (behaviour.md 9.6).
*/
package main
