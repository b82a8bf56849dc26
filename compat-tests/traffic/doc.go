/*
Package traffic releases apps with the built binary while clients use them, and judges each release by what the clients receive.

All tests are rows of the table in table_test.go. The rows of one cluster run at the same time, each with its own app from the
package testapp, and they share one failover. By default, only the everyday rows run. The flag -traffic.long adds the other rows,
raises the sizes and enforces the time limits:

	make test-long LONG='release-traffic release-kubernetes gateway-traffic'
	go test ./traffic -v -traffic.long -run TestReleases/cells/canary-hangs

The cells are the gate for safe releases. They combine 7 bad and 7 good versions with 6 ways to change an app. The long table
repeats those versions with one request per second and a monitor, and releases gunicorn, Node, nginx with php-fpm, a JVM and Redis.

The rows for --marathon_lb need root, HAProxy, a checkout of marathon-lb, and Debian's python3-requests, -jwt, -pycurl and -dateutil:

	go test ./traffic -v -timeout 30m -traffic.long -run TestReleases/marathon-lb -traffic.marathon-lb /src/marathon-lb
*/
package traffic
