"""Find the files of the user's program without running it: follow commands to the files that they
name, and these to the files that they import or name.

This finds what a copy of the project needs beside the files that nodes were seen to open: those of
clients, of containers, and of other seeds. Workers get these files before their first run.
"""

from __future__ import annotations

import ast
import os
import re
import shlex
import subprocess
import warnings
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from functools import cache
from itertools import islice, pairwise
from pathlib import Path
from typing import Final

from reprise.commands.campaign.project.files import hash_of, is_installed, is_readable, source_of

FILES_MAX: Final = 5_000
_SCRIPT_BYTES_MAX: Final = 1 << 20
_ELF: Final = b"\x7fELF"
SCRIPTS: Final = (".sh", ".bash", ".js", ".mjs", ".cjs", ".ts", ".rb", ".lua", ".pl", ".php")
"""Languages whose files are searched for words that name files."""
_LEFT_OUT: Final = ("", ".js", ".ts", "/index.js", ".rb", ".lua")
"""What an import in one of these may leave out of the name of a file."""
_PATH: Final = re.compile(r"""[^\s=,:;"'`(){}\[\]<>|&$*\0]+""")
_COMMENT: Final = re.compile(r"^\s*(#|//|--).*", re.MULTILINE)
_MODULE: Final = re.compile(r"[A-Za-z_][\w.]*")


class References:
    """The files that were reached so far. Installed files are not followed.

    `project` is a folder of the user, and `python_path` has the folders that Python searches for
    modules beside that of a script.
    """

    def __init__(self, project: Path, python_path: Iterable[str]) -> None:
        self._project = project
        self._resolved = cache(lambda folder: Path(os.path.realpath(folder)))
        self._python_path = [
            folder
            for folder in map(self._whole, python_path)
            if not is_installed(folder / "module.py", project)
        ]
        self._folders = {project: None}
        """The folders of scripts, and those that commands name."""
        self._pending: list[Path] = []
        self.files: dict[Path, None] = {}
        self.python_path_used: dict[Path, None] = {}

    def add(self, name: str | Path) -> None:
        """Add a file, if it is one of the user's."""
        source = source_of(Path(name))
        if not is_readable(source) or len(self.files) >= FILES_MAX:
            return
        file = self._whole(source)
        if file not in self.files and not is_installed(file, self._project):
            self.files[file] = None
            self._pending.append(file)

    def add_command(self, arguments: Sequence[str]) -> None:
        """Add what the words of a command name; they may be scripts, or values of variables."""
        paths = [*dict.fromkeys(Path(path) for word in arguments for path in paths_in(word))]
        folders = [self._whole(path) for path in paths if os.path.isdir(path)]  # noqa: PTH112 - never raises
        folders = [folder for folder in folders if not is_installed(folder / "file", self._project)]
        for path in paths:
            self.add(path)
            if path.suffix == ".py" and is_readable(path):
                self._folders[self._whole(path).parent] = None
        self._folders |= dict.fromkeys(folders)
        tokens = [token for word in arguments for token in _PATH.findall(word)]
        for before, token in pairwise(tokens):
            if before in ("-m", "import", "from"):
                self._add_module(f"{token}.__main__", ())
        patterns = ["__main__.py", "*.so", "*.so.*"]
        if any(Path(token).name == "java" for token in tokens):
            patterns += ["*.jar", "**/*.class"]
        for folder in folders:
            for pattern in patterns:
                for file in islice(folder.glob(pattern), FILES_MAX):
                    self.add(file)

    def follow(self) -> None:
        """Add all that the files so far lead to."""
        while self._pending:
            file = self._pending.pop()
            text = script_of(file)
            if text[:4] == _ELF:
                for library in libraries_of(file, hash_of(file)):
                    self.add(library)
            elif file.suffix == ".py" or (text[:2] == b"#!" and b"python" in text.split(b"\n")[0]):
                self._follow_python(file, text)
            elif file.suffix in SCRIPTS or text[:2] == b"#!" or "Dockerfile" in file.name:
                for token in _PATH.findall(_COMMENT.sub("", os.fsdecode(text))):
                    for ending in _LEFT_OUT:
                        # The slash follows a variable, as in "$here/server".
                        self.add(file.parent / (token.lstrip("/") + ending))

    def _follow_python(self, file: Path, text: bytes) -> None:
        try:
            with warnings.catch_warnings(action="ignore"):
                tree = ast.parse(text)
        except (SyntaxError, ValueError, RecursionError):
            return
        for node in ast.walk(tree):
            if isinstance(node, ast.Import):
                for alias in node.names:
                    self._add_module(alias.name, [file.parent])
            elif isinstance(node, ast.ImportFrom):
                for alias in node.names:
                    name = f"{node.module}.{alias.name}" if node.module else alias.name
                    if not node.level:
                        self._add_module(name, [file.parent])
                    elif node.level <= len(file.parents):
                        self._add_module_in(file.parents[node.level - 1], name)
            elif isinstance(node, ast.Call) and "import_module" in ast.unparse(node.func):
                for name in _texts(node.args[:1]):
                    self._add_module(name, [file.parent])
            for name in _texts([node]):
                if not name.startswith("/"):
                    self.add(file.parent / name)

    def _add_module(self, name: str, beside: Sequence[Path]) -> None:
        for folder in (*beside, *self._folders):
            if self._add_module_in(folder, name):
                return
        for folder in self._python_path:
            if self._add_module_in(folder, name):
                self.python_path_used[folder] = None
                return

    def _add_module_in(self, folder: Path, name: str) -> bool:
        """Add the packages and the module that a dotted name begins with; return if there
        are any.
        """
        found: list[Path] = []
        for part in name.split(".") if _MODULE.fullmatch(name.removesuffix(".*")) else ():
            found += [folder / part / "__init__.py", folder / f"{part}.py"]
            if part != "*":
                found += folder.glob(f"{part}.*so")
            folder /= part
        found = [self._whole(file) for file in found if is_readable(file)]
        for file in found:
            self.add(file)
        return any(file in self.files for file in found)

    def _whole(self, name: str | Path) -> Path:
        """Return one name for a file, however it was reached. Links inside the project stay."""
        written = Path(os.path.abspath(name))  # noqa: PTH100 - also removes ".."
        if written.is_relative_to(self._project):
            return written
        return self._resolved(written.parent) / written.name


def paths_in(word: str) -> Iterator[str]:
    """Yield the absolute paths that may stand in `word`, as in ``--config=PATH`` or a script."""
    parts = [word]
    with suppress(ValueError):
        parts += shlex.split(word)
    for part in parts:
        for candidate in (part, part.partition("=")[2], *part.split(":"), *_PATH.findall(part)):
            if candidate.startswith("/") and candidate != "/":
                yield candidate.removesuffix("*")


def _texts(nodes: Iterable[ast.AST]) -> list[str]:
    """Return the short strings of one line among `nodes`."""
    values = [node.value for node in nodes if isinstance(node, ast.Constant)]
    return [
        value
        for value in values
        if isinstance(value, str) and len(value) < 256 and value.isprintable()
    ]


def script_of(file: Path) -> bytes:
    """Return the content of a file that is small enough to be a script; of another, how
    it begins.
    """
    with suppress(OSError), file.open("rb") as opened:
        text = opened.read(_SCRIPT_BYTES_MAX + 1)
        return text if len(text) <= _SCRIPT_BYTES_MAX else text[: len(_ELF)]
    return b""


@cache
def libraries_of(binary: Path, _version: str) -> list[str]:
    """Return the shared libraries that a binary finds by itself, as the loader lists them."""
    try:
        done = subprocess.run(["ldd", binary], capture_output=True, timeout=10, check=False)
    except (OSError, subprocess.TimeoutExpired):
        return []
    return re.findall(r" => (/.*) \(0x", os.fsdecode(done.stdout))
