// Package limits shares the memory for requests and the number of task streams among users.
package limits
