"""The errors of the test environment (the *world* in which nodes run), as opposed to bugs of the
system under test: a missing tool, a node that cannot be started, a wrong description.
"""

from __future__ import annotations

UNKNOWN_EXIT = -1000
"""Stands for an exit code that Docker did not report. Callers then raise `unknown_exit`."""
SETUP_TIMED_OUT = "the system's setup timed out"
"""Begins the message of a failure that may be bad luck."""


class WorldFailed(Exception):
    """The world failed, not the cluster: the run says nothing about the system under test.

    The message names the node and ends with the tail of its log, if any.
    """


class DaemonKilled(WorldFailed):
    """The daemon of a disk was killed from outside, as for lack of memory."""


class SystemMistake(WorldFailed):
    """The description of a system is wrong, which showed only when its nodes were started."""


class WorldMissing(WorldFailed):
    """This machine lacks something that the world needs; nothing was started.

    `remedy` is a command that fixes it, or empty.
    """

    def __init__(self, reason: str, remedy: str = "") -> None:
        super().__init__(reason)
        self.remedy = remedy


class WorldUnavailable(WorldMissing):
    """What is missing concerns only this world, so another one may work.

    Name none: `commands.campaign.run.refusals` tries them first.
    """


class HostUnfit(WorldUnavailable):
    """Linux, root, namespaces, FUSE or their tools are missing. The control container has them."""


def unknown_exit(what: str) -> WorldFailed:
    """Return the error for `UNKNOWN_EXIT`: the end of `what` may have been a crash, or our kill."""
    return WorldFailed(
        f"Docker did not say in time how {what} has ended; "
        "see whether `docker info` works, or use fewer --jobs"
    )


def how_to_wait_longer(timeout_s: float) -> str:
    """Return the advice after a start has taken more than `timeout_s`."""
    return f"if it only needs longer, give -o ready_timeout_s={2 * timeout_s:g}"
