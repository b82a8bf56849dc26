"""Replays sequences of deployment events against Stadion and compares the outcomes with those of Marathon 1.11.

A sequence counts as worse only if it is worse than every recording, and again when it is replayed. The exit code is 1 if
a sequence is worse and accepted.json does not list all of its reasons. See README.md.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import glob
import gzip
import json
import os
import random
import re
import socket
import subprocess
import sys
import tempfile
import threading
import uuid

from sequence import Cluster, Sequence  # also adds the folder of the module play to the path
from play import request, wait
from routed import ImpatientSequence, ImpatientVariedSequence, PatientSequence, PatientVariedSequence
from varied import VariedSequence
from verdict import classify, classify_impatient, print_steps

HERE = os.path.dirname(os.path.abspath(__file__))
FIRST_VARIED = 600  # the sequences from s600 on were recorded with varied.py
# The classes that play the earlier and the varied sequences, by the value of --routed.
PLAYERS = {
    None: (Sequence, VariedSequence),
    "impatient": (ImpatientSequence, ImpatientVariedSequence),
    "patient": (PatientSequence, PatientVariedSequence),
}
# The periodic scale check is off, because it would hit each sequence at a random point.
FLAGS = (
    "--hostname 127.0.0.1 --http_address 127.0.0.1 --mesos_authentication_principal p --min_revive_offers_interval 100 "
    "--max_instances_per_offer 10 --launch_tokens 10000 --reconciliation_initial_delay 1000 --reconciliation_interval 86400000 "
    "--scale_apps_initial_delay 86400000 --scale_apps_interval 86400000 --zk_max_versions 5000"
)


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as s:
        return s.getsockname()[1]


def is_ready(url):
    with contextlib.suppress(OSError):
        return request(url, "GET", "/v2/apps")[0] == 200


class Server:
    """A Stadion or Marathon with an empty store and its own scripted master."""

    def __init__(self, args, log):
        self.master = Cluster()
        self.log = log
        self.process = None
        port = free_port()
        self.url = f"http://127.0.0.1:{port}"
        prefix = f"/sequences-{uuid.uuid4()}"
        store = (
            ["--zk", f"zk://{args.zk}{prefix}"]
            if args.zk
            else ["server", "--etcd_endpoints", args.etcd, "--etcd_prefix", prefix]
        )
        self.command = [
            args.binary,
            *store,
            "--master",
            f"127.0.0.1:{self.master.server_port}",
            "--http_port",
            str(port),
            *FLAGS.split(),
        ]
        if args.routed:  # Otherwise, the delayed deployments of some sequences could cause errors in others.
            self.command += ["--max_running_deployments", "1000"]

    def restart(self):
        """Kills the server if it is running, starts it, and waits until it leads."""
        self.close()
        self.master.framework = None
        self.master.suppressed.clear()
        self.process = subprocess.Popen(self.command, stdout=self.log, stderr=self.log)
        wait(lambda: self.process.poll() is not None or self.master.framework and is_ready(self.url), 300)
        if not is_ready(self.url):
            raise self.failure("did not start")

    def failure(self, problem):
        """Returns an error with the server's exit code, which is None while it runs, and the end of its log."""
        self.log.seek(0)
        return RuntimeError(f"the server {problem} (exit code {self.process.poll()}):\n{self.log.read()[-4000:]}")

    def close(self):
        if self.process:
            self.process.kill()
            self.process.wait()


def play_all(cases, args, quiet):
    """Plays the sequences concurrently, in random order, and returns their observations by name."""
    cases = random.sample(cases, len(cases))
    # A failover affects all running sequences, so those that have one run in batches and wait for each other.
    failovers = [c for c in cases if "failover" in c["events"]]
    batches = [[c for c in cases if c not in failovers]] + [
        failovers[n : n + args.jobs] for n in range(0, len(failovers), args.jobs)
    ]
    results = {}
    with tempfile.TemporaryFile("w+") as log, contextlib.closing(Server(args, log)) as server:
        server.restart()
        warm_up = {"name": "s000", "setup": {}, "events": ["put good1"] + ["put sick2", "cancel"] * bool(args.zk)}
        Sequence(warm_up, server.url, server.master, quiet, 0).run()
        for batch in filter(None, batches):
            barrier = threading.Barrier(len(batch), server.restart, timeout=300)

            def play(case):
                player = PLAYERS[args.routed][int(case["name"][1:]) >= FIRST_VARIED]
                return case["name"], player(case, server.url, server.master, quiet, args.rest, barrier.wait).run()

            try:
                with concurrent.futures.ThreadPoolExecutor(args.jobs) as pool:
                    results.update(pool.map(play, batch))
            except ConnectionError as e:
                raise server.failure("has dropped a connection") from e
    return results


def parse_arguments():
    p = argparse.ArgumentParser(description=__doc__)
    p.add_argument("binary", help="path of Stadion, or of Marathon with --zk")
    p.add_argument("files", nargs="*", default=sorted(glob.glob(os.path.join(HERE, "*.json.gz"))))
    store = p.add_mutually_exclusive_group(required=True)
    store.add_argument("--etcd", help="etcd endpoint for Stadion")
    store.add_argument("--zk", help="host:port of a ZooKeeper server for Marathon")
    p.add_argument("-k", default="", help="play only sequences whose name or family matches this regular expression")
    p.add_argument("-v", action="store_true", help="print every step of every sequence")
    p.add_argument("--jobs", type=int, default=100, help="number of concurrent sequences")
    p.add_argument(
        "--quiet",
        type=float,
        default=2,
        help="seconds without progress after which an event is over (use 4 for Marathon)",
    )
    p.add_argument(
        "--rest",
        type=float,
        default=0,
        help="seconds without progress before the last observation, if longer than --quiet",
    )
    p.add_argument(
        "--routed",
        choices=("impatient", "patient"),
        help="give every app a routing label and a port, and either keep the pauses or add the kill delay to them",
    )
    p.add_argument("--save", help="JSON file for the observations")
    p.add_argument("--record", action="store_true", help="add one recording to each sequence")
    p.add_argument(
        "--min-better", type=int, default=0, help='number of sequences with the baseline "better" that must stay better'
    )
    args = p.parse_args()
    if args.record and not args.zk:
        p.error("--record needs a Marathon and --zk")
    return args


def main():
    args = parse_arguments()
    files = {name: json.load(gzip.open(name)) for name in args.files}
    cases = [c for file in files.values() for c in file if re.search(args.k, f"{c['name']} {c['family']}")]
    if not cases:
        sys.exit("no sequence matches")
    with open(os.path.join(HERE, "accepted.json")) as f:
        accepted = {name: reasons for rule in json.load(f) for name, reasons in rule["sequences"].items()}
    results = play_all(cases, args, args.quiet)

    def judge(case):
        steps, known = results[case["name"]], set(accepted.get(case["name"], []))
        if args.routed == "impatient":
            return classify_impatient(case, steps, known)
        verdict, reasons = classify(case, steps)
        return "accepted" if verdict == "worse" and set(reasons) <= known else verdict, reasons

    # A slower replay would outlast the kill delay, and so hide the faults that an impatient client finds.
    for quiet in [args.quiet] * 2 if args.routed == "impatient" else [3 * args.quiet]:
        suspects = [c for c in cases if judge(c)[0] == "worse"]
        if suspects and not args.zk:
            print(f"replaying with --quiet {quiet}:", *(c["name"] for c in suspects), flush=True)
            results |= play_all(suspects, args, quiet)
    if args.save:
        with open(args.save, "w") as f:
            json.dump(results, f)
    totals = collections.Counter()
    for case in cases:
        steps = results[case["name"]]
        verdict, reasons = judge(case)
        totals[verdict] += 1
        was_better = case.get("baseline") == "better" and not args.zk and args.routed != "impatient"
        totals["still better"] += was_better and verdict == "better"
        if verdict == "worse" or was_better and verdict != "better" or args.v:
            print(case["name"], verdict + ", was better" * was_better, reasons, json.dumps(case["setup"]))
            print_steps(case, steps)
        elif verdict.endswith("during waves"):
            print(case["name"], verdict, reasons)
        if args.record:
            case["recordings"].append(steps)
            case["repeatable"] = all(recording == steps for recording in case["recordings"])
    for name, file in files.items() if args.record else ():
        with gzip.open(name, "wt") as f:
            json.dump(file, f)
    print(", ".join(f"{verdict}: {count}" for verdict, count in sorted(totals.items()) if count))
    print(f"{totals['worse']} of {len(cases)} worse")
    if totals["still better"] < args.min_better:
        sys.exit(f"fewer than {args.min_better} sequences are still better")
    return int(totals["worse"] > 0)


if __name__ == "__main__":
    sys.exit(main())
