"""Compares the observations of a replay with those of Marathon. Never loosen a verdict to make a sequence pass."""

import math

from sequence import SETUP


def compare_step(setup, events, is_at_rest, theirs, ours):
    """Compares the observations after the last of the events. Returns (verdict, reason) pairs, and whether later events are comparable."""
    if (theirs["status"] is None) != (ours["status"] is None):  # Only one server had such a task or deployment.
        return [], False
    if is_error(theirs) != is_error(ours):
        return [("worse" if is_error(ours) else "better", "error")], False
    if theirs["stored"] != ours["stored"]:
        return [("worse", "stored definition")], False
    found = []

    def prefer_higher(reason, measure):
        if measure(ours) != measure(theirs):
            found.append(("better" if measure(ours) > measure(theirs) else "worse", reason))

    verb, is_scaling = events[-1].split()[0], "scale" in events[-1].split()
    # A deployment is not stuck while a slow version starts. Marathon has not finished a PUT if the submitted version does not run.
    is_starting = not is_at_rest and any(version.startswith("slow") for version, _ in ours["stored"].values())
    is_false_success = (
        verb in ("put", "group")
        and not theirs["deploying"]
        and any(
            version in events[-1] and count and version not in theirs["healthy"].get(app, {})
            for app, (version, count) in ours["stored"].items()
        )
    )
    is_broken = any(version.startswith(("sick", "crash", "loop", "nowhere")) for version, _ in ours["stored"].values())
    if not is_starting and not (is_false_success and is_broken):
        prefer_higher("stuck", lambda seen: not seen["deploying"])
    for app, (version, count) in ours["stored"].items():
        # Healthy instances above the desired count make no difference. An upgrade may dip as far as its strategy allows.
        healthy = lambda seen: seen["healthy"].get(app, {})
        floor = count if is_scaling and not is_at_rest else math.ceil(count * setup["strategy"][0])
        prefer_higher("healthy", lambda seen: min(count, sum(healthy(seen).values())))
        prefer_higher("lowest", lambda seen: min(floor, seen["lowest"].get(app, 0)))
        if theirs["deploying"] or ours["deploying"]:
            continue
        if not is_scaling:
            prefer_higher("version", lambda seen: min(count, healthy(seen).get(version, 0)))
        elif (
            "cancel force" in events
        ):  # The user stopped the release of the stored version, and has not requested it again.
            prefer_higher(
                "canceled version", lambda seen: min(count, sum(n for v, n in healthy(seen).items() if v != version))
            )
    prefer_higher("deleted app runs", lambda seen: set(seen["healthy"]) <= set(seen["stored"]))
    return found, True


def is_error(seen):
    return (seen["status"] or 0) >= 400


def compare(case, recording, steps):
    """Returns the verdict against one recording, and its reasons. One worse step outweighs all better steps."""
    reasons = {"worse": [], "better": []}
    for number, (theirs, ours) in enumerate(zip(recording, steps), 1):
        found, is_comparable = compare_step(
            SETUP | case["setup"], case["events"][:number], number == len(steps), theirs, ours
        )
        for verdict, reason in found:
            reasons[verdict].append(f"{reason} at {number}")
        if not is_comparable:
            break
    return next(((v, r) for v, r in reasons.items() if r), ("agrees" if recording == steps else "harmless", []))


def classify(case, steps):
    """Where Marathon's outcome varies, "better" and "worse" must hold against every recording."""
    results = dict(reversed([compare(case, recording, steps) for recording in case["recordings"]]))
    return results.popitem() if len(results) == 1 else ("agrees" if "agrees" in results else "harmless", [])


def describe(seen):
    show = lambda counts: " ".join(f"{app}:{v}x{n}" for app in sorted(counts) for v, n in sorted(counts[app].items()))
    parts = {
        "stored": show({app: dict([v]) for app, v in seen["stored"].items()}),
        "healthy": show(seen["healthy"]) or "none",
        "unhealthy": show(seen["unhealthy"]),
        "lowest": "/".join(str(n) for _, n in sorted(seen["lowest"].items())),
        "volumes": seen["volumes"],
    }
    return ", ".join(
        [f"{seen['status'] or '-'} {'DEPLOYING' if seen['deploying'] else 'done'}"]
        + [f"{k} {v}" for k, v in parts.items() if v]
    )


def print_steps(case, steps):
    for number, (event, ours) in enumerate(zip(case["events"] + ["at rest"], steps)):
        theirs = sorted({describe(recording[number]) for recording in case["recordings"]})
        lines = (
            ["both     " + theirs[0]]
            if theirs == [describe(ours)]
            else ["Marathon " + t for t in theirs] + ["here     " + describe(ours)]
        )
        print(f"  {number + 1} {event}", *lines, sep="\n      ")
