"""Where Reprise keeps what it can make again."""

import os
from pathlib import Path


def cache_folder() -> Path:
    """Return this user's folder for that; it may not exist yet."""
    return Path(os.environ.get("XDG_CACHE_HOME") or "~/.cache").expanduser() / "reprise"
