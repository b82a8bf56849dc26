/*
Package taskfiles delivers configuration files, secret volumes and secret variables to containers of the type DOCKER on Mesos.

The Docker containerizer ignores secret volumes, but it runs the fetcher and can mount a file from the sandbox. After a
launch has been committed, [Server.Attach] therefore adds a URL and a mount for each file. The definition, the state and the
machine never see them. A failed download fails the launch, so a task never starts without its files.

Mesos passes variables to "docker run" as arguments, so the secret ones become one more file, for Docker's --env-file.

# URLs

A URL contains a random token and needs no other credentials. The fetcher writes it to the task's stderr, which every user
with the permission view can read, and the task then stays in TASK_STAGING for as long as its image is pulled. A URL is
therefore valid for a single request, and the Mesos driver hides a sandbox while [Server.HasPendingSecret] is true.

# Failovers

The URLs name the leader and exist only in its memory. Storing them would not help, because the fetcher tries one address
once, and a leader exits when its term ends. A launch that a failover interrupts fails instead. The next leader recognizes
the failure with [Diagnose] and reports it to the machine as TASK_DROPPED, which counts against neither a release nor the
attempts of a run.
*/
package taskfiles
