"""Refuses a compose file whose YAML is too large or too deeply nested, before anything expands its
anchors. Pure.
"""

from __future__ import annotations

from typing import Final

BYTES_MAX: Final = 1 << 20
DEPTH_MAX: Final = 64
"""Lists and tables around a value, also through aliases."""
VALUES_MAX: Final = 100_000
"""With each alias written out. Compose 1 needs seconds for so many."""


def check_bounds(text: str) -> None:
    """Raise ValueError if the YAML `text` exceeds a bound. Compose reports any other mistake."""
    import yaml  # noqa: PLC0415 - other systems start faster without it

    if len(text) > BYTES_MAX:
        raise ValueError(f"it is larger than {BYTES_MAX:,} bytes; leave out what is not tested")
    sizes = _Sizes()
    try:
        for event in yaml.parse(text, yaml.BaseLoader):  # unlike `load`, this does not recurse
            if isinstance(event, yaml.CollectionStartEvent):
                sizes.begin(event.anchor)
            elif isinstance(event, yaml.CollectionEndEvent):
                sizes.end()
            elif isinstance(event, yaml.AliasEvent):
                sizes.repeat(event.anchor)
            elif isinstance(event, yaml.ScalarEvent):
                sizes.add(values=1, height=0)
    except yaml.YAMLError:
        return


class _Sizes:
    """Counts the values of a document, and how deep they are nested."""

    def __init__(self) -> None:
        self._values = 0
        self._open: list[tuple[str | None, int]] = []
        """The anchor of each list or table that has not ended, and the values before it."""
        self._heights: list[int] = [0]
        self._anchors: dict[str | None, tuple[int, int]] = {}

    def begin(self, anchor: str | None) -> None:
        self._open.append((anchor, self._values))
        self._heights.append(0)
        self.add(values=1, height=0)

    def end(self) -> None:
        (anchor, before), height = self._open.pop(), self._heights.pop() + 1
        self._anchors[anchor] = (self._values - before, height)
        self.add(values=0, height=height)

    def repeat(self, anchor: str | None) -> None:
        if any(anchor == outer for outer, _ in self._open):
            raise ValueError(f"the alias *{anchor} stands inside its own anchor; remove it")
        values, height = self._anchors.get(anchor, (1, 0))
        self.add(values=values, height=height)

    def add(self, *, values: int, height: int) -> None:
        self._values += values
        self._heights[-1] = max(self._heights[-1], height)
        if len(self._open) + height > DEPTH_MAX:
            raise ValueError(
                f"lists and tables are nested more than {DEPTH_MAX} deep; flatten them"
            )
        if self._values > VALUES_MAX:
            raise ValueError(
                f"with its aliases written out it has more than {VALUES_MAX:,} values; "
                "leave out what is not tested"
            )
