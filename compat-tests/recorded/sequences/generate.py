"""Writes 200 random sequences without recordings: generate.py SEED FILE.json.gz"""

import gzip
import json
import random
import sys

SIZES = [(1, [1, 1]), (2, [1, 1]), (2, [0, 0]), (2, [0.5, 0]), (3, [1, 0]), (4, [0.5, 0.5]), (4, [0.75, 0.25])]


def generate_setup(family):
    instances, strategy = random.choice(SIZES)
    setup = {"instances": instances, "strategy": strategy}
    kind = (
        family
        if family in ("pod", "readiness")
        else random.choice(["app", "app", "app", "pod", "readiness", "resident"])
    )
    if kind != "app":
        setup[kind] = True
    if kind == "readiness":
        setup["checks"] = random.random() < 0.5
    if kind == "resident":
        setup["strategy"] = random.choice([[0, 0], [0.5, 0]])
    if family == "lost agent":  # With one task per agent, the loss does not depend on the placement strategy.
        setup |= {"room": 1, "agents": 2 * instances + 1, "patient": kind != "resident" and random.random() < 0.3}
    elif random.random() < 0.25:
        setup["room"] = instances + 1
    return setup


def generate_events(family, setup):
    release = random.choice(["good", "sick", "sick", "slow", "crash", "nowhere"]) + "2"
    count = setup["instances"]
    choices = [
        "cancel",
        "cancel force",
        "put good3 force",
        "put sick3 force",
        f"scale {count + 1} force",
        f"scale {count - 1} force",
        "kill good1",
        "fail good1",
    ]
    if release == "good2":
        choices = [event.replace("good1", release) for event in choices[2:]]
    if not setup.get("pod"):
        choices += ["restart force", "rollback force"]
    events = ["put good1", f"put {release}", *random.sample(choices, random.randint(1, 2))]
    position = random.randint(1, len(events))
    if family == "failover":
        events.insert(max(2, position), "failover")
    if family == "lost agent":
        position = min(position, 3)
        verb = random.choice(["lose", "lose", "gone"])
        is_replaced = position > 1 and (release == "good2" or setup["strategy"][0] == 0)
        version = "good3" if "put good3 force" in events[:position] else release if is_replaced else "good1"
        events.insert(position, f"{verb} {version}")
        if verb == "lose" and random.random() < 0.6:
            events.insert(random.randint(position + 1, len(events)), "return")
    return events


def main(seed, path):
    random.seed(seed)
    cases = []
    while len(cases) < 200:
        family = ["pod", "readiness", "lost agent", "failover"][len(cases) // 50]
        setup = generate_setup(family)
        case = {"family": family, "setup": setup, "events": generate_events(family, setup), "recordings": []}
        if case not in cases:
            cases.append(case)
    with gzip.open(path, "wt") as f:
        json.dump([{"name": f"s{n}"} | case for n, case in enumerate(cases, 301)], f)


if __name__ == "__main__":
    main(*sys.argv[1:])
