"""A shop that fails at its start with the bug in the variable BUG; see ../crash_pairs.py."""

import json
import os
import secrets
import sys
from pathlib import Path


def _read_index() -> None:
    json.loads("")


def _read_orders() -> None:
    json.loads("")


def _open_store(*, is_locked: bool) -> None:
    try:
        if is_locked:
            Path(sys.executable).touch(exist_ok=False)
        {}.pop("second segment")
    except (OSError, KeyError) as error:
        raise RuntimeError("cannot open the store") from error


def _resume(state: str) -> None:
    raise ValueError(f"the session {secrets.token_urlsafe(16)} is {state}")


app = {
    "wrapped-a": lambda: _open_store(is_locked=True),
    "wrapped-b": lambda: _open_store(is_locked=False),
    "library-a": _read_index,
    "library-b": _read_orders,
    "token-a": lambda: _resume("closed"),
    "token-b": lambda: _resume("open twice"),
}[os.environ["BUG"]]()
