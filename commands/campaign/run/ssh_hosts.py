"""How to reach the hosts of the world ssh where no option says it: the environment does."""

from __future__ import annotations

from collections.abc import Mapping

from cluster.worlds.ssh.addresses import SshAccess
from harness.errors import UserMistake

__all__ = ["PORT_MAX", "reach_from_environment"]

PORT_MAX = 65535


def reach_from_environment(environment: Mapping[str, str]) -> SshAccess:
    """Return how to reach the hosts according to environment variables. Raises UserMistake.

    The variables are REPRISE_HOSTS, REPRISE_SSH_KEY, REPRISE_KNOWN_HOSTS and REPRISE_NODE_PORT.
    """
    port = environment.get("REPRISE_NODE_PORT", "0")
    if not port.isdecimal() or int(port) > PORT_MAX:
        raise UserMistake(f"REPRISE_NODE_PORT: {port!r} is not a port")
    return SshAccess(
        hosts=tuple(filter(None, environment.get("REPRISE_HOSTS", "").split(","))),
        key=environment.get("REPRISE_SSH_KEY", ""),
        known_hosts=environment.get("REPRISE_KNOWN_HOSTS", ""),
        node_port=int(port),
    )
