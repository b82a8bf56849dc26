// Command bench measures the goals in performance.md. It runs the built binary, an emulated Mesos with simulated agents,
// and etcd with real fsync as separate processes. It prints each measurement with its target and the size that ran. It
// exits with code 1 if a measurement cannot run, or is clearly worse than its result in performance.md.
//
// Both sides of a ratio are measured alternately in the same run. All processes share the cores, so CPU time is preferred
// to elapsed time. The output begins with the machine, the disk and the commit.
//
//	bench                        all measurements, at small sizes
//	bench launch-rate list-apps  the named measurements, and those that share their setup
//
// The command reads these environment variables:
//
//	STADION_BINARY   path of the binary (default ../bin/stadion)
//	BENCH=full       use the full sizes
//	BENCH_INSTANCES  number of instances in the large launches and failovers
//	BENCH_APPS       number of apps in the larger estate of the operations
//	BENCH_SECTIONS   names of the sections of operations.txt that run
//	BENCH_SHAPE      one shape for all apps of those estates: grouped, flat, deep, dependent or waiting
//	BENCH_AGENTS     number of agents with a gateway
//	BENCH_ROUNDS     number of rounds of a comparison
//	BENCH_DIR        directory for the databases
//	BENCH_OUT        file that receives one JSON line per measurement
//	BENCH_PIN=1      pin the process under test to core 0 and all others to core 1
//	BENCH_TXN_OPS    maximum operations per transaction, for both etcd and the server
//
// The measurements on Kubernetes run under .ci/kubernetes. Their results go to BENCH_OUT with the suffix .kubernetes, or
// .kubernetes-node if they need a real node.
package main
