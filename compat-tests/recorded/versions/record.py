#!/usr/bin/env python3
"""Records a real Marathon by repeating the requests of the recording of 1.11.

    record.py MARATHON_URL testdata/VERSION.json.gz

Marathon must be empty, and needs a principal. Give Marathon and its minimesos the flags of startCluster in replay_test.go.
"""
import gzip
import json
import os
import sys
import threading
import urllib.error
import urllib.request

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.append(HERE + "/../takeover")
from cluster import wait_until

SICK_APP = {"id": "/sick", "cmd": "exec sleep 100000", "cpus": 0.1, "mem": 32, "healthChecks": [{
    "protocol": "TCP", "portIndex": 0, "gracePeriodSeconds": 0, "intervalSeconds": 2, "timeoutSeconds": 1, "maxConsecutiveFailures": 1}]}


class Marathon:
    """A client that keeps the first event of each type."""

    def __init__(self, url):
        self.url, self.events = url, {}
        stream = self.open("GET", "/v2/events", None, "text/event-stream")
        threading.Thread(target=self.collect_events, args=[stream], daemon=True).start()

    def collect_events(self, stream):
        for line in stream:
            if line.startswith(b"data:"):
                event = json.loads(line.removeprefix(b"data:"))
                self.events.setdefault(event["eventType"], event)

    def open(self, method, path, body, accept):
        data = None if body is None else json.dumps(body).encode()
        headers = {"Content-Type": "application/json", "Accept": accept}
        try:
            return urllib.request.urlopen(urllib.request.Request(self.url + path, data, headers, method=method))
        except urllib.error.HTTPError as error:
            return error

    def send(self, method, path, body=None, accept="application/json"):
        response = self.open(method, path, body, accept)
        exchange = {"status": response.status, "type": response.headers["Content-Type"], "body": response.read().decode()}
        try:
            return {**exchange, "body": json.loads(exchange["body"])}
        except ValueError:
            return exchange

    def get(self, path):
        return self.send("GET", path)["body"]

    def await_deployments(self):
        assert wait_until(lambda: self.get("/v2/deployments") == []), "a deployment does not finish"

    def create_state(self, sent):
        """Sends the requests of createRecordedState in replay_test.go."""
        for change in [("POST", "/v2/apps", sent["/v2/apps/plain"]),
                       ("POST", "/v2/groups", sent["/v2/groups/team"]),
                       ("POST", "/v2/apps", sent["/v2/apps/overlay"]),
                       ("POST", "/v2/apps", {**sent["/v2/apps/db"], "instances": 2}),
                       ("POST", "/v2/pods", {**sent["/v2/pods/pod"], "labels": {}}),
                       ("PUT", "/v2/apps/db", {"instances": 1}),
                       ("PUT", "/v2/pods/pod", sent["/v2/pods/pod"])]:
            response = self.send(*change)
            assert response["status"] < 300, response
            self.await_deployments()

    def repeat_reads(self, keys):
        """Yields each key with its response, and replaces the versions of apps and pods with this Marathon's."""
        for key in keys:
            if key.startswith("text:"):
                yield key, self.send("GET", key.removeprefix("text:"), accept="text/plain")
            elif "versions/" not in key:
                yield key, self.send("GET", key)

            if key.endswith("versions") and not key.startswith("/v2/groups"):
                listed = self.get(key)
                for version in listed["versions"] if key.startswith("/v2/apps") else listed:
                    yield f"{key}/{version}", self.send("GET", f"{key}/{version}")

    def repeat_write(self, write):
        """Sends a recorded write with this Marathon's deployment and task IDs."""
        what, path = write["what"], write["path"]
        if what == "rollback":
            path = "/v2/deployments/" + self.get("/v2/deployments")[0]["id"]
        elif what == "kill":
            path = "/v2/apps/plain/tasks/" + self.get("/v2/apps/plain/tasks")["tasks"][0]["id"]
        elif what == "delete pod":
            self.send("POST", "/v2/apps", SICK_APP)
            assert wait_until(lambda: "unhealthy_instance_kill_event" in self.events), "the unhealthy task is not killed"

        response = self.send(write["method"], path, write["request"])
        if what in ("rollback", "scale"):
            self.await_deployments()
        return {**write, "path": path, **response}


def record(url, path):
    with gzip.open(HERE + "/testdata/1.11.json.gz") as file:
        template = json.load(file)

    marathon = Marathon(url)
    marathon.create_state(template["sent"])
    writes = [marathon.repeat_write(template["writes"][0])]  # creates an app that fits nowhere
    assert wait_until(lambda: json.dumps(marathon.get("/v2/queue?embed=lastUnusedOffers")).count('"offer":') == 3), "offers are missing"

    reads = dict(marathon.repeat_reads(template["reads"]))
    writes += map(marathon.repeat_write, template["writes"][1:])
    marathon.await_deployments()

    with gzip.open(path, "wt") as file:
        json.dump({"version": reads["/v2/info"]["body"]["version"], "sent": template["sent"], "reads": reads, "writes": writes,
                   "events": dict(sorted(marathon.events.items()))}, file)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    record(*sys.argv[1:])
