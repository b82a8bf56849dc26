/*
Package jobs shows the jobs of all dialects in one form: the answers of /v2/jobs, for pages and the command line, and how
they are made from a snapshot. jobs.md beside it says how jobs work.
*/
package jobs
