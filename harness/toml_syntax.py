"""Explain a text that is not TOML, and name the characters that an editor does not show."""

import re
import unicodedata
from typing import Final

_PLACE: Final = re.compile(r"(.*) \(at (?:line (\d+), column (\d+)|end of document)\)", re.DOTALL)
_OPEN_TEXT: Final = "a text is not closed; add its closing quote"
_TWICE: Final = "this key or table is given twice; remove one, or write [[name]] for a list"
_BACKSLASH: Final = "a backslash begins an escape; double it, or put the text in single quotes"
_EXPLANATIONS: Final = {
    "Invalid value": "this is no value; write text in quotes, a number, true, false or a [list]",
    "Expected '='": "a key has no equals sign; write key = value",
    "Invalid statement": "this is no key; write key = value, a [table] or a # comment",
    "Invalid initial": "a key is missing; write { key = value } on one line, with no last comma",
    "Expected newline": "something follows the value; put text in quotes, and a comment after #",
    "Expected ']": "the name of a table is not closed; write [name] or [[name]]",
    "Unclosed array": "a list does not go on; add a comma or its closing ]",
    "Unclosed inline": "a table does not go on; add a comma or its closing } on this line",
    "Unterminated": _OPEN_TEXT,
    "Illegal character": _OPEN_TEXT,
    "Found invalid character": _OPEN_TEXT,
    "Expected \"'": _OPEN_TEXT,
    "Cannot ": _TWICE,
    "Duplicate ": _TWICE,
    "Unescaped ": _BACKSLASH,
    "Invalid hex": _BACKSLASH,
    "Escaped character": _BACKSLASH,
    "Invalid date": "this is no date; put it in quotes",
}
"""By how the message of `tomllib` begins."""


def explain_syntax(message: str, text: str) -> str:
    """Return place, mistake and remedy for the `message` with which `tomllib` refused `text`."""
    found = _PLACE.fullmatch(message)
    if found is None:
        return message
    problem = found[1]
    words = next((ours for one, ours in _EXPLANATIONS.items() if problem.startswith(one)), problem)
    if found[2] is None:
        last = 1 + text.rstrip().count("\n")
        return f"line {last}, at the end of the file: {words}"
    line, column = int(found[2]), int(found[3])
    character = text.split("\n")[line - 1][column - 1 : column]
    if invisible := invisible_in(character):
        words = f"here is {invisible}"
    elif not character.isascii():
        words = f'here is {_named(character)}; outside of quotes, type only ASCII such as " and -'
    return f"line {line}, column {column}: {words}"


def invisible_in(text: str) -> str:
    """Return the name of the first invisible character of `text` with a remedy, or ``""``."""
    for character in text:
        if not character.isprintable() and character not in "\t\r\n":
            remedy = "delete it, or type a plain space" if character.isspace() else "delete it"
            return f"the invisible character {_named(character)}; {remedy}"
    return ""


def _named(character: str) -> str:
    name = unicodedata.name(character, "control character").lower()
    return f"U+{ord(character):04X} ({name})"
