/*
Package availability tests the built binary with random releases under traffic.

Two teams share two servers and a gateway. In each round, both teams make a random change at the same time, and the
leader may be replaced meanwhile. Some rounds end with a restore. The verdict comes from the gateway's responses, the
running processes and the files that the tasks write, and never from the server's opinion of a task.

By default, every action runs once in a fixed order. "make test-long LONG=soak-releases" runs for an hour with a new seed.
*/
package availability
