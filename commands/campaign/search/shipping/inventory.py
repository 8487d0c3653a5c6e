"""List what the program of a scenario consists of on this machine, with a hash of each part. A
search on remote workers compares the lists of both sides, to be sure that the workers test the
user's program.

Installed programs, libraries and packages go by their names, because their paths may differ between
machines.
"""

from __future__ import annotations

import os
import re
import sys
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from hashlib import sha256
from importlib.machinery import PathFinder
from pathlib import Path
from typing import Final, NamedTuple

from reprise.cluster.node_names import by_service
from reprise.cluster.systems.compose.deployment import BUILT, deployment_in
from reprise.cluster.systems.compose.engine import NoDocker, inspected
from reprise.cluster.systems.compose.image_content import content_hash, content_of
from reprise.cluster.systems.services import all_nodes, make_services
from reprise.cluster.systems.system import Node, System
from reprise.cluster.worlds.system.programs import command_of, which
from reprise.commands.campaign.project.files import hash_of, is_installed, is_ours, is_readable
from reprise.commands.campaign.project.keeping import UsedFiles, project_of
from reprise.commands.campaign.project.packages import package_hash
from reprise.commands.campaign.project.references import libraries_of, paths_in, script_of
from reprise.commands.campaign.run.images import image_sources
from reprise.commands.campaign.search.shipping.messages import Usage
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.harness.records.project import Project
from reprise.harness.scenario import Scenario

FILE, EXECUTABLE = "file ", "executable "
"""How the names of the project's own files begin."""

_OF_EVERY_MACHINE: Final = re.compile(
    r"(sh|bash|dash|env|python[\d.]*|(ld-.*|lib(c|m|dl|rt|pthread|gcc_s|stdc\+\+))\.so.*)"
)
"""Not compared: each update of a machine changes them. Python is compared by its version."""
_NO_FILES: Final = ("/dev/", "/proc/", "/sys/")
_WORD: Final = re.compile(r"(?<![\w./-])\w[\w.+-]*(?![\w./=-])")
_IMPORT: Final = re.compile(r"(?:^\s*(?:import|from)|\s-m)\s+(\w+)", re.MULTILINE)
_COMMENT: Final = re.compile(r"^\s*#.*", re.MULTILINE)


class Inventory(NamedTuple):
    """The project as a run would record it, and the hash of each part by its name in messages."""

    project: Project | None
    hashes: dict[str, str]


def system_of(scenario: Scenario) -> System | None:
    """Return the system of `scenario`; None for the reference cluster. Raises UserMistake."""
    return subject_of(scenario.system).searching.system(scenario)


def stated_usage(scenario: Scenario, system: System | None) -> Usage:
    """Return the commands that `system` states without being started."""
    if system is None or deployment_in(system):
        return Usage()
    commands: list[Sequence[object]] = []
    services = make_services(system)
    with tempfile.TemporaryDirectory(prefix="reprise-") as scratch:
        folder = Path(scratch)
        nodes = {
            service: tuple(
                Node(
                    name,
                    number=number,
                    address="127.0.0.1",
                    port=services[service].port,
                    data=folder,
                    folder=folder,
                    runs=commands.append,
                )
                for number, name in enumerate(names, 1)
            )
            for service, names in by_service(all_nodes(system, scenario.nodes)).items()
        }
        for name, members in nodes.items():
            service, node = services[name], members[0]
            node.nodes, node.services = members, nodes
            commands.append(service.version)
            for version in system.versions or [""]:
                node.version = version
                with suppress(Exception):  # it needs a prepared node; the first run will tell
                    commands.append(
                        [*command_of(service, node), *service.environment(node).values()]
                    )
    if scenario.world == "docker":
        commands += [[source.dockerfile] for source in image_sources(scenario, system).values()]
    return Usage(frozenset(tuple(map(str, command)) for command in commands if command))


def take_inventory(scenario: Scenario, system: System | None, usage: Usage) -> Inventory:
    """Return what `scenario` consists of, as far as its files and `usage` show."""
    deployment = deployment_in(system) if system else None
    commands = [] if deployment else sorted(usage.commands)  # else their paths are in images
    used = UsedFiles(
        commands=commands, opened=[] if deployment else sorted(usage.opened), deployment=deployment
    )
    project = project_of(scenario, used, Path(os.devnull))
    own = [Path(project.root, name) for name in project.files] if project else []
    hashes = {
        (EXECUTABLE if os.access(file, os.X_OK) else FILE) + str(file): hash_of(file)
        for file in own
    }
    if project and project.deployment:
        # Images that are built get other ids on each machine; their files are compared.
        images = project.deployment.images
        hashes |= {
            f"image {name}": content_of(images[name])
            for name in images
            if not name.startswith(BUILT)
        }
        hashes |= {
            f"value of {variable.label}": variable.value or "empty"
            for variable in project.deployment.taken
        }
    elif system and scenario.world == "docker":
        for source in image_sources(scenario, system).values():
            with suppress(NoDocker):
                if source.image and (found := inspected(source.image)):
                    hashes[f"image {source.image}"] = content_hash(found)
    runs_here = scenario.world in ("local", "sim") and not deployment
    sources = [file for file in own if file.suffix == ".py"]
    if runs_here:
        hashes |= _installed(commands, own)
        sources += [file for file in _named_files(commands, own) if _is_python(file)]
    texts = [
        *map(_text, sources),
        *(word for command in commands for word in (*command, " ".join(command))),
    ]
    packages = {name for text in texts for name in _IMPORT.findall(text)}
    packages.add(type(system).__module__.partition(".")[0])
    hashes |= {f"package {name}": _package_hash(name) for name in sorted(packages)}
    return Inventory(project, {name: found for name, found in hashes.items() if found})


def _installed(commands: Sequence[Sequence[str]], own: Sequence[Path]) -> dict[str, str]:
    """Return the hashes of what `commands` name outside the project, and of shared libraries."""
    hashes = {}
    for file in dict.fromkeys([*own, *_named_files(commands, own)]):
        if is_ours(file) or _OF_EVERY_MACHINE.fullmatch(file.name):
            continue
        content = script_of(file)
        if content.startswith(b"\x7fELF"):
            for library in map(Path, libraries_of(file, hash_of(file))):
                if library.resolve() not in own and not _OF_EVERY_MACHINE.fullmatch(library.name):
                    hashes[f"library {library.name}"] = hash_of(library)
        is_found_by_name = which(file.name) == str(file) or file.parent == Path(sys.prefix, "bin")
        if is_found_by_name or file not in own:
            name = f"program {file.name}" if is_found_by_name else f"installed file {file}"
            # pip writes the path of its environment into the first line of a script.
            body = content.partition(b"\n")[2] if content.startswith(b"#!") else b""
            hashes[name] = _digest([body]) if body else hash_of(file)
    return hashes


def _named_files(commands: Sequence[Sequence[str]], own: Sequence[Path]) -> Iterator[Path]:
    """Yield the files that commands and the project's shell scripts name, by path or on PATH."""
    words = {word for command in commands for word in command}
    for file in own:
        if file.suffix == ".sh" or re.match(rb"#!.*sh\b", script_of(file)):
            words.add(_COMMENT.sub("", _text(file)))
    paths = {path for word in words for path in paths_in(word)}
    paths |= {which(name) or "" for name in _WORD.findall(" ".join(words))}
    for path in sorted(paths):
        if is_readable(Path(path)) and not path.startswith(_NO_FILES):
            yield Path(path)
        elif path and any(f"{path}*" in word for word in words):  # a class path of Java
            yield from sorted(Path(path).glob("*.jar"))


def _is_python(file: Path) -> bool:
    return file.suffix == ".py" or bool(re.match(rb"#!.*python", script_of(file)))


def _text(file: Path) -> str:
    return script_of(file).decode(errors="replace")


def _package_hash(name: str) -> str:
    """Return the hash of an installed package of Python; ``""`` for all else."""
    if name in sys.stdlib_module_names or name == "reprise":
        return ""
    spec = PathFinder.find_spec(name)
    if spec is None or spec.origin is None or not is_installed(Path(spec.origin), Path.cwd()):
        return ""
    origin = Path(spec.origin)
    return package_hash(origin.parent if spec.submodule_search_locations else origin)


def _digest(parts: Iterable[bytes]) -> str:
    return sha256(b"".join(parts)).hexdigest()[:12]
