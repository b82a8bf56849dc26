// Package zookeeper tests the discovery of the leading Mesos master through a real ZooKeeper. It uses Debian's package,
// which .ci/setup installs.
package zookeeper
