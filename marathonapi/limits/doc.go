// Package limits shares the CPU time and memory for requests and the number of task streams among users.
package limits
