// Package agents lists the agents of all engines with their tasks, their free resources and the progress of their drains.
package agents
