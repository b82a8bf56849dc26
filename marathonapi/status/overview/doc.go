// Package overview computes the facts about a cluster as a whole: its problems, its storage, its secrets, the credentials that will
// expire, and the series of its metrics. The table clusterSources lists the sources of problems.
package overview
