"""The rules of a ``.dockerignore`` file. Pure.

They differ from those of git: a pattern holds from the top of the context, and an exception reaches
into an ignored folder. Docker's library for Python misses the files in a folder below ``**``.
"""

from __future__ import annotations

import posixpath
import re

_PART = re.compile(r"\*\*/?|\[(?:\\.|[^]])+\]|\\?.")
_WILDCARDS = {"**/": "(?:.*/)?", "**": ".*", "*": "[^/]*", "?": "[^/]"}


class DockerIgnore:
    """Paths are relative to the build context."""

    def __init__(self, text: str) -> None:
        """Raises ValueError for a line that is no pattern."""
        self._rules: list[tuple[re.Pattern[str], bool]] = []
        for line in text.removeprefix("\ufeff").splitlines():
            pattern = line.strip().removeprefix("!").strip()
            if pattern and not line.startswith("#"):
                self._rules.append((_compiled(pattern), not line.strip().startswith("!")))

    def ignores(self, path: str) -> bool:
        """Return whether the last rule that matches `path`, or a folder above it, ignores it."""
        matching = (ignores for rule, ignores in reversed(self._rules) if rule.match(path))
        return next(matching, False)


def _compiled(pattern: str) -> re.Pattern[str]:
    parts = _PART.findall(posixpath.normpath(pattern).lstrip("/"))
    try:
        return re.compile("".join(map(_translated, parts)) + r"(?:/|\Z)", re.DOTALL)
    except re.error:
        raise ValueError(f".dockerignore: {pattern} is no pattern; correct it") from None


def _translated(part: str) -> str:
    return _WILDCARDS.get(part) or (part if part.startswith("[") else re.escape(part[-1]))
