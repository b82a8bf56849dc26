"""Plays the sequences of random*.json.gz, which have more kinds of events and wait longer than those of sequence.py.

Further versions:
    goodflaky   its first task exits, and later ones become healthy
    looppull    fails before it runs, with a backoff of 2 s
    loopcheck   runs, and Mesos kills it for its failed health check

Further events:
    put VERSION instances=N        a release and a new count at once
    put VERSION patch              PATCH instead of PUT
    group APP=VERSION ... list     PUT of /v2/apps instead of the group
    env                            partial PUT of a new environment
    scale by=N                     scaleBy of the group
    rollback VERSION               PUT of the last stored version with that name
    kill VERSION all|bulk|wipe     all tasks of the app, POST /v2/tasks/delete, or wipe=true
    fail VERSION all               all tasks of that version exit
    finish VERSION                 the oldest task of that version exits with 0
    sicken VERSION                 the oldest task of that version becomes unhealthy
    warm                           the slow versions so far become healthy
    grow                           one more agent joins
"""

import contextlib
import selectors
import socket
import threading
import time

from sequence import ROUND_SECONDS, Sequence, serial
from master import Pool
from play import request

# With "http", the server runs the health check. Here, "readiness" is a check beside the health check. "oldest" sets the
# killSelection OLDEST_FIRST. With "linger", a task needs about two seconds to stop.
SETUP = {"http": False, "oldest": False, "linger": False}
CHECK_SECONDS = 3
# An unfinished step gets this long, which is longer than Stadion waits for room before it stops an old instance.
PATIENCE_SECONDS = 18
MIN_REST_SECONDS = 6


class VariedSequence(Sequence):
    """Gives each agent an address of its own, and keeps reporting the health of a task as Mesos does."""

    def __init__(self, case, url, master, quiet, rest, fail_over=None):
        base = case | {"setup": case["setup"] | {"agents": 0, "readiness": False}}
        super().__init__(base, url, master, quiet, max(rest, MIN_REST_SECONDS), fail_over)
        self.setup = SETUP | self.setup | {"agents": 1} | case["setup"]
        self.listens = self.setup["http"] or self.setup["readiness"]
        self.quiet += CHECK_SECONDS * self.listens
        self.patience = PATIENCE_SECONDS
        self.hosts, self.versions, self.selector = {}, {}, selectors.DefaultSelector()
        self.warmed, self.flaked, self.stopped, self.is_over = set(), set(), 0, False
        for _ in range(self.setup["agents"]):
            self.add_agent()
        threading.Thread(target=self.serve_checks, daemon=True).start()

    def add_agent(self):
        agent, ports = f"{self.name}-a{len(self.hosts)}", []
        self.hosts[agent] = f"127.0.1.{len(self.hosts) + 1}"
        for _ in range(self.listens * (2 if self.setup["unique"] else self.setup["room"])):
            listener = socket.create_server((self.hosts[agent], 0))
            ports.append(listener.getsockname()[1])
            self.selector.register(listener, selectors.EVENT_READ, (agent, ports[-1:]))
        ranges = [{"begin": port, "end": port} for port in ports or [31000]]
        self.agents[agent] = Pool(
            self.create_resources() + [{"name": "ports", "type": "RANGES", "ranges": {"range": ranges}}]
        )

    def host_of(self, agent):
        return self.hosts[agent]

    def serve_checks(self):
        """Responds to the health and readiness checks of all tasks until the sequence is over."""

        def respond(connection, place):
            with connection, contextlib.suppress(OSError):
                connection.recv(4096)
                tasks = list(self.tasks.values())
                is_up = any(t["state"] == "healthy" and (t["agent"], t["ports"]) == place for t in tasks)
                status = b"200 OK" if is_up else b"503 Service Unavailable"
                connection.sendall(b"HTTP/1.1 %s\r\nContent-Length: 0\r\nConnection: close\r\n\r\n" % status)

        while not self.is_over:
            for key, _ in self.selector.select(2):
                threading.Thread(target=respond, args=(key.fileobj.accept()[0], key.data), daemon=True).start()
        for key in self.selector.get_map().values():
            key.fileobj.close()
        self.selector.close()

    def report(self, task, state, **more):
        keeps_health = state == "TASK_RUNNING" or state == "TASK_KILLED" and task["version"].startswith("loopcheck")
        more.pop("healthy", None)
        super().report(task, state, **(task.get("health", {}) if keeps_health else {}), **more)

    def set_health(self, task, is_healthy):
        task["state"] = "healthy" if is_healthy else "unhealthy"
        self.track_lowest()
        if self.setup["checks"] and not self.setup["http"]:
            task["health"] = {"healthy": is_healthy}
            self.report(task, "TASK_RUNNING", reason="REASON_TASK_HEALTH_CHECK_STATUS_UPDATED")

    def advance_task(self, task):
        kind, release = task["version"].rstrip("0123456789"), (task["app"], task["version"])
        instance = (task["id"].rsplit(".", 1)[0], task["version"])
        is_new = instance not in self.crashed
        if task["id"] in self.master.killed:
            if task.setdefault("end", self.round + 5 * self.setup["linger"]) <= self.round:
                self.stopped += task["state"] == "healthy"
                self.terminate(task, "TASK_KILLED")
            return True
        if task["state"] == "staging" and kind != "looppull":
            task["exits"] = kind.startswith(("crash", "loop")) or kind == "goodflaky" and release not in self.flaked
            self.flaked.add(release)
            task["state"] = "starting" if self.setup["checks"] or task["exits"] else "healthy"
            self.report(task, "TASK_RUNNING")
            return is_new or kind == "goodflaky"
        is_cold = kind == "slow" and not self.is_warm and task["version"] not in self.warmed
        if task["state"] in ("healthy", "unhealthy") or is_cold:
            return False
        if task.get("exits", True):
            self.crashed.add(instance)
            if kind == "loopcheck":
                self.set_health(task, False)
            self.terminate(task, "TASK_KILLED" if kind == "loopcheck" else "TASK_FAILED")
            return is_new
        self.set_health(task, kind != "sick")
        return True

    def settle(self, seconds, is_pending=lambda: False):
        """Also waits for self.patience while a deployment runs or a count is wrong."""
        idle, is_patient = 0, False
        for _ in range(int(seconds) + 400):
            self.round += 1
            progress = [is_pending()] + [self.send_offer(a) for a in self.agents if a not in self.lost_agents]
            progress += [self.advance_task(task) for task in list(self.tasks.values())]
            if any(progress):
                is_patient = False
            elif idle >= max(seconds, self.patience * is_patient):
                if is_patient or self.is_complete():
                    return
                is_patient = True
            is_busy = any(progress) or any(t.get("exits", True) for t in self.tasks.values())
            pause = ROUND_SECONDS if is_busy else 1 if idle < 4 else 2
            idle = pause if any(progress) else idle + pause
            time.sleep(pause)
        raise RuntimeError(f"{self.name}: the tasks never came to rest")

    def is_complete(self):
        return not self.list_deployments() and len(self.tasks) == sum(a["instances"] for a in self.list_apps().values())

    def build_app(self, app, version, instances=None, **sizes):
        body = super().build_app(app, version, **sizes)
        timing = {"intervalSeconds": CHECK_SECONDS, "timeoutSeconds": CHECK_SECONDS - 1}
        body |= {
            "instances": int(instances or body["instances"]),
            "killSelection": "OLDEST_FIRST" if self.setup["oldest"] else "YOUNGEST_FIRST",
            "portDefinitions": [{"port": 0, "name": "http"}] * self.listens,
            "readinessChecks": [{"portName": "http"} | timing] * self.setup["readiness"],
        }
        if version.startswith("loop"):
            body["backoffSeconds"] = 2
        if self.setup["http"]:
            body["healthChecks"] = [{"protocol": "HTTP", "path": "/", "maxConsecutiveFailures": 0} | timing]
        return body

    def build_pod_request(self, verb, words, task):
        method, path, pod = super().build_pod_request(verb, words, task)
        if pod:
            sizes = dict(w.split("=") for w in words if "=" in w)
            app = self.build_app("app", pod["containers"][0]["exec"]["command"]["shell"].split()[1], **sizes)
            pod["scheduling"]["killSelection"] = app["killSelection"]
            pod["containers"][0]["resources"]["mem"] = app["mem"]
            if verb == "put":
                pod["scaling"]["instances"] = app["instances"]
            else:
                stored = request(self.url, "GET", path)[1]
                pod = {k: v for k, v in stored.items() if k != "version"} | {"scaling": pod["scaling"]}
        return method, path, pod

    def play_event(self, event):
        verb, *words = event.split()
        app = next((w[1:] for w in words if w[0] == "@"), "app")
        path, pairs = f"/v2/apps/{self.name}/{app}", dict(w.split("=") for w in words if "=" in w)
        tasks = [t for t in self.tasks.values() if t["app"] == app and t["version"] in words]
        if verb in ("kill", "fail", "finish", "sicken") and not tasks:
            return None
        if verb == "rollback" and (app, words[0]) not in self.versions:
            return None
        faults = {
            "fail": lambda: [self.terminate(t, "TASK_FAILED") for t in (tasks if "all" in words else tasks[:1])],
            "finish": lambda: self.terminate(tasks[0], "TASK_FINISHED"),
            "sicken": lambda: self.set_health(tasks[0], False),
            "warm": lambda: self.warmed.update(version for _, version in self.versions),
            "grow": self.add_agent,
        }
        if verb in faults:
            faults[verb]()
            self.settle(self.quiet + 2)
            return 0
        patched = ("cmd", "constraints", "backoffSeconds")
        requests = {
            "patch": lambda: ("PATCH", path, {k: self.build_app(app, words[0])[k] for k in patched}),
            "list": lambda: ("PUT", "/v2/apps", self.build_chain(pairs)),
            "env": lambda: ("PUT", path, {"env": {"N": str(self.round)}}),
            "by": lambda: ("PUT", f"/v2/groups/{self.name}", {"scaleBy": float(pairs["by"])}),
            "rollback": lambda: ("PUT", path, {"version": self.versions[app, words[0]]}),
            "all": lambda: ("DELETE", path + "/tasks", None),
            "bulk": lambda: ("POST", "/v2/tasks/delete", {"ids": [tasks[0]["id"]]}),
            "wipe": lambda: ("DELETE", f"{path}/tasks/{tasks[0]['id']}", None),
        }
        build = next((requests[w] for w in [verb, *words, *pairs] if w in requests), None)
        if not build:
            return super().play_event(event)
        return self.send_request(*build(), words)

    def observe(self, status):
        """The field "stopped" counts the healthy tasks that the server has killed. No verdict uses it."""
        self.versions |= {tuple(a["cmd"].split()): a["version"] for a in self.list_apps().values()}
        seen = super().observe(status) | {"stopped": self.stopped}
        self.stopped = 0
        return seen

    def run(self):
        try:
            return super().run()
        finally:
            self.is_over = True
