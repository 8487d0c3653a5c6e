"""Find the line of a TOML file that an error message is about; `tomllib` keeps no positions.

A message about a file begins with its keys, the outermost first, and quotes the wrong value:
``entries[1] 'night': nemesis[0]: 'kil' is unknown; ...``.
"""

import re
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

from reprise.harness.fault_names import shown_step
from reprise.harness.invisible_characters import invisible_in
from reprise.harness.toml_reader import TEXT_OR_COMMENT, NotToml, parse_toml

_Keys = tuple[str, ...]

_TOKEN: Final = re.compile(rf"{TEXT_OR_COMMENT.pattern}|[\w+:-]+|[^ \t]", re.DOTALL)
_KEYS: Final = re.compile(r"(?:option )?([\w.\[\]-]+)(?: '[^']*')?(?:: |(?<=\]) )")
_QUOTED: Final = re.compile(r"""(?<!\w)'[^']*'|"[^"]*"|\{\w+\}""")


class TomlLocation(NamedTuple):
    """A key or an element of a list, with its value if that is `text`."""

    keys: _Keys
    line: int
    text: str = ""


def located(message: str, path: Path | str, text: str) -> str:
    """Return `message` about the file `path`, which holds `text`, with the file and the line."""
    location = location_of(message, text)
    if location is None:
        return f"{path}: {message}"
    if invisible := invisible_in(location.keys[-1] + location.text):
        message += f"; this line has {invisible}"
    return f"{path}: line {location.line}: {message}"


def location_of(message: str, text: str) -> TomlLocation | None:
    """Return the innermost key in `text` that `message` names; for a missing key, its table."""
    try:
        parse_toml(text)
    except NotToml:
        return None
    locations = [*_Scanner(text).locations()]
    found, position = None, 0
    head = message.partition("; ")[0]
    is_missing = "this key is missing" in head
    while named := _KEYS.match(head, position):
        position = named.end()
        keys = re.findall(r"[\w-]+", named[1])
        if is_missing and not _KEYS.match(head, position):
            keys = keys[:-1]
        for key in keys:
            matches = [
                location for location in _inside(found, locations) if location.keys[-1] == key
            ]
            if not matches:
                break
            found = min(matches, key=lambda location: len(location.keys))
    for quoted in _QUOTED.findall(head):
        matches = [location for location in _inside(found, locations) if _has(location, quoted)]
        # The name of an entry only tells which entry is meant.
        if matches and f"] {quoted}: " not in head:
            return matches[0]
    return found


def _inside(outer: TomlLocation | None, locations: list[TomlLocation]) -> list[TomlLocation]:
    keys = outer.keys if outer else ()
    return [
        location for location in locations if location.keys[: len(keys)] == keys != location.keys
    ]


def _has(location: TomlLocation, quoted: str) -> bool:
    if quoted.startswith("{"):  # a placeholder
        return quoted in location.text
    words = (location.keys[-1], location.text, shown_step(location.text))
    return quoted in map(repr, filter(None, words))


class _Scanner:
    """Goes once through a text that is valid TOML."""

    def __init__(self, text: str) -> None:
        tokens = _TOKEN.findall(text.replace("\r\n", "\n"))
        self._tokens: Iterator[str] = (token for token in tokens if not token.startswith("#"))
        self._next = next(self._tokens, "")
        self._line = 1
        self._lengths: Counter[_Keys] = Counter()
        """How many tables each ``[[list]]`` has had so far."""

    def locations(self) -> Iterator[TomlLocation]:
        table: _Keys = ()
        while self._skip("\n"):
            if self._next == "[":
                table = self._header()
                yield from (TomlLocation(table[: end + 1], self._line) for end in range(len(table)))
            else:
                yield from self._pair(table)

    def _take(self) -> str:
        taken, self._next = self._next, next(self._tokens, "")
        self._line += taken.count("\n")
        return taken

    def _skip(self, *tokens: str) -> str:
        """Return the next token that is none of these."""
        while self._next in tokens:
            self._take()
        return self._next

    def _key(self) -> _Keys:
        parts = []
        while self._skip(".") not in ("=", "]", ""):
            token = self._take()
            parts.append(_text_of(token) or token)
        return tuple(parts)

    def _header(self) -> _Keys:
        self._take()
        is_list = self._next == "["
        self._skip("[")
        names = self._key()
        self._skip("]")
        keys: _Keys = ()
        for depth, name in enumerate(names, 1):
            keys += (name,)
            if is_list and depth == len(names):
                self._lengths[keys] += 1
            if length := self._lengths[keys]:
                keys += (str(length - 1),)
        return keys

    def _pair(self, table: _Keys) -> Iterator[TomlLocation]:
        keys = table + self._key()
        yield from (
            TomlLocation(keys[:end], self._line) for end in range(len(table) + 1, len(keys))
        )
        self._take()
        yield from self._value(keys)

    def _value(self, keys: _Keys) -> Iterator[TomlLocation]:
        yield TomlLocation(keys, self._line, _text_of(self._next))
        first = self._take()
        if first not in ("[", "{"):
            while self._next not in (",", "]", "}", "\n", ""):  # the rest of a number or a date
                self._take()
            return
        number = 0
        while self._skip(",", "\n") not in ("]", "}", ""):
            yield from self._value((*keys, str(number))) if first == "[" else self._pair(keys)
            number += 1
        self._take()


def _text_of(token: str) -> str:
    return str(parse_toml(f"text = {token}")["text"]) if token.startswith(("'", '"')) else ""
