// Package faults puts a cluster from "stadion setup" through a fixed list of faults under load, and prints one line of figures for
// each fault. The tests need root, and run only with -faults.long. See "The list of faults" in ../README.md.
//
// Each fault gets a new cluster in a copy of the test process, which has its own network, mount and process namespaces:
//
//	the test process                     three machines (harness.Machine)           stadion minimesos
//	  writes and reads         --------> server and etcd member           --------> the master
//	  HTTP, HTTPS, TCP and DNS --------> gateway                          --------> tasks on three agents
//
// Each agent also has a machine, whose gateway serves the VIPs that its tasks call.
package faults
