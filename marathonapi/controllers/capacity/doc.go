/*
Package capacity recommends how many Mesos agents to add and which agents to remove. Another system starts and
terminates the machines. The manual describes the behavior (docs/capacity.md).

	master's agents --> pools, unused agents (pools.go) --> empty agents (shapes.go) --+--> missing agents (estimate.go)
	state snapshot ---> waiting instances (backlog.go) --------------------------------+         |
	                                                                                             v
	API, event, metrics, webhook <-- signals (signal.go) <-- drains through the API (drains.go) -+

The capacity file names one agent attribute and has a rule for each of several values of that attribute. A pool is the
set of agents that have the value of one rule.

The controller reads the state from a snapshot, because the offer matcher needs the waiting instances and their exact
definitions. It makes all changes through the API. Its drains are its only stored state. A new leader continues these
drains, and measures the idle times from the beginning.

A round starts every 5 seconds. After a slow round, the controller waits 20 times as long as that round took, up to a
minute. If it cannot list the agents, it publishes no signals and neither starts nor ends a drain.

# Estimating the missing agents

The rules follow those of Fenzo, Netflix's scheduling library. Fenzo assumes one agent per task, and adds agents until
maxIdle are idle. This package adds agents only up to minIdle, and simulates the placement:

 1. The waiting apps, pods and jobs take turns, as they do in the launch queue. Instances with a reservation
    never count as waiting.
 2. The unused agents of a pool are filled before new agents are added.
 3. Instances that fit in only one pool are placed first. The others fill the pools in the order of the file, up to maxSize
    and then beyond it.
 4. New agents copy the distinct kinds of agents in the pool in rotation, without dynamic reservations. Each gets a unique
    host name, and a unique value for every attribute that differs on all agents of a pool of at least five.

An estimate stops after about 2 seconds of CPU time. It is then a lower bound, and the controller reports a problem.

# Removing agents

An agent is drained before it is recommended. If an instance was launched on it just before the drain began, the drain ends
in the next round instead. Each drain records who requested it, and the scheduler rejects a request of the controller to end
an operator's drain. The controller ends its own drain even if the agent, the rule or the file is gone. The drain then lasts
for the longest cooldown of any rule, or for the default cooldown.
*/
package capacity
