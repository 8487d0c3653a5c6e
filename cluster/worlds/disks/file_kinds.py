"""Groups the files of a program into *kinds*, so that a fault can aim at a kind of file in any run.
Pure.

A kind is a shell pattern for names that differ only in what the program generates: ``wal-*.log``
stands for ``wal-0017.log``.
"""

import re
from fnmatch import fnmatchcase
from glob import escape
from typing import Final

from reprise.cluster.ledger import legible

ONLY: Final = "="
"""Before a kind, it means no other files. As a pattern ``*.json`` also matches ``index.json``."""
LETTERS: Final = "?*"
"""Stands for random letters in a kind. One name alone does not show these."""
_UUID: Final = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.IGNORECASE)
_HEXADECIMAL: Final = re.compile(r"(?<![^\W_])(?=[a-f]*\d)[0-9a-f]{6,}(?![^\W_])")


def file_kind(path: str) -> str:
    """Return a pattern for files of the same kind: numbers and other generated names may differ,
    and only the last part of the path that says something counts.
    """
    parts = [
        re.sub(r"\d+", "*", re.sub(r"(?=\w*\d)[A-Za-z0-9]{10,}", "*", escape(part)))
        for part in path.split("/")
    ]
    first = len(parts) - 1
    while first > 0 and not re.search(r"\w", parts[first]):
        first -= 1
    return "/".join([*(["*"] if first else []), *parts[first:]])


def kind_of_path(path: str) -> str:
    """Return `file_kind`, for which a UUID or a long hexadecimal word is one number."""
    return file_kind(_HEXADECIMAL.sub("0", _UUID.sub("0", path)))


def is_of_kind(path: str, wanted: str) -> bool:
    """Return whether `wanted` is `ONLY` and then the kind of `path`."""
    if not wanted.startswith(ONLY):
        return False
    kind, own = wanted.removeprefix(ONLY), kind_of_path(legible(path))
    return fnmatchcase(legible(path), kind) if LETTERS in kind else own == kind
