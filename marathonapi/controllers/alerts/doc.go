/*
Package alerts turns the problems of apps, pods, jobs and the cluster into alerts, and delivers them to Alertmanager or
directly to chats, webhooks and mail addresses. The manual describes the behavior (docs/alerts.md).

The Controller runs in the leader, in one goroutine. Each round has three phases:

  - It reads the current conditions from the API and decides which alerts fire (evaluate.go).
  - It sends the messages that are due (alertmanager.go or direct.go).
  - It stores the alerts and the delivery state. The API serves this stored data, and the next leader continues from it.

There is no queue of messages. Each round compares the firing alerts with the last message that was sent to each
receiver, so a retry always reports the current state. During a term, the controller relies on its memory instead of the
store, because it must be able to report an outage of etcd, during which it cannot store anything. No
other alert starts or resolves during such an outage. A message is repeated after a failover only if the previous leader
sent it and could not record that.

Packages marathonapi/status and marathonapi/jobs compute the conditions (GET /v2/alerts/conditions), which the controller
reads every 15 seconds as the user stadion:alerts. The API has no route that changes an alert, so the controller submits its
decisions directly to the scheduler loop. A change of only the summary is stored at most once per minute. While alerts are
off, the leader evaluates nothing and deletes the alerts that earlier leaders stored.

A label names a receiver and never holds a URL, because many users can read labels, and because a label must not make the
server contact an arbitrary address.

The timing of direct messages follows Alertmanager's defaults. A message about several teams is charged to the team with the
fewest recent messages, and the teams take turns in its list. A new leader starts the counts of the teams again. The delivery
state of at most 10,000 receivers is stored, and further receivers get no messages.
*/
package alerts
