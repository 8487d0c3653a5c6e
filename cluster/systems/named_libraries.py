"""Fetch the optional libraries that a user's files name, before a run begins.

A client may import only inside a method, and a server only on its node. By then there is no
network, and timeouts are running. So the text is read, with that of the scripts which it names.
"""

from __future__ import annotations

import os
import re
import shutil
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from cluster.systems.optional_libraries import LIBRARIES, can_fetch, fetch, is_installed

CLIENTS = {
    "mariadb": "pymysql",
    "mysql": "pymysql",
    "nats": "nats",
    "postgresql": "asyncpg",
    "pysyncobj": "pysyncobj",
    "rabbitmq": "aiormq",
    "tarantool": "asynctnt",
    "zookeeper": "kazoo",
}
"""Module of `cluster.systems`, or protocol -> the library of its client."""

_OUR_NAMES = {
    "HttpClient": "httpx",
    "MySQLClient": "pymysql",
    "PostgreSQLClient": "asyncpg",
    **{f"cluster.systems.{module}": library for module, library in CLIENTS.items()},
}
_IMPORT = re.compile(
    r"""\bfrom\ +([\w.]+)\ +import\b
    | \bimport\ +((?:[\w.]+(?:\ +as\ +\w+)?\ *,\ *)*\w+)
    | (?:-m["',\s]+ | import_module\(["'] | __import__\(["'] | \.venv/bin/)(\w+)""",
    re.VERBOSE,
)
_COMMENT = re.compile(r"(?:^|\s)# .*")
_WORD = re.compile(r"[\w./-]+")
_ROOT = Path(__file__).resolve().parents[2]
_OURS = ("cluster", "commands", "harness", "nemesis", "reports", "workloads", ".venv")
_SCRIPTS_MAX = 200
_FOLDERS_MAX = 20
_SCRIPT_BYTES_MAX = 1 << 18


def fetch_for_file(file: Path) -> None:
    """Fetch what a Python file of the user names. Raises ImportError."""
    if _lacks_libraries():
        fetch(named_libraries(_text_of(file), file.resolve().parent), file.name)


def fetch_for_commands(commands: str, folder: Path, purpose: str) -> None:
    """The same for `commands` in `folder`, if they may start the Python of the checkout."""
    if _lacks_libraries():
        is_activated = (shutil.which("python3") or "").startswith(sys.prefix)
        if is_activated or any(".venv/bin/" in text for text in _texts(commands, folder)):
            fetch(named_libraries(commands, folder), purpose)


def _lacks_libraries() -> bool:
    return can_fetch() and not all(map(is_installed, LIBRARIES))


def named_libraries(text: str, folder: Path) -> set[str]:
    """Return the optional libraries that `text` uses, or a script to which it leads."""
    libraries = set()
    for script in _texts(text, folder):
        for match in _IMPORT.finditer(script):
            modules = "".join(match.groups("")).split(",")
            libraries |= {module.split()[0].partition(".")[0] for module in modules}
        libraries |= {library for name, library in _OUR_NAMES.items() if name in script}
    return libraries & LIBRARIES.keys()


def _texts(text: str, folder: Path) -> Iterator[str]:
    """Yield `text`, and that of each script to which it leads, without comments."""
    waiting = [(text, folder)]
    seen = {_ROOT / "reprise", _ROOT / "reprise.py"}
    while waiting:
        script, own_folder = waiting.pop(0)
        script = _COMMENT.sub("", script)
        yield script
        for file in _named_files(script, [own_folder, folder, folder.parent]):
            is_ours = any(file.is_relative_to(_ROOT / name) for name in _OURS)
            if file in seen or is_ours or len(seen) >= _SCRIPTS_MAX:
                continue
            seen.add(file)
            content = _text_of(file)
            if file.suffix in (".py", ".sh") or content.startswith("#!"):
                waiting.append((content, file.parent))


def _named_files(text: str, folders: list[Path]) -> Iterator[Path]:
    """Yield the files that `text` names as a path or as a module, also piece by piece, as in
    ``HERE / "app" / "web.py"``.
    """
    words = _WORD.findall(text)
    names = {"__init__.py", "__main__.py"}
    for word in words:
        names.update(word.split("/"), word.split("."))
        names.update(f"{module}.py" for module in word.split("."))
    yield from (Path(word) for word in words if word.startswith("/") and os.path.isfile(word))  # noqa: PTH113 - never raises
    folders = [*dict.fromkeys(folders)]
    for folder in folders:
        with suppress(OSError):
            for path in sorted(path for path in folder.iterdir() if path.name in names):
                if path.is_file():
                    yield path
                elif len(folders) < _FOLDERS_MAX and path not in folders:
                    folders.append(path)


def _text_of(file: Path) -> str:
    with suppress(OSError):  # reported when the file is run
        if 0 < file.stat().st_size <= _SCRIPT_BYTES_MAX:  # pipes and files of /proc have no size
            return file.read_text(errors="replace").replace("\0", "")  # it may be UTF-16
    return ""
