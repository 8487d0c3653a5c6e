"""Finds the passwords that are written in the user's files and options, and replaces them with a
stand-in in the copies that a run stores. Pure.

Stars would not do: a masked copy must still be valid YAML or source code. If the server and its
client both get the stand-in, the copy of a program also still runs.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from pathlib import PurePath
from typing import Any, Final, NamedTuple
from urllib.parse import unquote

from reprise.cluster.masking.mask import Mask, is_ordinary
from reprise.cluster.masking.recognition import is_generated, names_a_password, passwords_of

STAND_IN: Final = "masked-by-reprise"

CONFIGURATIONS: Final = (
    *(".cfg", ".cnf", ".conf", ".config", ".ini", ".json", ".properties", ".toml", ".xml"),
    *(".yaml", ".yml"),
)
"""In these files a blank may stand between a name and its value."""
_SOURCES: Final = (
    *(".c", ".cc", ".clj", ".cpp", ".cs", ".erl", ".ex", ".exs", ".go", ".h", ".hpp", ".java"),
    *(".js", ".kt", ".lua", ".mjs", ".php", ".py", ".rb", ".rs", ".scala", ".swift", ".ts", ".zig"),
)
"""In these files a word without quotes is the name of a variable."""

_HINT: Final = "pass|pw|secret|token|key|auth|licen[sc]e"
_HINTS: Final = re.compile(_HINT.encode())
_NAME_START_MAX: Final = 60
_NAME_PART: Final = re.compile(r"^[\w.-]*")
_NAME: Final = rf"(?<![\w.-])(?P<name>[\w.-]{{0,{_NAME_START_MAX}}}?(?:{_HINT})\w{{0,6}})"
_VALUE: Final = r"""(?:"(?P<double>[^"\n]+)"|'(?P<single>[^'\n]+)'|(?P<bare>[^\s"'<;,&`\\]+))"""
_BETWEEN: Final = r"""["']?\]?(?:: ?&?\w+)?[ \t]*(?::?=>?|:)[ \t]*|>|["'], *(?=["'])|[ \t]+"""
"""An assignment, perhaps with a type; the end of a tag; a comma in a command; a blank."""
_ASSIGNMENT: Final = re.compile(f"{_NAME}(?:{_BETWEEN}){_VALUE}", re.IGNORECASE)
_IN_A_COMMAND: Final = re.compile("@| -[ap]")
_REACH: Final = 1000
"""So many characters before and after a password count as its line."""
_SURELY_A_PASSWORD: Final = re.compile(
    r"(?:pass(?:word|wd|phrase)|requirepass|masterauth|secret)\d*$", re.IGNORECASE
)
"""A ``token``, a ``key`` or a ``pass`` may also be a setting."""
_PLAIN: Final = re.compile(r"[A-Za-z_.-]+|[\d.]+")
_NO_LITERAL: Final = re.compile(r"\s|[{}]|^[$%<(\[/~=!|\\-]|^\.+/|^\*+$|^[\w.]+[(\[]|\.[a-z]{2,4}$")
"""Prose, a template, an option, a path, a call, or what is masked already."""
_LONG_WORD: Final = re.compile(r"[A-Za-z0-9+/_-]{12,}=*")


class _Occurrence(NamedTuple):
    start: int
    password: str


def passwords_written_in(texts: Mapping[str, str]) -> list[str]:
    """Return the passwords in `texts`, which are by the names of their files.

    A plain word that they also have as something else, such as a module, is left out: to replace
    it would hide nothing, and would break the program.
    """
    occurrences = {file: _occurrences(text, file) for file, text in texts.items()}
    starts = {file: {occurrence.start for occurrence in occurrences[file]} for file in texts}

    def is_only_a_password(word: str) -> bool:
        other_use = re.compile(rf"""(?<!["':]){re.escape(word)}|{re.escape(word)}(?!["'@])""")
        return not any(word in file for file in texts) and all(
            use.start() in starts[file]
            for file in texts
            if word in texts[file]
            for use in other_use.finditer(texts[file])
        )

    words = sorted({occurrence.password for found in occurrences.values() for occurrence in found})
    words = [word for word in words if not _is_plain(word) or is_only_a_password(word)]
    return sorted({*words, *map(unquote, words)})


def count_passwords(text: str, file: str) -> int:
    """Return how many possible passwords the `text` of a `file` has."""
    return len(_occurrences(text, file))


def with_stand_ins(text: str, file: str, known: Iterable[str] | None = None) -> str:
    """Return the `text` of a `file` without the passwords that are `known`, or else its own."""
    passwords = passwords_written_in({file: text}) if known is None else known
    data = bytearray(text.encode(errors="surrogateescape"))
    for start, end in reversed(Mask(passwords).spans(bytes(data))):
        data[start:end] = STAND_IN.encode()
    return data.decode(errors="surrogateescape")


def keys_among(text: str) -> list[str]:
    """Return the words of `text` that look generated, whatever stands before them."""
    return [word for word in _LONG_WORD.findall(text) if _is_key(word)]


def _is_key(word: str) -> bool:
    """A name in source code may be long and mixed too, but it has few digits, or underscores."""
    digits = len(re.findall(r"\d+", word))
    return is_generated(word) and digits >= (3 if re.search(r"[_./-]", word) else 2)


def _is_plain(word: str) -> bool:
    return bool(_PLAIN.fullmatch(word)) and not is_generated(word)


@lru_cache(maxsize=256)
def _occurrences(text: str, file: str) -> list[_Occurrence]:
    """Return the passwords of `text`. Each run of a search asks about the same files."""
    found = [*_assigned(text, PurePath(file).suffix), *_in_commands(text)]
    return [occurrence for occurrence in found if _is_literal(occurrence.password)]


def _assignments(text: str) -> Iterator[re.Match[str]]:
    """Try the pattern only at names with a hint, since it is too slow for all of a long text."""
    lower = text.encode("ascii", errors="replace").lower()  # one byte for each character
    position = 0
    while hint := _HINTS.search(lower, position):
        before = text[max(0, hint.start() - _NAME_START_MAX) : hint.start()]
        start = hint.start() - len(_NAME_PART.findall(before[::-1])[0])
        position = hint.start() + 1
        if match := _ASSIGNMENT.match(text, start):
            # The value may be the next name, as in `password: secret = x`.
            position = max(position, match.end("name"))
            yield match


def _line_start(text: str, offset: int) -> int:
    earliest = max(0, offset - _REACH)
    return max(earliest, text.rfind("\n", earliest, offset) + 1)


def _assigned(text: str, suffix: str) -> Iterator[_Occurrence]:
    for match in _assignments(text):
        group = next(name for name in ("double", "single", "bare") if match[name])
        name, value = match["name"], match[group]
        if text[match.end("name") : match.start(group)].strip("\"' \t,"):
            is_number = value.isdigit() and suffix in (".json", ".toml")
            is_assigned = group != "bare" or not (suffix in _SOURCES or is_number)
        else:
            before = text[_line_start(text, match.start()) : match.start()]
            is_assigned = suffix in CONFIGURATIONS and not before.strip()
        if _is_key(value) or ((is_assigned or name.startswith("--")) and _is_password(name, value)):
            yield _Occurrence(match.start(group), value)


def _in_commands(text: str) -> Iterator[_Occurrence]:
    """Yield the passwords in URLs, and after the options of client programs."""
    position = 0
    while sign := _IN_A_COMMAND.search(text, position):
        start = _line_start(text, sign.start())
        rest, line_end, _ = text[sign.start() : sign.start() + 2 * _REACH].partition("\n")
        line = text[start : sign.start()] + rest
        # The pieces of a long line overlap, so that one of them has all of a password.
        position = sign.start() + (len(rest) if line_end else _REACH)
        for password in passwords_of({}, [line]):
            for occurrence in re.finditer(rf"(?::(?={re.escape(password)}@)| -p| -a )['\"]?", line):
                if line.startswith(password, occurrence.end()):
                    yield _Occurrence(start + occurrence.end(), password)


def _is_password(name: str, value: str) -> bool:
    return bool(
        _SURELY_A_PASSWORD.search(name) or (names_a_password(name) and not _is_plain(value))
    )


def _is_literal(value: str) -> bool:
    return not (is_ordinary(value) or value == STAND_IN or _NO_LITERAL.search(value))


# -- options ---------------------------------------------------------------------------------------


def passwords_in_option(name: str, value: Any) -> list[str]:
    """Return the passwords in the option `name`, whose `value` may be a list or a table."""
    if isinstance(value, Mapping):
        return [found for key in value for found in passwords_in_option(str(key), value[key])]
    if isinstance(value, list):
        words = " ".join(item for item in value if isinstance(item, str))
        return [found for item in (*value, words) for found in passwords_in_option("", item)]
    if not isinstance(value, str):
        return []
    if _is_password(name, value) and not is_ordinary(value) and value != STAND_IN:
        return [value]
    return [occurrence.password for occurrence in _occurrences(f"{name} = {value}", "options.conf")]


def without_passwords(options: Mapping[str, Any]) -> dict[str, Any]:
    """Return `options` as a run stores them."""
    return {
        name: _replaced(value, passwords_in_option(name, value), STAND_IN)
        for name, value in options.items()
    }


def with_passwords(options: Mapping[str, Any], variables: Mapping[str, str]) -> dict[str, Any]:
    """Return stored `options` with those of their passwords that `variables` have."""
    return {
        name: _replaced(value, [STAND_IN], variables.get(variable_of(name), STAND_IN))
        for name, value in options.items()
    }


def variables_for(options: Mapping[str, Any]) -> dict[str, str]:
    """Return the variables with which `with_passwords` gives back the passwords of `options`."""
    passwords = {name: passwords_in_option(name, value) for name, value in options.items()}
    return {variable_of(name): found[0] for name, found in passwords.items() if found}


def variable_of(option: str) -> str:
    """Return the environment variable that has the password of a stored option."""
    return "REPRISE_SECRET_" + re.sub(r"\W", "_", option).upper()


def _replaced(value: Any, old: Iterable[str], new: str) -> Any:
    if isinstance(value, Mapping):
        return {key: _replaced(item, old, new) for key, item in value.items()}
    if isinstance(value, list):
        return [_replaced(item, old, new) for item in value]
    for word in old if isinstance(value, str) else ():
        value = value.replace(word, new)
    return value
