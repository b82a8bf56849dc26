/*
Package takeover replaces a running Marathon with Stadion, rehearses that replacement, and reverts it.

Two stored objects control the process. The record is stored in etcd and holds the current phase of the takeover. The
fence is a node in Marathon's leader election in ZooKeeper that prevents any Marathon server from being the leader.

# Takeover

The elected server calls Run before it starts its scheduler and accepts changes:

 1. Check that Mesos accepts the server's credentials. Read Marathon and check that nothing would be lost.
 2. Store the state together with a record in phase pending. The history is read and stored once. Each attempt then
    reads only the current state and stores its differences (stateCopy).
 3. Place the fence in Marathon's leader election (package latch), unless Marathon's definitions have changed.
 4. Wait until Marathon's leader has exited.
 5. If Marathon stored a change before it exited, remove the fence and start again.
 6. Subscribe to Mesos once. If that fails, remove the fence and exit. Otherwise enter phase active.

The process may be killed at any point. A pending record without a fence means that Marathon is still in charge, so the
next attempt reads Marathon again. A pending record with a fence means that the stored state is complete, so the next
attempt continues at step 4.

In phase active, the leader keeps its own address in the fence (MaintainFence). It does so in the background, so a
ZooKeeper outage does not affect scheduling.

# Revert

Revert compares the state with the baseline, which describes what Marathon knew at the takeover. It then moves the
record through the remaining phases:

	active ──► stopping ──► reverting ──► reverted
	   ▲           │
	   └───────────┘ a volume would be lost after all, or the servers do not stop

Servers exit when they see the phase stopping, reverting or reverted (WatchRecord, CheckRecord). Revert wins Stadion's
leader election before it removes the fence, so Stadion and Marathon never schedule at the same time.

Marathon kills every task that it does not know at its first reconciliation, so the order of the steps decides whether
apps are interrupted:

 1. In phase stopping, stop the tasks that cannot run twice, and wait for their executors to exit.
 2. Remove the fence.
 3. Compare each app, pod and group in the baseline, in Stadion and in Marathon. Send Stadion's change only if Marathon
    still has the baseline, and record the item as settled. Apps that cannot run twice come first. The released
    stateless apps follow in batches, because Marathon relaunches the old version of any app that arrives late.
 4. Name the terminated tasks that Marathon believes to be running, so that it starts their replacements at once.
 5. Repeat steps 3 and 4 until no app or pod is worse off than under Stadion, and Marathon has killed Stadion's remaining tasks.

# Retirement

Package retire disables Marathon on one machine at a time, and notes each machine in the record. The first note blocks a revert, and the
first finished retirement ends the way back. The leader still maintains the fence, so a forgotten Marathon remains a standby.

# Confirmation

In a cluster of "stadion setup", and after every revert, a server places the fence only while "stadion takeover start"
holds a key with a lease. A second takeover replaces the apps in the same store, and keeps its jobs and tokens.
*/
package takeover
