// Package agent runs tasks of the emulated Mesos as real processes.
//
// It turns a TaskInfo into a process in a sandbox directory and reports its statuses. It knows nothing of masters,
// offers, resource arithmetic or acknowledgements: the caller adds uuid and agent id to every status and delivers it.
//
//	Launch, LaunchGroup                              Emit (in order per task)
//	        │                                             ▲
//	        ▼                                             │
//	┌── one goroutine per task ───────────────────────────┴────────────┐
//	│ prepare: sandbox, user, volumes, fetch → STARTING → start        │
//	│ run:     RUNNING ← checks;  KILL → KILLING, SIGTERM, SIGKILL     │
//	│ end:     sweep the session → exactly one terminal status         │
//	└───────────────┬──────────────────────────────────────────────────┘
//	                │ with Config.Helper            without
//	                ▼                               ▼
//	        shim (own session) ──▶ task      task (own session), dies
//	        survives the agent               with a closed agent
//
// Rules:
//
//   - A task is the leader of its own session. Signals go to the whole session. When the leader has ended, the rest of
//     the session is killed before the terminal status is emitted.
//   - Every task gets at most one terminal status. ShutdownFramework and Close end tasks without one.
//   - A pid is compared with the start time of the process, and with the boot id after a restart, as it may be used
//     again.
//   - With a helper, all that Recover needs is on disk before each step: the shim claims its task once, writes the pid,
//     and at the end the raw wait status. A checkpoint is removed only after Emit has returned with the terminal
//     status, so the caller has to store that status before it returns.
//   - Tasks of frameworks that do not checkpoint are killed without a status when the agent restarts: the master has
//     reported them as lost.
//   - Default executors have no process of their own. When one task of a group fails, the others are killed; other
//     groups of the executor are not.
//   - A custom executor is a process that can never register, as its API is missing here: its tasks stay staging until
//     it exits or its registration times out.
//   - The disk resources of a task are a quota of its sandbox, which is measured from time to time.
//   - Volumes are links in the sandbox. For an absolute container path an agent that is root makes a mount that only
//     the task sees.
//   - Tasks with an image run as containers of the Docker daemon, if one answers, those of both containerizers. They
//     need no shim: the daemon keeps them while the agent is away, and labels tell whose they are.
//   - The output of containers is copied from a log of Docker, which has a bound of its own.
//   - The containers of a pod with images share the network of one that only sleeps.
//
// States, sources, reasons and messages are those of recordings of Mesos 1.12.
package agent
