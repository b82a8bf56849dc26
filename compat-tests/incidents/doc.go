// Package incidents plays a part of the table in cmd/stadion/incidents on the binary, with three gateways and real requests. It takes
// about ten minutes, because alerts have their real delays. Run it with "make test-long LONG=incidents".
package incidents
