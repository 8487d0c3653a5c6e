"""Decides whether a stack frame runs code from the user's files, or code of Reprise or of a
library. So an error can be attributed to the user's client or hook.
"""

from importlib.machinery import SourceFileLoader
from types import FrameType


class UserLoader(SourceFileLoader):
    """The base of what loads the files of users (`harness.user_imports`)."""


def is_user_code(frame: FrameType) -> bool:
    """Return whether `frame` executes a file of the user, or a module beside one."""
    return isinstance(frame.f_globals.get("__loader__"), UserLoader)
