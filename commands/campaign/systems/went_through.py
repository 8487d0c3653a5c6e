"""What the runs of a system's search went through, and what never happened in them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from cluster.systems.system import System, changes_members
from harness.checkers.run.assertions import never_met


def went_through(
    facts: Mapping[str, Any], system: type[System], nodes: int
) -> tuple[dict[str, int], list[str]]:
    """Return how often each thing happened according to the summed `facts`, and a sentence for each
    that never did.
    """
    episodes = facts.get("episodes", {})
    told = system.leader is not System.leader
    rows = [
        (
            "successful operations",
            sum(one.get("ok", 0) for one in facts.get("operations", {}).values()),
            "no operation succeeded",
        ),
        ("restarts", facts.get("restarts", 0), "no node was restarted"),
        ("power losses", facts.get("power_losses", 0), "no node lost its power"),
        (
            "crashes at learned steps",
            episodes.get("crash points", 0),
            "no node crashed at a chosen write, sync, rename or log line",
        ),
        (
            "files made, renamed or deleted under load",
            episodes.get("files replaced", 0),
            (
                "no file was made, renamed or deleted under load: "
                "perhaps no snapshot was taken (attribute draws)"
            ),
        ),
        *[
            (f"calls of {name}", episodes.get(f"maintenance {name}", 0), f"{name} never succeeded")
            for name in system.maintenance
        ],
    ]
    if not system.maintenance:
        rows.append(("", 0, "no maintenance ran: the system names none (attribute maintenance)"))
    if nodes > 1:
        untold = "no fault aimed at the leader: the system does not tell it (method leader)"
        rows[1:1] = [
            (
                "leader changes",
                facts.get("leader_changes", 0),
                "the leader never changed" if told else untold,
            ),
            (
                "stretches of writes that a node missed",
                episodes.get("writes without a node", 0),
                "no node was left behind while the others took writes",
            ),
        ]
    if changes_members(system) and nodes > 2:
        removed = episodes.get("members removed", 0)
        rows.append(("members removed and added again", removed, "no member was removed"))
    rows += [("", 0, never) for never in never_met(facts)]
    return {what: count for what, count, _ in rows if count}, [
        never for _, count, never in rows if not count
    ]
