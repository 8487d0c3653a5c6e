"""Locates the user's cache folder, in which Reprise keeps what it can download or build again."""

import os
from pathlib import Path


def cache_folder() -> Path:
    """Return Reprise's folder in this user's cache; it may not exist yet."""
    return Path(os.environ.get("XDG_CACHE_HOME") or "~/.cache").expanduser() / "reprise"
