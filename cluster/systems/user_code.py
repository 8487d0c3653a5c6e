"""Tell the code of a user's files from that of Reprise and of libraries."""

from importlib.machinery import SourceFileLoader
from types import FrameType


class UserLoader(SourceFileLoader):
    """The base of what loads the files of users (`harness.user_imports`)."""


def is_user_code(frame: FrameType) -> bool:
    """Return whether `frame` executes a file of the user, or a module beside one."""
    return isinstance(frame.f_globals.get("__loader__"), UserLoader)
