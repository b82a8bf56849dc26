/*
Package availability tests the built binary with random releases under traffic.

Two teams share two servers and a gateway. In each round, both teams make a random change at the same time, and the
leader may be replaced meanwhile. Some rounds end with a restore. The verdict comes from the gateway's responses, the
running processes and the files that the tasks write, and never from the server's opinion of a task.

Every action runs once. The flag -availability.seed selects another order.
*/
package availability
