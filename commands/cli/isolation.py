"""Isolation for commands that run programs other than our own cluster."""

from __future__ import annotations

from harness.errors import UserMistake

__all__ = ["ensure_isolation"]


def ensure_isolation() -> None:
    """Return if this process can isolate nodes; without root, start it again in a user namespace.

    Call it before anything is done. Raises UserMistake with what to install or to allow.
    """
    from cluster.worlds.errors import WorldMissing
    from cluster.worlds.isolated.unprivileged import enter_user_namespace

    try:
        enter_user_namespace()
    except WorldMissing as missing:
        remedy = f"; try: {missing.remedy}" if missing.remedy else ""
        raise UserMistake(f"--system cannot run here: {missing}{remedy}") from None
