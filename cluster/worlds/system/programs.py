"""Builds the command that starts a node of a system under test, finds its program on this machine,
and asks that for its version.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
import sys
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import NamedTuple
from weakref import WeakKeyDictionary

from reprise.cluster.systems.services import services_of
from reprise.cluster.systems.system import Node, Service, System
from reprise.cluster.worlds.errors import SystemMistake, WorldFailed, WorldMissing
from reprise.cluster.worlds.linux import programs
from reprise.cluster.worlds.system.hooks import plain_hook
from reprise.cluster.worlds.waits import run_within

_VERSION_S = 30.0
_SHELLS = ("sh", "bash")
"""Programs that start the program of a system."""
_OTHER_PROGRAMS = {"mysqld": "mariadbd"}
"""Name -> a program to which a link of this name may lead, and which is another system."""


_STARTED: WeakKeyDictionary[System, dict[tuple[str, ...], None]] = WeakKeyDictionary()


def note_command(
    system: System, command: Sequence[object], variables: Iterable[object] = ()
) -> None:
    """Remember that `system` has started `command`: a run keeps the files that it names."""
    words = tuple(map(str, [*command, *variables]))
    _STARTED.setdefault(system, {})[words] = None
    report_usage([words])


def report_usage(commands: Sequence[tuple[str, ...]], opened: Sequence[str] = ()) -> None:
    """Tell an audit hook what a run uses. A worker needs that also of a run that raises."""
    sys.audit("reprise.used", commands, opened)


def noted_commands(system: System) -> list[tuple[str, ...]]:
    """Return the commands of `system`, each followed by the values of its variables."""
    return [*_STARTED.get(system, ())]


def search_path() -> str:
    """Return PATH with the folders in which distributions hide server programs."""
    hidden = sorted(map(str, Path("/usr/lib/postgresql").glob("*/bin")), reverse=True)
    return os.pathsep.join([programs.search_path(), *hidden])


def which(name: str, path: str | None = None) -> str | None:
    """Return where a program is in `path` (by default `search_path`), or None.

    A link of this name that leads to the program of another system is passed over.
    """
    other = _OTHER_PROGRAMS.get(name)
    folders = (path or search_path()).split(os.pathsep)
    found = (shutil.which(name, path=folder or os.curdir) for folder in folders)
    return next((path for path in found if path and Path(path).resolve().name != other), None)


def find_program(command: Sequence[str], install: str) -> list[str]:
    """Return `command` with the path of its program. Raises WorldMissing."""
    program = which(command[0])
    if program is None:
        raise WorldMissing(missing_program(command[0]), install)
    return [program, *command[1:]]


def missing_program(name: str) -> str:
    """Say that a program is missing, and what has its name."""
    if "/" in name and not name.startswith(("/usr/", "/opt/")):
        return f"the program {name} is missing or not executable"
    reason = f"the program {name} is not installed"
    other = shutil.which(name, path=search_path())
    return f"{reason}: {other} is a link to {Path(other).resolve().name}" if other else reason


class StartCommand(NamedTuple):
    """How a node is started."""

    command: list[str]
    environment: dict[str, str]
    has_launcher: bool


def start_of(system: System, service: Service, node: Node) -> StartCommand:
    """Ask the hooks of `service` how to start `node`. Raises what `command_of` does."""
    command = _own_command(service, node, plain_hook(system, "command", service.command, node))
    launcher = [*map(str, plain_hook(system, "launcher", service.launcher, node))]
    environment = dict(plain_hook(system, "environment", service.environment, node))
    return StartCommand([*launcher, *command], environment, bool(launcher))


def command_of(system: Service, node: Node) -> list[str]:
    """Return the command that runs `node` with its version of the program. Raises WorldFailed if a
    shell starts the program under a name that is not known.
    """
    command = _own_command(system, node, system.command(node))
    return [*map(str, system.launcher(node)), *command]


def _own_command(system: Service, node: Node, words: object) -> list[str]:
    """Return what `Service.command` has returned, with the node's version of the program."""
    if isinstance(words, str | bytes) or not isinstance(words, Iterable):
        raise SystemMistake(
            f"the method command returned {words!r}; it must return a list of arguments"
        )
    command = [str(word) for word in words]
    program = system.versions.get(node.version, "") if isinstance(system, System) else ""
    if program and command[0] in _SHELLS:
        command = _in_shell(command, system.version[0] if system.version else "", program)
    else:
        command = _with_program(command, program)
    return [str(word) for word in command]


def program_versions(system: System, ask: Callable[[Sequence[str]], str] | None = None) -> str:
    """Return what the program says about its version, or each of `System.versions` about its own.

    `ask` returns the first line that a command prints where the program runs; by default here.
    """
    ask = ask or version_of
    outputs = {
        name: ask(_version_command(system.version, program))
        for name, program in system.versions.items()
    }
    if not outputs:
        return ask(system.version)
    return "; ".join(f"{name}: {words}" for name, words in outputs.items() if words)


def service_versions(system: System, ask: Callable[[Sequence[str], str], str]) -> dict[str, str]:
    """Return what the program of each further service says about its version, or ``""``."""
    return {name: ask(kind.version, name) for name, kind in services_of(system).items()}


def _version_command(command: Sequence[str], program: str | Sequence[str]) -> list[str]:
    """Return the version `command` for `program`; a shell finds what lies beside it first."""
    if not program or not command or command[0] not in _SHELLS:
        return _with_program(command, program)
    path = program if isinstance(program, str) else program[0]
    return ["sh", "-c", 'PATH="${0%/*}:$PATH" exec "$@"', path, *command]


def _with_program(command: Sequence[str], program: str | Sequence[str]) -> list[str]:
    """Return `command` with `program` instead of its first word; ``""``: unchanged."""
    if not command or not program:
        return [*command]
    return [*([program] if isinstance(program, str) else program), *command[1:]]


def _in_shell(command: Sequence[str], name: str, program: str | Sequence[str]) -> list[str]:
    """Return the `command` of a shell with `program` wherever it names the program `name`: as a
    word of its own, or in the script.
    """
    words = [program] if isinstance(program, str) else [*program]
    named = re.compile(rf"(?<![\w./-]){re.escape(name)}(?![\w./-])") if name else None
    if named is None or name in _SHELLS or not any(map(named.search, command)):
        raise WorldFailed(
            f"the versions have no effect: {command[0]} starts the program, and the command of the "
            "system's attribute `version` does not begin with its name"
        )
    replaced: list[str] = []
    for word in command:
        replaced += words if word == name else [named.sub(lambda _: shlex.join(words), word)]
    return replaced


def portable(command: Sequence[str]) -> list[str]:
    """Return `command` for another machine: this Python is called ``python3`` there."""
    program = "python3" if command[0] == sys.executable else command[0]
    return [program, *command[1:]]


def version_of(command: Sequence[str]) -> str:
    """Return the first line that a version command prints."""
    if not command or (program := which(command[0])) is None:
        return ""
    done = run_within(_VERSION_S, "the command in `version`", [program, *command[1:]])
    return (done.stdout or done.stderr).strip().partition("\n")[0]
