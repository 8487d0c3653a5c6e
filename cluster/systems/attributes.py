"""Validates the user's description of a system under test: the values that its attributes may have,
in Python and in TOML.
"""

from __future__ import annotations

import inspect
import os
import re
import reprlib
from collections.abc import Callable, Collection, Mapping
from itertools import permutations
from typing import Any

from reprise.cluster.node_names import OWN
from reprise.cluster.old_disks import MUST_CATCH_UP, MUST_REFUSE
from reprise.cluster.raft_maps import LogMap
from reprise.cluster.systems.dependency import Dependency
from reprise.cluster.systems.placeholders import NAMES
from reprise.cluster.systems.services import names_a_service, services_of
from reprise.cluster.systems.system import Service, System

NODES_MAX = 99
PORT_MAX = 65_535
SECONDS_MAX = 10_000_000

ValueRule = tuple[Callable[[Any], bool], str]
"""Whether a value is allowed, and the allowed values in words."""


def _is_text(value: Any) -> bool:
    return isinstance(value, str | os.PathLike) and "\0" not in str(value)


def _list_of(allowed: Callable[[Any], bool]) -> Callable[[Any], bool]:
    return lambda value: (
        isinstance(value, Collection)
        and not isinstance(value, str | bytes | Mapping)
        and all(map(allowed, value))
    )


def _table_of(allowed: Callable[[Any], bool]) -> Callable[[Any], bool]:
    return lambda value: (
        isinstance(value, Mapping)
        and all(_is_text(key) and allowed(item) for key, item in value.items())
    )


def _whole(least: int, most: int) -> ValueRule:
    expected = f"a whole number from {least} to {most}"
    return lambda value: type(value) is int and least <= value <= most, expected


def _is_seconds(value: Any) -> bool:
    return type(value) in (int, float) and 0 <= value <= SECONDS_MAX


is_command = _list_of(_is_text)
"""Whether a value is a list of texts."""

_TEXT: ValueRule = (_is_text, "text")
_COMMAND: ValueRule = (is_command, 'a list of texts, such as ["mydb", "--port", "7000"]')
_TEXTS: ValueRule = (_table_of(_is_text), "a table of texts")
_TIMEOUT: ValueRule = (
    lambda value: _is_seconds(value) and value > 0,
    "a number of seconds above 0",
)
_LISTS_OF_PATTERNS = ("log_errors", "unset_variables")
_PATTERNS = ("snapshot_received", "old_disk_message", "wiped_disk_message")
_REFUSALS = {"old_disk_message": "on_old_disk", "wiped_disk_message": "on_wiped_disk"}
HOOKS = (
    *("prepare", "setup", "ready", "after_start", "repair"),
    *("remove_member", "add_member", "promote_member", "save_backup", "restore_backup"),
)
"""The methods that are lists of commands in TOML."""

_ATTRIBUTES: Mapping[str, ValueRule] = {
    **dict.fromkeys(("name", "user", "source", "install", "image", "dockerfile"), _TEXT),
    "nodes": _whole(1, NODES_MAX),
    "sizes": (_list_of(_whole(1, NODES_MAX)[0]), f"a list of numbers from 1 to {NODES_MAX}"),
    "port": _whole(0, PORT_MAX),
    "options": (_table_of(lambda value: value != ()), "a table of defaults or allowed values"),
    "draws": (
        _table_of(lambda values: isinstance(values, list | tuple) and len(values) > 0),
        "a table of options, each with a list of values",
    ),
    "maintenance": (
        _list_of(lambda item: isinstance(item, str)),
        "a list of methods of the client",
    ),
    **dict.fromkeys(_PATTERNS, (lambda value: isinstance(value, str), "a regular expression")),
    **dict.fromkeys(
        _REFUSALS.values(),
        (
            lambda value: value in ("", MUST_REFUSE, MUST_CATCH_UP),
            f'"{MUST_REFUSE}" or "{MUST_CATCH_UP}"',
        ),
    ),
    "raft_events": (
        lambda value: isinstance(value, str | Mapping),
        "the name of a library, or a table of regular expressions",
    ),
    "files_without_data": (_list_of(_is_text), 'a list of patterns, such as ["*-shm"]'),
    "shares_data": (_list_of(lambda item: isinstance(item, str)), "a list of workloads"),
    "keep_variables": (_list_of(lambda item: isinstance(item, str)), "a list of names"),
    "workloads": (_list_of(_is_text), "a list of files"),
    "promises": _TEXTS,
    "version": _COMMAND,
    "versions": (
        _table_of(lambda program: _is_text(program) or is_command(program)),
        "a table of programs",
    ),
    **dict.fromkeys(
        _LISTS_OF_PATTERNS,
        (_list_of(lambda item: isinstance(item, str)), "a list of regular expressions"),
    ),
    "faults": (is_command, "a list of names"),
    "settle_s": (_is_seconds, "a number of seconds from 0"),
    **dict.fromkeys(
        (
            *("may_exit", "in_order", "assertions", "majority_serves", "one_log"),
            *("restores_online", "upgrades_after_crash", "may_downgrade"),
            *("joins_as_new_node", "restores_to_new_nodes"),
        ),
        (lambda value: isinstance(value, bool), "true or false"),
    ),
    **dict.fromkeys(
        ("timeout_s", "final_timeout_s", "ready_timeout_s", "recovery_timeout_s"), _TIMEOUT
    ),
    **dict.fromkeys(("failover_timeout_s", "stop_timeout_s"), _TIMEOUT),
}

_KEYS: Mapping[str, ValueRule] = {
    **_ATTRIBUTES,
    "command": _COMMAND,
    "client": _COMMAND,
    "protocol": _TEXT,
    "login": _TEXTS,
    "redis_commands": (is_command, 'a list of texts, such as ["SADD", "SMEMBERS"]'),
    "environment": _TEXTS,
    **dict.fromkeys(
        HOOKS,
        (_list_of(is_command), 'a list of commands, such as [["mydb", "--init"]]'),
    ),
}
"""The keys of a system in TOML, where methods are values too."""

_METHODS = ("command", "client", "environment", "launcher", *HOOKS)
_NUMBERS = ("nodes", "port", "settle_s", "timeout_s", "ready_timeout_s", "stop_timeout_s")
_TABLES = ("options", "promises", "versions", "faults", "sizes", "draws", "maintenance")
_SERVICE_NAME = re.compile(r"[a-z][a-z0-9]{0,19}")
"""It becomes a part of host names."""
TAKEN = (
    *(OWN, "clients", "there", "down", "one", "minority", "majority", "all", "leader", "follower"),
    *("touched", "latest", "behind", "others", "slow", "rejoined", "member", *NAMES),
)
"""These words stand for something else among the targets of faults, or among placeholders."""


def check_values(values: Mapping[str, Any]) -> None:
    """Raise ValueError for the first of these attributes or keys whose value is not allowed."""
    for name, value in values.items():
        allows, expected = _KEYS[name]
        if not allows(value):
            raise ValueError(f"{name}: {reprlib.repr(value)} is not allowed; allowed: {expected}")
    patterns = [(name, pattern) for name in _LISTS_OF_PATTERNS for pattern in values.get(name, ())]
    for name, pattern in [*patterns, *((name, values.get(name, "")) for name in _PATTERNS)]:
        try:
            re.compile(pattern)
        except (re.error, RecursionError, OverflowError) as error:
            shown = reprlib.repr(pattern)
            raise ValueError(f"{name}: {shown} is no regular expression: {error}") from None
    try:
        LogMap(values.get("raft_events", ""))
    except ValueError as error:
        raise ValueError(f"raft_events: {error}") from None
    for message, promise in _REFUSALS.items():
        if values.get(message) and values.get(promise) != MUST_REFUSE:
            raise ValueError(f'{message}: it has no effect without {promise} = "{MUST_REFUSE}"')


def check_backups(hooks: Collection[str]) -> None:
    """Raise ValueError if a system with these `hooks` has only one of those for backups."""
    for hook, other in permutations(("save_backup", "restore_backup")):
        if hook in hooks and other not in hooks:
            raise ValueError(f"{hook}: it has no effect without {other}")


def check_service_name(name: object, options: Collection[str]) -> None:
    """Raise ValueError if a system with these `options` cannot have a service of this name."""
    if not isinstance(name, str) or not _SERVICE_NAME.fullmatch(name):
        raise ValueError(
            f"services: the name {reprlib.repr(name)} is not allowed; "
            "allowed: up to 20 small letters and digits, a letter first"
        )
    if name in (*TAKEN, *options) or re.fullmatch(r"n\d+", name):
        raise ValueError(f"services: {name!r} already means something else; choose another name")


def check_attributes(kind: type[System]) -> None:
    """Raise ValueError for the first attribute of a system in Python whose value is not allowed.

    A property is not examined, and None may stand for a text or list that is empty.
    """
    _check_class(kind)
    check_backups([name for name in HOOKS if getattr(kind, name) is not getattr(System, name)])
    given: object = kind.services
    if any(map(names_a_service, given if isinstance(given, list | tuple) else [given])):
        raise ValueError('services: write a table of classes, such as {"etcd": Etcd}')
    for name, service in services_of(kind).items():
        check_service_name(name, kind.options)
        try:
            _check_service(service)
        except ValueError as error:
            raise ValueError(f"service {name}: {error}") from None


def _check_service(kind: Any) -> None:
    if not inspect.isclass(kind) or not issubclass(kind, Service) or issubclass(kind, System):
        raise ValueError("it must be a class derived from reprise.Service, and no System")
    if issubclass(kind, Dependency):
        return
    if inspect.isabstract(kind):
        raise ValueError(f"it has no {' and no '.join(sorted(kind.__abstractmethods__))}")
    for name in vars(System):
        if not name.startswith("_") and not hasattr(Service, name) and hasattr(kind, name):
            raise ValueError(f"{name} has no effect in a service; only the system can have it")
    _check_class(kind)


def _check_class(kind: type[Service]) -> None:
    values = {name: getattr(kind, name) for name in _ATTRIBUTES if hasattr(kind, name)}
    if not issubclass(kind, System) and kind.faults is None:
        del values["faults"]
    check_values(
        {
            name: value
            for name, value in values.items()
            if not inspect.isdatadescriptor(value)
            and not inspect.ismethoddescriptor(value)
            and (value is not None or name in (*_NUMBERS, *_TABLES))
        }
    )
    for name in _METHODS:
        if hasattr(kind, name) and not callable(method := getattr(kind, name)):
            raise ValueError(f"{name}: {reprlib.repr(method)} is not allowed; it is a method")
