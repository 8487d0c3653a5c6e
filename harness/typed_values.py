"""Convert what a user has written to a type, and explain a value that does not fit.

The explanation is one line with the key, its value and what is allowed. msgspec decides what fits.
"""

import re
from collections.abc import Iterator, Sequence
from types import NoneType, UnionType
from typing import Annotated, Any, Final, Literal, TypeVar, Union, get_args, get_origin

import msgspec

from reprise.harness.errors import UserMistake, allowed_names
from reprise.harness.history.shown import brief

_Value = TypeVar("_Value")

_TYPES: Final = {
    int: "a whole number",
    float: "a number",
    str: "text",
    bool: "true or false",
    list: "a list",
    tuple: "a list",
    NoneType: "no value",
}
_BOUND: Final = re.compile(r"Expected `\w+` (of length )?([<>]=? |)(-?\d[\d.e+-]*?)(?:\.0)?(?:,|$)")
_RELATIONS: Final = {">= ": "from", "> ": "above", "<= ": "up to", "< ": "below", "": "of"}


class WrongValue(UserMistake, ValueError):
    """A value does not fit its type. The text begins with its key."""


def converted(value: object, kind: type[_Value], key: str = "") -> _Value:
    """Return `value`, which was written under `key`, as a `kind`. Raises WrongValue."""
    try:
        return msgspec.convert(value, kind)
    except msgspec.ValidationError as error:
        problem = str(error)
    _check_parts(value, [*_forms(kind)], key)
    start = f"{key}: " if key else ""
    what = "this text" if "matching regex" in problem else brief(value)  # a URL may be a secret
    raise WrongValue(f"{start}{what} {_objection(value, kind, problem)}")


def _forms(kind: Any) -> Iterator[Any]:
    """Yield the alternatives of a type, without their bounds."""
    if get_origin(kind) is Annotated:
        yield from _forms(get_args(kind)[0])
    elif get_origin(kind) in (Union, UnionType):
        for member in get_args(kind):
            yield from _forms(member)
    else:
        yield kind


def _check_parts(value: object, forms: Sequence[Any], key: str) -> None:
    """Raise WrongValue for the first wrong part of a list or a table."""
    structs = [form for form in forms if hasattr(form, "__struct_fields__")]
    if structs and isinstance(value, dict):
        _check_table(value, structs, key)
    for form in forms:
        origin, inner = get_origin(form), get_args(form)
        if origin is dict and isinstance(value, dict):
            for name, part in value.items():
                converted(part, inner[1], _below(key, name))
        elif origin in (list, tuple) and isinstance(value, list | tuple):
            kinds = inner[:1] * len(value) if origin is list or ... in inner else inner
            for number, (part, kind) in enumerate(zip(value, kinds, strict=False)):
                converted(part, kind, f"{key}[{number}]")


def _check_table(table: dict[str, Any], structs: Sequence[Any], key: str) -> None:
    struct = structs[0]
    if tag := struct.__struct_config__.tag_field:
        by_tag = {struct.__struct_config__.tag: struct for struct in structs}
        if tag not in table:
            raise _missing(_below(key, tag), f"one of {', '.join(by_tag)}")
        if str(table[tag]) not in by_tag:
            hint = allowed_names(table[tag], by_tag)
            raise WrongValue(f"{_below(key, tag)}: {brief(table[tag])} is unknown; {hint}")
        struct = by_tag[table[tag]]
    fields = {field.encode_name: field for field in msgspec.structs.fields(struct)}
    for name, value in table.items():
        if name in fields:
            converted(value, fields[name].type, _below(key, name))
        elif name != tag and struct.__struct_config__.forbid_unknown_fields:
            hint = allowed_names(name, [*fields, tag] if tag else fields)
            raise WrongValue(f"{_below(key, name)}: there is no such key; {hint}")
    for name, field in fields.items():
        if field.required and name not in table:
            raise _missing(_below(key, name), _in_words(field.type))


def _missing(key: str, allowed: str) -> WrongValue:
    return WrongValue(f"{key}: this key is missing and needed ({allowed}); add it")


def _below(key: str, name: object) -> str:
    legible = name if isinstance(name, str) and name.isprintable() and name else repr(name)
    return f"{key}.{legible}" if key else legible


def _objection(value: object, kind: Any, problem: str) -> str:
    """Return what is wrong with `value` as a whole; `problem` is msgspec's text for it."""
    if get_origin(kind) is Literal and isinstance(value, str):
        return f"is unknown; {allowed_names(value, map(str, get_args(kind)))}"
    allowed = _in_words(kind)
    if bound := _BOUND.match(problem):
        length = " with a length" if bound[1] else ""
        allowed += f"{length} {_RELATIONS[bound[2]]} {bound[3]}"
    elif not problem.startswith(("Expected", "Invalid")):  # the type has a check of its own
        return f"is not allowed: {problem}"
    return f"is not allowed; allowed: {allowed}"


def _in_words(kind: Any) -> str:
    """Return what a type allows. A pattern needs a `description` in its `msgspec.Meta`."""
    if get_origin(kind) is Annotated and (
        description := getattr(get_args(kind)[1], "description", "")
    ):
        return str(description)
    forms = [form for form in _forms(kind) if form is not NoneType] or [NoneType]
    each = (
        ", ".join(map(str, get_args(form)))
        if get_origin(form) is Literal
        else _TYPES.get(get_origin(form) or form, "a table")
        for form in forms
    )
    return " or ".join(dict.fromkeys(each))
