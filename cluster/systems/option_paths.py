"""Resolves the relative paths in the options of a system against the folder of the user's file, and
makes them relative again. The text of an option may be one path, a list, or a command line.
"""

from __future__ import annotations

import os
import re
import shlex
from pathlib import Path

_RELATIVE = r"(?=\.\.?/)"
_IN_LIST = re.compile(rf"(?<![^\s=,]){_RELATIVE}")
_IN_COMMAND = re.compile(rf"""\\.|['"]|(?<![^\s=,'"]){_RELATIVE}""")
_QUOTED_FOLDER = re.compile(r"""('/[^']*'(?:"'"'[^']*')*)(\.\.?/[^\s'"]*)""")
_DETOUR = re.compile(r"/\.(?=/)|/(?!\.\./)[^/]+/\.\.(?=/)")
_PAIRS = re.compile(r"\w[\w.-]*=")


def is_one_path(text: str, folder: Path = Path()) -> bool:
    """Return whether `text` is one path, perhaps with spaces: a file, or a name in a folder."""
    parent, slash, name = text.rpartition("/")
    # Unlike `Path`, `os.path` raises no error for a text that is too long to be a path.
    is_named = bool(slash) and len(name.split()) == 1 and os.path.isdir(folder / parent)  # noqa: PTH112
    return is_named or (bool(slash) and os.path.lexists(folder / text))


def with_folder(text: str, folder: Path) -> str:
    """Return `text` with `folder` before each path that begins with ``./`` or ``../``.

    In a command line the folder is quoted, so that the path stays one word.
    """
    before = f"{folder.absolute()}/"
    if text.startswith(("./", "../")) and is_one_path(text, folder):
        return before + text
    if _PAIRS.match(text) or not re.search(r"""\s|^['"]""", text):
        return _IN_LIST.sub(lambda _: before, text)
    quote, opened_at = "", -1

    def replaced(found: re.Match[str]) -> str:
        nonlocal quote, opened_at
        if found[0] in ("'", '"') and quote in ("", found[0]):
            quote, opened_at = ("", -1) if quote else (found[0], found.end())
        if found[0] or (not quote and text[found.start() - 1 : found.start()] in ("'", '"')):
            return found[0]  # behind a closing quote the word goes on, perhaps after a folder
        # Further inside quotes it is a word of a script, as for ``sh -c``.
        return _inside(quote, before if found.start() == opened_at else shlex.quote(before))

    return _IN_COMMAND.sub(replaced, text)


def without_folder(text: str, folder: str) -> str:
    """Return `text` with ``./`` in place of `folder` in its paths, as `with_folder` takes them."""

    def unquoted(found: re.Match[str]) -> str:
        path = Path(os.path.normpath(shlex.split(found[1])[0] + found[2]))
        is_inside = path.is_relative_to(folder)
        return f"./{shlex.quote(str(path.relative_to(folder)))}" if is_inside else found[0]

    text = plain = _QUOTED_FOLDER.sub(unquoted, text)
    while _DETOUR.search(plain):
        plain = _DETOUR.sub("", plain, count=1)
    spellings = "|".join(re.escape(_inside(quote, folder.rstrip("/"))) for quote in ("", "'", '"'))
    relative = re.sub(rf"(?<![\w./-])(?:{spellings})/", "./", plain)
    return text if relative == plain else relative


def _inside(quote: str, text: str) -> str:
    """Return `text` as it must be written inside these quotes of a shell."""
    if quote == "'":
        return text.replace("'", "'\"'\"'")
    return re.sub(r'([\\"])', r"\\\1", text) if quote else text
