"""Converts observations to the normal form of the recordings, which has no random IDs, ports or times."""
import json
import math
import re
from datetime import datetime

UUID = r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
TIMESTAMP = r"2\d{3}-\d\d-\d\dT[\d:.]+Z"
PORT = r"(?<![\d.])[1-9]\d{3,4}(?!\d)"

# The fields of an app that change while it runs. The replay of requests covers the other fields.
LIVE_APP_FIELDS = re.compile(
    r"id$|instances$|version|tasks|taskStats|deployments|readinessCheckResults|lastTaskFailure"
)

# Lists whose order has no meaning.
UNORDERED = set(
    """actions affectedApps affectedPods apps capabilities containers currentActions deployments groups instances labels
    lastUnusedOffers limits localVolumes parameter pods queue readinessCheckResults resources tasks
    terminationHistory""".split()
)

# Fields that depend on timing. Only their presence is compared.
MASKED = {"averageSeconds", "medianSeconds", "lastSuccess", "lastFailure", "firstSuccess"}

# Fields and values that Mesos treats like an absent field.
AS_IF_ABSENT = [("labels", {}), ("mesos", {}), ("linux_info", {}), ("unconfined", False), ("type", "CUSTOM")]


def seconds(timestamp):
    """Returns the end of the millisecond that an API timestamp names, in seconds since 1970."""
    return datetime.fromisoformat(timestamp.replace("Z", "+00:00")).timestamp() + 0.001


def port_numbers(ranges):
    """Returns all ports of a Mesos Value.Ranges."""
    return [port for r in ranges.get("range", []) for port in range(r["begin"], r["end"] + 1)]


def sort_key(item):
    """Orders the elements of an unordered list by their identifying fields."""
    identity = []
    if isinstance(item, dict):
        identity = [str(item.get(key)) for key in ("id", "name", "key", "taskId", "instanceID", "role")]
        identity.append(str(item.get("offer", {}).get("agentId")))
    return identity, json.dumps(item, sort_keys=True)


class Normalizer:
    """Replaces the values that differ between two runs of one case with placeholders."""

    def __init__(self, instances, values, ports, step_starts, wire):
        self.names = {uuid: f"<i{n}>" for n, uuid in enumerate(instances, 1)}
        self.names |= {value: f"<{key}>" for key, value in values.items() if key.startswith("deployment")}
        self.ports = ports
        self.step_starts = step_starts
        self.wire = wire

    def normalize(self, value, key=""):
        """Returns the normal form of a JSON value. key is the name of the field that holds it."""
        if isinstance(value, dict):
            return self.normalize_object(value, key)
        if isinstance(value, list):
            if key == "ranges":
                return "<ranges>"
            items = [self.normalize(item, key) for item in value]
            return sorted(items, key=sort_key) if key in UNORDERED else items
        if (key in MASKED and value is not None) or (key == "consecutiveFailures" and value):
            return "<some>"
        if key == "timeLeftSeconds":
            return "<negative>" if value < 0 else math.ceil(value / 50) * 50
        if type(value) is int:
            return self.ports.get(value, "<service port>" if 10000 <= value < 11000 else value)
        return self.normalize_string(value) if isinstance(value, str) else value

    def normalize_object(self, value, key):
        if "backoffFactor" in value and "id" in value and key != "appDefinition":
            value = {k: v for k, v in value.items() if LIVE_APP_FIELDS.match(k)}
        elif key in ("spec", "pod", "pods", "body") and "scaling" in value:
            value = {k: value.get(k) for k in ("id", "version", "scaling")}
        elif key == "environment" and "variables" in value:
            return self.normalize_environment(value["variables"])
        elif key == "ranges" and "range" in value:
            return sorted(str(self.normalize(port)) for port in port_numbers(value))
        if self.wire:  # The master fills in allocation_info itself.
            value = {k: v for k, v in value.items() if k != "allocation_info" and (k, v) not in AS_IF_ABSENT}
        return {k: self.normalize(v, k) for k, v in value.items()}

    def normalize_environment(self, variables):
        """Converts a list of variables to an object. Names that occur more than once are listed under "twice"."""
        environment = {}
        for variable in variables:
            name, value = self.normalize_string(variable["name"]), self.normalize(variable.get("value", variable))
            environment[f"{name}={value}" if "<" in name else name] = value
        names = [variable["name"] for variable in variables]
        if repeated := {name for name in names if names.count(name) > 1}:
            environment["twice"] = sorted(repeated)
        return environment

    def normalize_string(self, text):
        text = re.sub(UUID, lambda m: self.names.get(m[0], "<uuid>"), text)
        text = re.sub(TIMESTAMP, lambda m: f"<time of step {self.step_at(seconds(m[0]))}>", text)
        text = re.sub(PORT, lambda m: str(self.normalize(int(m[0]))), text)
        return re.sub(r"offer-\d+", "<offer>", text)

    def step_at(self, time):
        """Returns the number of the step that was running at a time. Step 0 is the start of the server."""
        return sum(time >= start for start in self.step_starts)
