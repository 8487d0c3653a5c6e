"""`RunSignals`: what faults and checkers tell the generators of a run while it goes on."""

import msgspec


class RunSignals(msgspec.Struct):
    """The world of a system has one; `harness.runner.signalled` has the generators."""

    waiting_since_ns: int | None = None
    """Since when an episode has been waiting for a failover or a start."""
    has_failed: bool = False
    """Whether the history so far is invalid, so that further faults would only cost time."""
