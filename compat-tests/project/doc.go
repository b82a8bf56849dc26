// Package project takes the shop of "stadion init --example shop" through its life. The test deploys and migrates it, writes and
// reads through the gateway and nginx, changes the configuration file, rotates the password, resizes and restarts the database,
// dumps it and deletes everything. It reads its commands from the first part of the manual's page project.md. TestProduction_Slow runs
// the second part on machines in Linux namespaces, which requires root. TestLeaveMesos continues from there with the page
// kubernetes.md. "make test-long LONG=leave-mesos" runs it. Both use a real Mesos if STADION_MESOS is set.
// TestGoLive continues with the page go-live.md instead, and is the long test go-live.
//
// To run the first test on your cluster, build and push the image in the shop's directory web, and name the server and a gateway:
//
//	go test -C compat-tests -count=1 -v -timeout 30m ./project -project.server https://stadion.example.com \
//		-project.gateway http://gateway.example.com -project.image registry.example.com/shop-web:1.0
//
// The credentials come from "stadion login", STADION_TOKEN, or STADION_USER and STADION_PASSWORD. SSL_CERT_FILE names a private CA.
// The test needs 1 CPU, 1.5 GiB of memory and 5 GiB of disk. Its top-level group, role, secrets, VIPs and host have a random name
// that starts with "shoptest", and it changes nothing else. It deletes them after a failure too, unless it is interrupted.
//
// Without -project.server, the test starts stadion dev with default flags as an ordinary user. "make test-e2e E2E=docker" does that.
// A temporary daemon of .ci/docker gets the stand-ins of images/build.py. Any other daemon pulls the official images.
package project
