"""Read and write EDN, Clojure's data notation.

The reader finds the next token with one regular expression, which also skips white space, commas
and comments, and keeps a stack of open collections. Numbers, keywords and symbols are cached. Types
that JSON lacks are classes of `harness.history.values`.

Grammar: https://github.com/edn-format/edn, and what else Clojure prints
(https://clojure.org/reference/reader): ratios, ``##Inf``, character names, integers to other bases
(``0xff``, ``017``, ``2r101``), maps with a namespace, regular expressions, vars, quoted forms, and
objects as ``#<...>``. Unknown tags are kept, which covers records, ``#object`` and ``#error``.
Metadata is dropped. Decimals such as ``1.5M`` become floats, big integers become int.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from contextlib import suppress
from fractions import Fraction
from typing import Any, Final

from reprise.harness.errors import UserMistake
from reprise.harness.history.shown import brief, printable
from reprise.harness.history.values import (
    Character,
    Keyword,
    Parenthesised,
    Symbol,
    Tagged,
    Unordered,
    frozen,
    frozen_all,
    thawed,
)

DEPTH_MAX: Final = 1_000
"""Maximum nesting of collections."""

DIGITS_MAX: Final = 4_000
"""Maximum digits of a number; Python's own limit is slightly higher."""

_NUMBER_MAX: Final = 10**DIGITS_MAX

TOKENS_MAX: Final = 2_000_000
"""Maximum number of values and brackets in one form; five integers of a long row count as one."""

_INTEGERS_PER_TOKEN: Final = 5

ATOMS_KEPT_MAX: Final = 1 << 17
"""Maximum number of cached tokens; then the cache is emptied."""

# Before Python 3.11.5, a possessive group without `|(?!)` keeps what its failed round has read.
_BLANK: Final = re.compile(r"(?:[\s,]++|;[^\n]*+|(?!))*+")

_TOKEN: Final = re.compile(
    r"""(?:[\s,]++|;[^\n]*+|(?!))*+
    (?: (?P<open>\#?[{(]|\[|<-\()
      | (?P<tag>\#(?:[^\W\d_]|:)[^\s,;"\\()\[\]{}]*+ | \#['=] | \#\?@? | ['`~@]++(?=[(\[{"\#]))
      | (?P<atom>[^\s,;"\\()\[\]{}#^][^\s,;"\\()\[\]{}]*+ | \#\#-?[A-Za-z]++ | \#(?=[\s,)\]}]))
      | (?P<close>[\]}]|\)(?:-<)?)
      | (?P<string>\#?"(?:[^"\\]++|\\.|(?!))*+")
      | (?P<discard>\#_|\#?\^)
      | (?P<character>\\(?:u[0-9a-fA-F]{4}|o[0-7]{1,3}|[A-Za-z]++|.))
      | (?P<object>\#<(?:\#<[^<>]*+>|[^>]|>(?![\s,)\]}]|\Z)|(?<=[-=\ ])>(?=\ )|(?!))*+>)
    )""",
    re.VERBOSE | re.DOTALL,
)
"""Metadata, ``^``, is one form before the value, and so is dropped like a discarded one.
``<-(1)-<`` is a queue, and ``#`` alone stands for what was too deep to print.
"""

_INTEGERS: Final = re.compile(r"(?:(?:-?[1-9][0-9]{0,17}|0)[ \n]++|(?!)){8,100000}+")
"""Many integers in a row, as in the read of a set; they are read at once."""

_WORD: Final = re.compile(r'[^\s,;"\\()\[\]{}#^][^\s,;"\\()\[\]{}]*+')

_INTEGER: Final = re.compile(
    r"([+-]?)(?:0[xX]([0-9a-fA-F]+)|0([0-7]+)|([1-9][0-9]?)[rR]([0-9A-Za-z]+)|(0|[1-9][0-9]*))N?\Z"
)
_RATIO: Final = re.compile(r"([+-]?[0-9]+)/([0-9]+)\Z")
_DECIMAL: Final = re.compile(r"[+-]?[0-9]+(?:\.[0-9]*(?:[eE][+-]?[0-9]+)?M?|[eE][+-]?[0-9]+M?|M)\Z")

_WORDS: Final[dict[str, Any]] = {
    "nil": None,
    "true": True,
    "false": False,
    "##Inf": float("inf"),
    "##-Inf": float("-inf"),
    "##NaN": float("nan"),
    "#": Symbol("#"),
}

_CHARACTERS: Final = {
    "newline": "\n",
    "return": "\r",
    "space": " ",
    "tab": "\t",
    "backspace": "\b",
    "formfeed": "\f",
}
_CHARACTER_NAMES: Final = {character: name for name, character in _CHARACTERS.items()}

_ESCAPE: Final = re.compile(r"\\(u[0-9a-fA-F]{4}|[0-7]{1,3}|.)", re.DOTALL)
_ESCAPES: Final = {"n": "\n", "r": "\r", "t": "\t", "b": "\b", "f": "\f", '"': '"', "\\": "\\"}
_ESCAPED: Final = str.maketrans(
    {character: f"\\{letter}" for letter, character in _ESCAPES.items()}
)

_CLOSERS: Final = {"[": "]", "(": ")", "{": "}", "#{": "}", "#(": ")", "<-(": ")-<"}
_DISCARDS: Final = ("#_", "^", "#^")

_Stack = list[tuple[str, list[Any]]]
"""The open collections with their items, and the tags that wait for their values."""


class EdnDamaged(UserMistake):
    """Text that is not EDN. `position` is where in the text."""

    def __init__(self, what: str, position: int) -> None:
        super().__init__(what)
        self.position = position


class EdnUnfinished(EdnDamaged):
    """The text ends inside a form; more text may complete it."""


def skip_blank(text: str, position: int) -> int:
    """Return the position after white space, commas and comments."""
    found = _BLANK.match(text, position)
    assert found is not None
    return found.end()


class _Atoms(dict[str, Any]):
    """Token -> value of numbers, keywords and symbols. Raises EdnDamaged with position 0."""

    def __missing__(self, token: str) -> Any:
        value = _parse_atom(token)
        if len(self) > ATOMS_KEPT_MAX:
            self.clear()
            self.update(_WORDS)
        self[token] = value
        return value


atoms: Final = _Atoms(_WORDS)
"""The cached value of every number, keyword and symbol."""


def _parse_atom(token: str) -> Any:
    if token[0] == ":":
        if len(token) == 1 or token[1] == ":":
            raise EdnDamaged(f"{brief(token)} is not a keyword", 0)
        return Keyword(token[1:])
    if token[0] == "#":
        raise EdnDamaged(f"{brief(token)} is not a number", 0)
    if token[0].isdigit() or (token[0] in "+-" and token[1:2].isdigit()):
        number = _parse_number(token) if len(token) <= DIGITS_MAX else _NUMBER_MAX
        if type(number) is int and abs(number) >= _NUMBER_MAX:
            raise EdnDamaged(f"a number has more than {DIGITS_MAX:,} digits", 0)
        return number
    return Symbol(token)


def _parse_number(token: str) -> int | float | Fraction:
    """Return the number that `token` is in Clojure. Raise EdnDamaged with position 0."""
    if found := _INTEGER.match(token):
        sign, hexadecimal, octal, base, digits, decimal = found.groups()
        try:
            if base is not None:
                return int(sign + digits, int(base))
            return int(
                sign + (hexadecimal or octal or decimal), 16 if hexadecimal else 8 if octal else 10
            )
        except ValueError:  # a digit or base that does not exist
            raise EdnDamaged(f"{brief(token)} is not a number", 0) from None
    if found := _RATIO.match(token):
        above, below = map(int, found.groups())
        if not below:
            raise EdnDamaged(f"{brief(token)} divides by zero", 0)
        return Fraction(above, below)
    if _DECIMAL.match(token):
        return float(token.rstrip("M"))
    raise EdnDamaged(f"{brief(token)} is not a number", 0)


def read_form(
    text: str, position: int = 0, flaws: dict[Any, EdnDamaged] | None = None
) -> tuple[Any, int]:
    """Return the form that begins at `position`, and the position after it. Raise EdnUnfinished or
    EdnDamaged.

    Clojure prints more than it reads, such as ``:`` or a map with two equal keys. With `flaws`,
    such a part of a field stays text, and `flaws` gets the error by the field's key or position.
    """
    stack: _Stack = []
    items: list[Any] = []
    """Items of the innermost open collection."""
    count = 0
    while (count := count + 1) <= TOKENS_MAX:
        token = _TOKEN.match(text, position)
        if token is None:
            raise _token_error(text, position)
        kind = token.lastgroup
        assert kind is not None
        word, start, position = token[kind], token.start(kind), token.end()
        if kind in ("open", "discard", "tag"):
            items = []
            stack.append((word, items))
            if len(stack) > DEPTH_MAX:
                raise EdnDamaged(f"nests more than {DEPTH_MAX:,} collections", start)
            while kind == "open" and len(items) < _INTEGERS_PER_TOKEN * TOKENS_MAX:
                if not (run := _INTEGERS.match(text, position)):
                    break
                items += map(int, run[0].split())
                position = run.end()
            count += len(items) // _INTEGERS_PER_TOKEN
            continue
        if kind == "close" and word != _CLOSERS.get(stack[-1][0] if stack else ""):
            raise EdnDamaged(f"has an unexpected {word!r}", start)
        try:
            value = _collection(*stack.pop()) if kind == "close" else _SCALARS[kind](word)
        except EdnDamaged as error:
            error.position = start
            if flaws is None or (field := _open_field(stack)) is None:
                raise
            flaws.setdefault(field, error)
            value = items if kind == "close" else word
        form, items = _add(stack, stack[-1][1] if stack else [], value)
        if form is not _INCOMPLETE:
            return form, position
    raise EdnDamaged(f"has more than {TOKENS_MAX:,} values and brackets in one form", position)


def _open_field(stack: _Stack) -> Any:
    """Return the key or position that is being read in the outermost collection, if any."""
    opener, items = next((level for level in stack if level[0] in _CLOSERS), ("{", []))
    if opener != "{":
        return len(items)
    return frozen(items[-1]) if len(items) % 2 else None


_INCOMPLETE: Final = object()
"""No form is complete yet."""


def _add(stack: _Stack, items: list[Any], value: Any) -> tuple[Any, list[Any]]:
    """Apply the tags and discards before `value`, and add the result to the open collection.

    Return the value if no collection is open, else `_INCOMPLETE`; and the items of the open
    collection.
    """
    while stack and stack[-1][0] not in _CLOSERS:
        prefix = stack.pop()[0]
        items = stack[-1][1] if stack else []
        if prefix in _DISCARDS:
            return _INCOMPLETE, items
        value = _tagged(prefix, value)
    if not stack:
        return value, items
    items.append(value)
    return _INCOMPLETE, items


def _tagged(prefix: str, value: Any) -> Any:
    if not prefix.startswith("#:") or not isinstance(value, dict):
        return Tagged(prefix[1:] if prefix[0] == "#" else "quote", value)
    space = prefix.lstrip("#:")

    def qualified(key: Any) -> Any:
        if type(key) not in (Keyword, Symbol):
            return key
        return type(key)(key.removeprefix("_/") if "/" in key else f"{space}/{key}")

    return {qualified(key): item for key, item in value.items()}


def _token_error(text: str, position: int) -> EdnDamaged:
    start = skip_blank(text, position)
    if text[start : start + 2] in ("", "#", "\\", '#"', "#<") or text[start] == '"':
        return EdnUnfinished("ends in the middle of a form", start)
    return EdnDamaged(f"cannot be read from {text[start : start + 20]!r} on", start)


def _collection(opener: str, items: list[Any]) -> Any:
    if opener == "[":
        return items
    if opener == "#{":
        return Unordered(items)
    if opener != "{":
        return Parenthesised(items)
    if len(items) % 2:
        raise EdnDamaged("has a map with a key that has no value", 0)
    keys = frozen_all(items[::2])
    result = dict(zip(keys, items[1::2], strict=True))
    if len(result) < len(keys):
        raise EdnDamaged("has a map with the same key twice", 0)
    return result


def _string(token: str) -> str | Tagged:
    if token[0] == "#":
        return Tagged("regex", token[2:-1])
    if "\\" not in token:
        return token[1:-1]
    with suppress(ValueError):  # JSON has the same escapes, but no octal ones
        return _whole_characters(json.loads(token, strict=False))

    def unescaped(found: re.Match[str]) -> str:
        letter = found[1]
        if len(letter) == 5:
            return chr(int(letter[1:], 16))
        if letter[0] in "01234567":
            return chr(int(letter, 8))
        if letter not in _ESCAPES:
            raise EdnDamaged(f"has a string with the unknown escape '\\{letter}'", 0)
        return _ESCAPES[letter]

    return _whole_characters(_ESCAPE.sub(unescaped, token[1:-1]))


def _whole_characters(text: str) -> str:
    """Return `text` with halves of UTF-16 pairs, which Java's strings may hold, as
    their escapes.
    """
    return text.encode(errors="backslashreplace").decode()


def _character(token: str) -> Character:
    name = token[1:]
    if len(name) == 1:
        return Character(name)
    if re.fullmatch("u[0-9a-fA-F]{4}|o[0-7]+", name):
        return Character(_whole_characters(chr(int(name[1:], 16 if name[0] == "u" else 8))))
    if name not in _CHARACTERS:
        raise EdnDamaged(f"{brief(token)} is not a character", 0)
    return Character(_CHARACTERS[name])


_SCALARS: Final[dict[str, Callable[[str], Any]]] = {
    "atom": atoms.__getitem__,
    "string": _string,
    "character": _character,
    "object": str,
}


def _write_string(value: str) -> str:
    return f'"{printable(value.translate(_ESCAPED))}"'


def _write_word(mark: str) -> Callable[[str], str]:
    """Return the writer of keywords or symbols; what cannot be one becomes a string."""
    return lambda word: (
        mark + word if word.isprintable() and _WORD.fullmatch(mark + word) else _write_string(word)
    )


def _write_character(value: str) -> str:
    name = printable(_CHARACTER_NAMES.get(value, value))
    return name if name.startswith("\\u") else f"\\{name}"


def _write_float(value: float) -> str:
    if value != value:  # noqa: PLR0124 - true for NaN only
        return "##NaN"
    if value in (float("inf"), float("-inf")):
        return "##Inf" if value > 0 else "##-Inf"
    return repr(value)


def _write_items(opener: str) -> Callable[[Any], str]:
    closer = _CLOSERS[opener]
    return lambda items: f"{opener}{' '.join([write_form(item) for item in items])}{closer}"


def _write_map(items: dict[Any, Any]) -> str:
    pairs = [f"{write_form(thawed(key))} {write_form(item)}" for key, item in items.items()]
    return f"{{{', '.join(pairs)}}}"


_WRITERS: Final[dict[type, Callable[[Any], str]]] = {
    type(None): lambda _: "nil",
    bool: lambda value: "true" if value else "false",
    int: str,
    float: _write_float,
    Fraction: lambda value: f"{value.numerator}/{value.denominator}",
    str: _write_string,
    Keyword: _write_word(":"),
    Symbol: _write_word(""),
    Character: _write_character,
    list: _write_items("["),
    tuple: _write_items("["),
    Parenthesised: _write_items("("),
    Unordered: _write_items("#{"),
    dict: _write_map,
    Tagged: lambda value: f"#{value.tag} {write_form(value.value)}",
}


def write_form(value: Any) -> str:
    """Return `value` as EDN on one line. Raise TypeError for a type that EDN cannot represent."""
    writer = _WRITERS.get(type(value))
    if writer is None:
        raise TypeError(f"a value of type {type(value).__name__} cannot be written as EDN")
    return writer(value)
