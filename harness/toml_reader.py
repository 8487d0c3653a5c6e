"""Read the TOML files of users (scenarios, plans, systems) however they were saved, within bounds.

Every mistake is one line that names the file.
"""

from __future__ import annotations

import re
import tomllib
from pathlib import Path
from typing import Any, Final

from reprise.harness.errors import UserMistake
from reprise.harness.invisible_characters import invisible_in
from reprise.harness.text_files import read_bytes

BYTES_MAX: Final = 4 << 20
"""Maximum size of a file."""

DEPTH_MAX: Final = 64
"""Maximum number of lists and tables around a value."""

_DIGITS_MAX: Final = 100
_TOO_DEEP: Final = f"lists and tables are nested more than {DEPTH_MAX} deep"
_TOO_LONG: Final = f"a number has more than {_DIGITS_MAX} digits"

# Before Python 3.11.5, a possessive group without `|(?!)` keeps what its failed round has read.
TEXT_OR_COMMENT: Final = re.compile(
    r'"""(?:[^"\\]++|\\.|"(?!"")|(?!))*+"{0,5}'
    r"|'''(?:[^']++|'(?!'')|(?!))*+'{0,5}"
    r'|"(?:[^"\\\n]++|\\.|(?!))*+"?'
    r"|'[^'\n]*+'?"
    r"|#[^\n]*+",
    re.DOTALL,
)
_LONG_KEY: Final = re.compile(rf"(?:\.[\w \t-]*+){{{DEPTH_MAX + 1}}}")
"""A key such as ``a.b.c`` with too many parts, for which `tomllib` takes quadratic time."""

_NO_UTF8: Final = re.compile("[\udc80-\udcff]")


class NotToml(UserMistake):
    """A text is not TOML, or exceeds a bound. The message is the reason alone."""


def read_toml(path: Path) -> dict[str, Any]:
    """Return the tables of the file `path`. Raise UserMistake."""
    try:
        return parse_toml(read_toml_text(path))
    except NotToml as error:
        raise UserMistake(f"{path} is not TOML: {error}") from None


def read_toml_text(path: Path) -> str:
    """Return the text of the file `path`, with newlines and no byte order mark. Raise UserMistake.

    Comments may be in any encoding. In a value, bytes that are not Unicode have no sure meaning.
    """
    try:
        content = read_bytes(path, BYTES_MAX)
    except OSError as error:
        raise UserMistake(f"cannot read {path}: {error.strerror or error}") from None
    text = content.decode("utf-8-sig", "surrogateescape")
    text = text.replace("\r\n", "\n").replace("\r", "\n")

    def readable(part: re.Match[str]) -> str:
        return _NO_UTF8.sub("\ufffd", part[0]) if part[0].startswith("#") else part[0]

    text = TEXT_OR_COMMENT.sub(readable, text)
    if wrong := _NO_UTF8.search(text):
        line = 1 + text.count("\n", 0, wrong.start())
        raise UserMistake(f"{path}: line {line} is not valid UTF-8; save the file as UTF-8")
    return text


def parse_toml(text: str) -> dict[str, Any]:
    """Return the tables in `text`. Raise NotToml."""
    syntax = TEXT_OR_COMMENT.sub("_", text)
    if _LONG_KEY.search(syntax):
        raise NotToml(_TOO_DEEP)
    try:
        tables = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        invisible = invisible_in(syntax)
        raise NotToml(f"{error}; it has {invisible}" if invisible else str(error)) from None
    except RecursionError:
        raise NotToml(_TOO_DEEP) from None
    except ValueError:  # Python's own bound on the digits of an integer
        raise NotToml(_TOO_LONG) from None
    _check_bounds(tables, 0)
    return tables


def _check_bounds(value: object, depth: int) -> None:
    if depth > DEPTH_MAX:
        raise NotToml(_TOO_DEEP)
    if isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            _check_bounds(item, depth + 1)
    elif isinstance(value, int) and abs(value) >= 10**_DIGITS_MAX:
        raise NotToml(_TOO_LONG)
