"""Errors of a world itself, as opposed to faults of its nodes."""

from __future__ import annotations


class WorldFailed(Exception):
    """The world failed, not the cluster: the run says nothing about the system under test.

    The message names the node and ends with the tail of its log, if any.
    """


class SystemMistake(WorldFailed):
    """The description of a system is wrong, which showed only when its nodes were started."""


class WorldMissing(WorldFailed):
    """This machine lacks something that the world needs; nothing was started.

    `remedy` is a command that fixes it, or empty.
    """

    def __init__(self, reason: str, remedy: str = "") -> None:
        super().__init__(reason)
        self.remedy = remedy
