"""Break the text behind a label into lines."""

import textwrap
from typing import Final

WIDTH: Final = 100


def wrapped(label: str, text: str, most: int | None = None) -> list[str]:
    """Return `text` behind `label`, in at `most` so many lines; nothing for an empty text."""
    lines = textwrap.wrap(
        text,
        WIDTH - len(label),
        break_long_words=any(len(word) > WIDTH and "/" not in word for word in text.split()),
        break_on_hyphens=False,
        max_lines=most,
        placeholder=" ...",
    )
    return [(" " * len(label) if number else label) + line for number, line in enumerate(lines)]
