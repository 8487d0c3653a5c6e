"""Formats the list of what the deterministic simulator did differently from Linux. Pure.

A *departure* is a system call or option that a program asked for, and that the simulator refused or
ignored. Error messages list them, since they may be why a node does not start.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

Departures = Mapping[str, Sequence[str]]
"""Node -> what its programs asked for, oldest first."""

_NAMED_MAX = 12
"""The last are the most likely to have stopped a program."""


def listed(departures: Departures) -> str:
    """Return what was asked for and by which nodes, as in ``mlock, TCP_CORK (n1, n2)``."""
    nodes_of: dict[str, list[str]] = {}
    for node, asked in departures.items():
        shown = ["...", *asked[-_NAMED_MAX:]] if len(asked) > _NAMED_MAX else asked
        nodes_of.setdefault(", ".join(shown), []).append(node)
    return "; ".join(f"{what} ({', '.join(nodes)})" for what, nodes in nodes_of.items() if what)


def blame(refused: Departures, ignored: Departures) -> str:
    """Return a sentence that lists the departures, for a node that does not start or a run without
    a verdict.
    """
    lists = {"refused": listed(refused), "ignored": listed(ignored)}
    done = " and ".join(f"{verb} {what}" for verb, what in lists.items() if what)
    return f"the simulator {done or 'refused and ignored nothing'}; compare with --world local"
