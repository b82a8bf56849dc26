#!/usr/bin/env python3
"""Replays the takeover of a recorded Marathon, or records a new one.

    run.py replay STADION_BINARY ETCD_URL RECORDING.json.gz [parent of the working directory]
    run.py record MARATHON_URL RECORDING.json.gz [flags of that Marathon]

A recording is a JSON object with these fields:

    answers          Marathon's responses, by path
    mesos            the master's view of the framework: agents with reservations and volumes, tasks and executors
    files            the definitions as their owner sent them, by path; empty in a new recording
    flags            the flags of Marathon that the server needs too
    simulated        whether the tasks need containers, which the replay then simulates
    mesos is later   whether tasks were relaunched between the responses and the master's view

A new recording can be replayed only if Marathon ran on a minimesos with the flags that cluster.rebuild uses, and with
the ports 43100 to 43399. A replay prints the result of every check, and exits with 1 if one of them fails.
"""
import gzip
import json
import os
import sys

from checks import Checks
from cluster import Cluster, framework_view, mesos_state, rebuild, request, take_over


def record(url, path, *flags):
    responses = {}

    def get(route):
        responses[route] = request(url + route)[1]
        return responses[route]

    for route in ("/v2/deployments", "/v2/queue", "/v2/groups", "/v2/groups?embed=group.groups&embed=group.apps",
                  "/v2/groups/versions", "/v2/tasks", "/v2/pods/::status"):
        get(route)
    for app in get("/v2/apps")["apps"]:
        get("/v2/apps" + app["id"])
        for version in get(f"/v2/apps{app['id']}/versions")["versions"]:
            get(f"/v2/apps{app['id']}/versions/{version}")
    for pod in get("/v2/pods"):
        for version in get(f"/v2/pods{pod['id']}::versions"):
            get(f"/v2/pods{pod['id']}::versions/{version}")
    info = get("/v2/info")
    view = framework_view(mesos_state(info["marathon_config"]["mesos_leader_ui_url"].rstrip("/")), info["frameworkId"])
    simulated = any("docker" in task.get("container", {}) for task in view["tasks"])
    with gzip.open(path, "wt") as file:
        json.dump({"flags": flags, "simulated": simulated, "answers": responses, "mesos": view, "files": {}}, file)


def report(name, faults):
    """Prints the result of a check, and returns whether it passed."""
    print("FAIL" if faults else "ok  ", name, *(f"\n    {fault}" for fault in faults), flush=True)
    return not faults


def replay(stadion, etcd, path, parent=None):
    cluster = Cluster(os.path.abspath(stadion), etcd, parent)
    passed = False
    try:
        with gzip.open(path) as file:
            recording = rebuild(cluster, json.load(file))
        results = [report("import_leaves_nothing_out", take_over(cluster, recording))]
        results += [report(check.__name__, list(check())) for check in Checks(cluster, recording).all()]
        passed = all(results)
    finally:
        if not passed:
            print(cluster.server_log())
        cluster.close()
    sys.exit(0 if passed else 1)


if __name__ == "__main__":
    commands = {"replay": replay, "record": record}
    if len(sys.argv) < 4 or sys.argv[1] not in commands:
        sys.exit(__doc__)
    commands[sys.argv[1]](*sys.argv[2:])
