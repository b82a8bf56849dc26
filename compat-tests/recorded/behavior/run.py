#!/usr/bin/env python3
"""Replays recordings of Marathon 1.11 against Stadion and prints the differences that are not accepted.

The runner starts `stadion server` and a scripted Mesos master. It needs an empty etcd, and it needs Linux because
simulated tasks listen on addresses in 127.77.0.0/16. README.md describes the recordings.
"""
import argparse
import concurrent.futures
import contextlib
import gzip
import json
import pathlib
import re
import socket
import subprocess
import sys
import threading
import uuid

from master import Master
from play import Play, Pulse, listen, request, wait

HERE = pathlib.Path(__file__).parent
MISSING = "(absent)"

# The flags that Marathon had when the cases of each profile were recorded.
COMMON_FLAGS = """
    --hostname 127.0.0.1 --http_address 127.0.0.1 --mesos_authentication_principal p --min_revive_offers_interval 100
    --max_instances_per_offer 5 --launch_tokens 10000 --reconciliation_initial_delay 1000
    --scale_apps_initial_delay 1000 --task_lost_expunge_initial_delay 1000 --task_lost_expunge_interval 1000
    --event_stream_max_outstanding_messages 10000"""
PROFILES = {
    "plain": "--enable_features vips,task_killing,external_volumes,secrets,gpu_resources",
    "flags": """
        --enable_features external_volumes --mesos_role svc --env_vars_prefix PRE_ --default_network_name overlay
        --mesos_bridge_name br7 --mesos_user nobody --framework_name second --failover_timeout 99
        --disable_checkpoint --draining_seconds 300 --new_group_enforce_role top""",
}

# Cases depend on timing: a second Marathon fails about one in 300. Failed cases are therefore played again on a fresh
# server, with fewer cases at once and more patience. Each entry gives the number of cases at once and the seconds
# without events after which the server counts as idle.
ATTEMPTS = [(32, 0.3), (8, 0.6), (4, 1.0)]


def differences(want, got, path=()):
    """Yields the path and both values of each place where two JSON values differ."""
    if isinstance(want, dict) and isinstance(got, dict):
        for key in want | got:
            yield from differences(want.get(key, MISSING), got.get(key, MISSING), path + (key,))
    elif (
        isinstance(want, list)
        and isinstance(got, list)
        and len(want) == len(got)
        and any(isinstance(item, dict) for item in want)
    ):
        for n, pair in enumerate(zip(want, got)):
            yield from differences(*pair, path + (n,))
    elif want != got:
        yield " ".join(map(str, path)), want, got


def shared_order(order, other):
    """Restricts the order of events to those that both servers sent equally often."""
    return {
        subject: [title for title in titles if titles.count(title) == other[subject].count(title)]
        for subject, titles in order.items()
        if subject in other
    }


def compare(case, observed):
    """Yields one line for each stable difference between the recording of a case and the observed steps."""
    for number, (step, got) in enumerate(zip(case["steps"], observed), 1):
        empty = {"events": {}, "views": {}, "order": {}}
        want, got = empty | step["see"], empty | got
        want["order"], got["order"] = shared_order(want["order"], got["order"]), shared_order(
            got["order"], want["order"]
        )
        for path, recorded, actual in differences(want, got):
            if not any(f"{path} ".startswith(f"{prefix} ") for prefix in step.get("unstable", [])):
                yield f"step {number}: {path}: Marathon {json.dumps(recorded)}, here {json.dumps(actual)}"


def is_accepted(rules, case, line):
    return any(re.search(rule["case"], case["title"]) and re.search(rule["difference"], line) for rule in rules)


def is_ready(url):
    with contextlib.suppress(OSError):
        return request(url, "GET", "/v2/apps")[0] == 200


@contextlib.contextmanager
def running_server(args, master):
    """Starts a server with an empty state and yields its URL."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    command = f"""server --etcd_endpoints {args.etcd} --etcd_prefix /{uuid.uuid4()} --http_port {port}
        --master 127.0.0.1:{master.server_port} {COMMON_FLAGS} {PROFILES[args.profile]}"""
    process = subprocess.Popen([args.binary, *command.split()], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        url = f"http://127.0.0.1:{port}"
        wait(lambda: process.poll() is not None or (master.framework and is_ready(url)), 240)
        if not is_ready(url):
            sys.exit(f"the server did not start; its exit code is {process.poll()}")
        yield url
    finally:
        process.kill()
        process.wait()


def play_all(args, cases, jobs, quiet):
    """Plays cases in parallel and returns their observed steps. Cases that share a role take turns."""
    master = Master()
    with running_server(args, master) as url:
        event_log, pulse = listen(url), Pulse(url, quiet / 3)
        locks = {case.get("role", case["name"]): threading.Lock() for case in cases}

        def play(case):
            with locks[case.get("role", case["name"])]:
                return Play(case, url, master, event_log, pulse).run()

        with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
            return list(pool.map(play, cases))


def load_cases(args):
    cases = []
    for path in sorted(args.recordings.glob("*.jsonl.gz"), reverse=True):  # The slow scenarios start first.
        with gzip.open(path) as lines:
            cases += map(json.loads, lines)
    return [c for c in cases if c["profile"] == args.profile and args.k in f"{c['name']} {c['title']}"]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="path of the stadion binary")
    parser.add_argument("--etcd", required=True, help="endpoint of etcd")
    parser.add_argument("--profile", choices=PROFILES, required=True, help="set of server flags")
    parser.add_argument("--recordings", type=pathlib.Path, default=HERE, help="directory of the *.jsonl.gz files")
    parser.add_argument("-k", default="", help="play only the cases whose name or title contains this string")
    args = parser.parse_args()
    rules = json.loads((HERE / "accepted.json").read_text())
    cases = load_cases(args)
    total, failures = len(cases), []
    for jobs, quiet in ATTEMPTS:
        if not cases:
            break
        failures = []
        for case, observed in zip(cases, play_all(args, cases, jobs, quiet)):
            if lines := [line for line in compare(case, observed) if not is_accepted(rules, case, line)]:
                failures.append((case, lines))
        cases = [case for case, _ in failures]
        print(f"{total - len(cases)} of {total} cases agree", *(case["name"] for case in cases))
    for case, lines in failures:
        print(f"{case['name']} {case['title']}:", *lines, sep="\n    ")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
