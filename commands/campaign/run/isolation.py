"""Make sure that this process may create Linux namespaces, which give each node its own network and
mounts. Without root, the command starts itself again in a user namespace.
"""

# ruff: noqa: PLC0415 - `--help` imports this module, and must not load a world
from __future__ import annotations

from collections.abc import Sequence

from reprise.commands.campaign.run.world_errors import world_errors


def ensure_isolation(arguments: Sequence[str] = ()) -> None:
    """Return if this process can isolate nodes; without root, start it again in a user namespace,
    with other `arguments` of Python if there are any.

    Call it before anything is done. Raises UserMistake with what to install or to allow.
    """
    from reprise.cluster.worlds.hosts.namespaces.unprivileged import enter_user_namespace

    with world_errors("the world local cannot run here: "):
        enter_user_namespace(arguments)
