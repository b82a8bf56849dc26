// Package soak detects resource leaks by keeping servers busy for a configurable time. The workload consists of
// deployments, scaling, kills, restarts, agents that are lost and return, and leader handovers.
//
//	make test-long SIZE=full LONG=soak-churn             # one hour, 1,000 apps
//	make test-long SIZE=full LONG=soak-everything        # 15 minutes with real tasks on both engines, and all features enabled
//
// Every few seconds, the test samples the resident memory, goroutines and open files of each server, and the total
// size, used size and key count of etcd. It writes the samples to a report (SVG and text), together with the median of
// each third of the run. For values that depend on the leader, it uses the thirds of each leader's term. A run of ten
// minutes or more fails if the last third is clearly above the middle third. The regular test suite runs the test for a
// few seconds, only to verify that it works.
package soak
