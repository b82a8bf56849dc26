// Package systemtest tests the program with real server processes and a real etcd. The test binary itself acts as stadion, so that
// the tests can kill and stop servers under the race detector. The tests that use only public interfaces are in compat-tests.
package systemtest
