/*
Package traffic holds the evidence about the requests of apps and pods, and decides whether they serve their users. Lists, diagnoses,
alerts and waiting commands only present its Verdict. The verdict never changes what runs. The comparison of two versions, which can
roll a release back, is in package deployments.

A source, such as a gateway, sends a sample of its counters every few seconds. Evidence adds the samples of all sources to a series of
short periods for each app and each instance. It lives in the leader's memory. Only the degradations are stored, so that a new
leader continues them (stored.go).

A degradation is a time in which the requests of an app or an instance harm its users. It ends when good responses return, when it
has had no sign for five minutes, or when all instances that it names are gone (recovery.go). It begins when one of these rules applies:

  - Most requests fail (errors.go): after about 30 seconds and at least three requests. A new version needs only three failed requests.
  - At least 3% fail, which neither the app's usual errors (usual.go) nor one burst explain: after 45 seconds for 20% of 3 requests per
    second, and after 2 minutes for 5% of 5 per second.
  - One instance fails at least 10% of its requests, and far more than its peers (peers.go): after 40 seconds.
  - One instance needs over 250 ms for most requests and four times as long as its peers, or only that instance rejects more than three
    quarters of its requests: after 70 seconds. Apps with sticky sessions are not compared.
  - After two minutes of good requests, requests take over a second, get no response or get a 4xx status (shifts.go): after 40 seconds.
    A new version may be slow for its first 75 seconds. If 40% of 4 requests per second get no response, that takes 90 seconds.

An error is a response with a status of 500 or higher, a broken connection or a timeout. A maintenance page, which has the status 503 and
a Retry-After of at least 60 seconds, is not an error if it began with a change of the app, before its version had served ten requests
(maintenance.go). Lists add unanswered requests from 1% on, and slow, rejected or blocked ones from 10% on.

Good responses end a degradation after 5 to 17 of them following an outage, after at least 40 if only a part has failed, and after up to
three minutes if the errors came in waves. Up to 1% of errors, one burst of ten seconds, scanners and long polls are harmless. A share of
errors below 40% is no degradation after a day, or after three days of office hours. Above 10%, it stays a problem without an alert.

Some changes of use look exactly like harm, and raise a warning: the only client turns to slow requests, most lookups in a cache begin to
miss, or one client repeats a failing request on a quiet site. Slow, rejected and some unanswered requests are usual after a day.
A new leader must learn the usual errors again, so they raise one more alert. A part that hangs is missed on a quiet site, and for a few
minutes after a gateway has stopped reporting.

The rules weigh the number of requests, so they need no configuration for quiet or busy sites. TestHealthyAppsRaiseNoAlert measures
how often they are wrong.
*/
package traffic
