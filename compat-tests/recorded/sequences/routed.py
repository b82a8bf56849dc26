"""Plays the sequences with a routing label and a port on every app and pod, which turns the default kill delay on.

Marathon's scheduler ignores the label, so its recordings still apply.
"""

from sequence import Sequence
from play import request
from varied import VariedSequence

LABELS = {"HAPROXY_GROUP": "external"}
FIRST_PORT = 30000
KILL_DELAY_SECONDS = 5
# A new leader postpones kills for this long in addition, so that load balancers can reconnect.
RECONNECT_SECONDS = 30
# The number of pauses after which a sequence stops waiting for postponed kills.
MAX_PAUSES = 40


class Routed:
    """Adds the label and the port to the definitions of a Sequence."""

    def create_resources(self):
        # A sequence with HTTP checks already has ports, and listens on them.
        if self.setup["readiness"] or self.setup.get("http"):
            return super().create_resources()

        ranges = [{"begin": FIRST_PORT, "end": FIRST_PORT + self.setup["room"]}]
        return super().create_resources() + [{"name": "ports", "type": "RANGES", "ranges": {"range": ranges}}]

    def build_app(self, *args, **sizes):
        body = super().build_app(*args, **sizes) | {"labels": LABELS}
        if not body["portDefinitions"]:
            body["portDefinitions"] = [{"port": 0, "name": "http"}]
        return body

    def build_pod_request(self, verb, words, task):
        method, path, pod = super().build_pod_request(verb, words, task)
        if pod:
            pod["labels"] = LABELS
            pod["containers"][0]["endpoints"] = [{"name": "http", "hostPort": 0, "protocol": ["tcp"]}]
        return method, path, pod

    def send_offer(self, agent):
        """Skips a suppressed role, as Mesos does. On a busy machine, useless offers would stretch a pause beyond the delay."""
        return self.name not in self.master.suppressed and super().send_offer(agent)

    def run(self):
        steps = super().run()

        # Kills that Mesos never confirms would use up --kill_chunk_size, and so hold back the kills of other sequences.
        self.pause_while(lambda: self.tasks)
        return steps

    def pause_while(self, is_waiting):
        for _ in range(MAX_PAUSES):
            if not is_waiting():
                return
            self.settle(self.quiet)


class Patient(Routed):
    """A client whose pauses are longer than the delay, including that of a new leader."""

    def __init__(self, case, url, master, quiet, *more):
        super().__init__(case, url, master, quiet + KILL_DELAY_SECONDS, *more)

    def play_event(self, event):
        status = super().play_event(event)
        if event == "failover":
            self.settle(RECONNECT_SECONDS)
        return status


class Impatient(Routed):
    """A client that keeps the pauses which were enough for Marathon. Each observation says whether an upgrade has waves to run."""

    def __init__(self, case, *more):
        super().__init__(case, *more)
        self.recordings, self.step = case["recordings"], 0
        self.outdated = set()  # IDs of tasks that must be replaced although the name of their version is current

    def play_event(self, event):
        verb, *words = event.split()
        app = next((w[1:] for w in words if w[0] == "@"), "app")
        before = {t["id"] for t in self.tasks.values() if t["app"] == app}

        status = super().play_event(event)
        if status == 200 and (verb in ("restart", "env") or "mem=" in event):
            self.outdated |= before

        # With or without labels, the successor of a failed task may wait a few seconds for an offer from another agent.
        if verb == "fail" and not self.list_stopping() and len(self.tasks) < sum(n for _, n in self.stored.values()):
            self.settle(2 * self.quiet)
        return status

    def list_stopping(self):
        """Returns the IDs of the running tasks whose kill the server has announced."""
        if self.setup["pod"]:
            instances = request(self.url, "GET", f"/v2/pods/{self.name}/app::status")[1].get("instances", [])
            states = {c.get("containerId"): c["status"] for i in instances for c in i["containers"]}
        else:
            apps = request(self.url, "GET", f"/v2/apps?id=/{self.name}/&embed=apps.tasks")[1]["apps"]
            states = {t["id"]: t["state"] for a in apps for t in a["tasks"]}
        return {task for task in self.tasks if states.get(task) == "TASK_KILLING"}

    def has_waves(self):
        """Returns whether an upgrade waits for announced kills, and its deployment must launch more tasks after them."""
        stopping = self.list_stopping()
        if not stopping:
            return False

        delayed = {f"/{self.name}/{self.tasks[task]['app']}" for task in stopping}
        staying = [(t["app"], t["version"]) for t in self.tasks.values() if t["id"] not in stopping | self.outdated]
        incomplete = {
            f"/{self.name}/{app}" for app, (version, count) in self.stored.items() if staying.count((app, version)) < count
        }

        for deployment in self.list_deployments():
            upgraded = {a.get("app") or a["pod"] for a in deployment["currentActions"] if a["action"].startswith("Restart")}
            if upgraded & delayed and incomplete & {*deployment["affectedApps"], *deployment["affectedPods"]}:
                return True
        return False

    def observe(self, status):
        # The last observation shows the final outcome, so it alone waits for the delays.
        if self.is_warm:
            self.pause_while(self.list_stopping)

        seen = super().observe(status)
        self.step += 1
        return seen | {"waves": True} if not self.is_warm and self.has_waves() else seen


class PatientSequence(Patient, Sequence):
    pass


class PatientVariedSequence(Patient, VariedSequence):
    def __init__(self, *args):
        super().__init__(*args)
        # On a full cluster, the delay of an old instance's kill begins only after the wait for room.
        self.patience += KILL_DELAY_SECONDS


class ImpatientSequence(Impatient, Sequence):
    pass


class ImpatientVariedSequence(Impatient, VariedSequence):
    def is_complete(self):
        """Grants the delay no extra time in a step that Marathon had finished."""
        was_finished = not any(steps[min(self.step, len(self.events))]["deploying"] for steps in self.recordings)
        return super().is_complete() or (was_finished and bool(self.list_stopping()))
