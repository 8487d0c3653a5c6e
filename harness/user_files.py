"""Python files of users: systems, workloads and faults. An exception in one is its author's to
mend, so messages name the line.
"""

import sys
from importlib import import_module
from pathlib import Path
from pkgutil import extend_path
from traceback import walk_tb
from types import ModuleType

from cluster.systems.missing_library import with_remedy
from harness.errors import UserMistake
from harness.text_files import read_bytes

_PREFIX = "reprise_file_"
"""Modules from files of users have names that begin so."""
_BYTES_MAX = 16 << 20


def load_module(path: Path) -> ModuleType:
    """Import a Python file of the user, of any name and also in UTF-16. Raises UserMistake with the
    line that failed.
    """
    for ours in map(import_module, ("cluster", "commands", "harness", "reports", "workloads")):
        # The user's project may have a package of this name: its modules are found after ours.
        ours.__path__ = extend_path(ours.__path__, ours.__name__)
    name = f"{_PREFIX}{path.stem}"
    module = ModuleType(name)
    module.__file__ = str(path.resolve())
    sys.modules[name] = module
    try:
        content = read_bytes(path, _BYTES_MAX)
    except OSError as error:
        raise UserMistake(f"cannot read {path}: {error.strerror or error}") from None
    try:
        with with_remedy():
            code = compile(content, module.__file__, "exec", dont_inherit=True)
            exec(code, vars(module))  # noqa: S102 - the user asked for it
    except SyntaxError as error:
        raise UserMistake(f"{path}:{error.lineno}: {words_of(error)}") from error
    except Exception as error:
        raise UserMistake(mistake_in_file(error) or f"{path}: {words_of(error)}") from error
    return module


def missing_file(name: str, folder: Path) -> UserMistake:
    """Return the mistake that the file `name` is neither in `folder` nor in the current one."""
    places = dict.fromkeys(str((place / name).parent.resolve()) for place in (folder, Path()))
    looked = "" if Path(name).is_absolute() else f"; looked in {' and in '.join(places)}"
    return UserMistake(f"there is no file {name}{looked}")


def mistake_in_file(error: BaseException) -> str:
    """Return an exception with the last line of a user's file that took part in it, such as
    ``mydb.py:7: KeyError: 'port'``; ``""`` if none did.
    """
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    places = [
        f"{frame.f_code.co_filename}:{line}"
        for frame, line in walk_tb(error.__traceback__)
        if frame.f_globals.get("__name__", "").startswith(_PREFIX)
    ]
    return f"{places[-1]}: {words_of(error)}" if places else ""


def words_of(error: BaseException) -> str:
    """Return the type and the text of an exception in one line."""
    return f"{type(error).__name__}: {' '.join(str(error).split())}"
