"""Load the Python files in which users define systems, workloads and faults. An exception in such a
file is the user's to mend, so the error message names its line.
"""

import sys
from pathlib import Path
from traceback import walk_tb
from types import ModuleType

from reprise.cluster.systems.missing_library import with_remedy
from reprise.harness.errors import UserMistake
from reprise.harness.user_imports import UserSource, allow_imports_from, hidden_module, source_of

_PREFIX = "reprise_file_"
"""Modules from files of users have names that begin so."""


def load_module(path: Path) -> ModuleType:
    """Import a Python file of the user, of any name and also in UTF-16. It may import the
    modules beside it. Raises UserMistake with the line that failed.
    """
    name = f"{_PREFIX}{path.stem}"
    module = ModuleType(name)
    file = path.resolve()
    module.__file__ = str(file)
    module.__loader__ = source = UserSource(name, file, file.parent)
    sys.modules[name] = module
    allow_imports_from(source.folder)
    try:
        code = source.get_code(name)
    except OSError as error:
        raise UserMistake(f"cannot read {path}: {error.strerror or error}") from None
    except SyntaxError as error:
        raise UserMistake(f"{path}:{error.lineno}: {describe_error(error)}") from error
    except ValueError as error:  # a null byte
        raise UserMistake(f"{path}: {describe_error(error)}") from error
    try:
        with with_remedy():
            exec(code, vars(module))  # noqa: S102 - the user asked for it
    except (Exception, SystemExit) as error:
        raise UserMistake(mistake_in_file(error)) from error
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
    for frame, line in reversed([*walk_tb(error.__traceback__)]):
        if source := source_of(frame):
            return (
                f"{frame.f_code.co_filename}:{line}: {describe_error(error)}{_hint(error, source)}"
            )
    return ""


def _hint(error: BaseException, source: UserSource) -> str:
    """Return what to do if `error` comes of a module that hides one beside `source`."""
    name = ""
    if isinstance(error, ImportError):
        name = error.name or ""
    elif isinstance(error, AttributeError) and isinstance(error.obj, ModuleType):
        name = error.obj.__name__
    hidden = hidden_module(name, source) if name else None
    return f"; Python, Reprise or a library has a module {name}: rename {hidden}" if hidden else ""


def describe_error(error: BaseException) -> str:
    """Return the type and the text of an exception in one line."""
    return f"{type(error).__name__}: {' '.join(str(error).split())}"
