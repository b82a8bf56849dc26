// Package agent runs the tasks of the Mesos emulator as real processes.
//
// It turns a TaskInfo into a process in a sandbox directory and reports status updates for it. It does not deal with
// masters, offers, resource arithmetic or acknowledgments. The caller adds a UUID and the agent ID to each update and
// delivers it.
//
//	Launch, LaunchGroup                              Emit (in order per task)
//	        │                                             ▲
//	        ▼                                             │
//	┌── one goroutine per task ───────────────────────────┴────────────┐
//	│ prepare: sandbox, user, volumes, fetch → STARTING → start        │
//	│ run:     RUNNING ← checks;  KILL → KILLING, SIGTERM, SIGKILL     │
//	│ exit:    kill the session → exactly one terminal status          │
//	└───────────────┬──────────────────────────────────────────────────┘
//	                │ with Config.Helper            without
//	                ▼                               ▼
//	        shim (own session) ──▶ task      task (own session), killed
//	        survives the agent               when the agent is closed
//
// The package follows these rules:
//
//   - Each task leads its own session, and signals go to the whole session. After the leader exits, the remaining
//     processes are killed before the terminal status is emitted.
//   - Every task gets at most one terminal status. ShutdownFramework and Close kill tasks without emitting one.
//   - PIDs can be reused, so a process is identified by its PID, its start time and the boot ID.
//   - With a helper, the state that Recover needs is written to disk before each step. The shim claims its task once,
//     then writes the PID, and finally writes the raw wait status. A checkpoint is removed after Emit has returned from
//     the terminal status, so Emit must persist that status before returning.
//   - When the agent restarts, tasks of frameworks without checkpointing are killed without a status update, because
//     the master has already reported them as lost.
//   - A default executor has no process of its own. When one task in a group fails, the other tasks in that group are
//     killed. The executor's other groups keep running.
//   - A custom executor runs as a process but cannot register, because there is no executor API. Its tasks stay in
//     TASK_STAGING until it exits or its registration times out.
//   - A task's disk resources act as a quota on its sandbox, whose size is measured periodically.
//   - Volumes are symbolic links in the sandbox. For an absolute container path, an agent running as root creates a
//     mount that only the task can see.
//   - Tasks with an image run as Docker containers, whichever containerizer they request, provided that a Docker daemon
//     is reachable. They need no shim: the daemon keeps them running while the agent is down, and a label identifies
//     their agent.
//   - Container output is copied from Docker's log, which has its own size limit.
//   - The containers of a pod with images share the network of a pause container.
//
// States, sources, reasons and messages match recordings of Mesos 1.12.
package agent
