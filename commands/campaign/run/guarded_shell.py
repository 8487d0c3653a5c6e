"""Run the user's shell command so that it does not outlive Reprise, even if that is killed."""

from typing import Final

_GUARDED: Final = """
exec 3<&0 </dev/null
( (trap '' TERM; read -r _ <&3 || { kill -s TERM 0; sleep 1; kill -s KILL 0; }) & )
exec /bin/sh -c "$1" 3<&-
"""
"""Runs a command beside a guard, which ends their process group if its input ends without a line.

SIGTERM comes first, so that make removes a half-written file, and ninja or ``timeout`` end the
groups that they have started.
"""


def guarded_shell(command: str) -> list[str]:
    """Return the words that run `command`. Start them in a new session, with a pipe as input."""
    return ["/bin/sh", "-c", _GUARDED, "sh", command]
