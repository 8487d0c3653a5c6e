"""Types of command-line parameters: durations, lists, ``KEY=VALUE``; and the error for an unknown
name.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any, Final

import click

from reprise.cluster.durations import wait_in
from reprise.harness.errors import UserMistake, allowed_names


def unknown_name(kind: str, given: str, allowed: Iterable[str]) -> UserMistake:
    """Return the error for a name that does not exist, with the allowed ones."""
    return UserMistake(f"no {kind} {given!r}; {allowed_names(given, allowed)}")


class _Duration(click.ParamType[float]):
    """Seconds from ``90``, ``500ms``, ``10m`` or ``1h30m``."""

    name = "duration"

    def convert(
        self, value: Any, param: click.Parameter | None, ctx: click.Context | None
    ) -> float:
        if isinstance(value, (int, float)):
            return float(value)
        try:
            return wait_in(str(value))
        except ValueError as error:
            self.fail(str(error), param, ctx)


class _List(click.ParamType[tuple[str, ...]]):
    """Names separated by commas, in the given order and without duplicates."""

    name = "list"

    def __init__(self, *, may_be_empty: bool = False) -> None:
        self._may_be_empty = may_be_empty

    def convert(
        self, value: Any, param: click.Parameter | None, ctx: click.Context | None
    ) -> tuple[str, ...]:
        if isinstance(value, tuple):
            return value
        if self._may_be_empty and not str(value).strip():
            return ()
        names = [name.strip() for name in str(value).split(",")]
        if not all(names):
            self.fail(f"{value!r} contains an empty name", param, ctx)
        return tuple(dict.fromkeys(names))


class _KeyValue(click.ParamType[tuple[str, Any]]):
    """A pair from ``KEY=VALUE``; numbers and true/false are converted."""

    name = "key=value"

    def convert(
        self, value: Any, param: click.Parameter | None, ctx: click.Context | None
    ) -> tuple[str, Any]:
        if isinstance(value, tuple):
            return value
        key, equals, text = str(value).partition("=")
        if not equals or not key.strip():
            self.fail(f"{value!r} is not KEY=VALUE", param, ctx)
        return key.strip(), _typed(text.strip())


def _typed(text: str) -> Any:
    if text in {"true", "false"}:
        return text == "true"
    if re.fullmatch(r"-?\d{1,100}", text):
        return int(text)
    if re.fullmatch(r"-?\d+\.\d+", text):
        return float(text)
    return text


DURATION: Final = _Duration()
LIST: Final = _List()
LIST_OR_NOTHING: Final = _List(may_be_empty=True)
KEY_VALUE: Final = _KeyValue()
