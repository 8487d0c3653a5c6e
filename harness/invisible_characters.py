"""Name the characters of a text that an editor does not show."""

import unicodedata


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
