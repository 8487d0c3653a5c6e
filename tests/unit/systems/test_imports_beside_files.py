"""Python files of users import the modules and packages beside them."""

import json
import sys
from importlib.util import find_spec
from pathlib import Path

import pytest

from reprise.harness.errors import UserMistake
from reprise.harness.user_files import load_module


@pytest.fixture(autouse=True)
def _forget_modules(tmp_path):
    yield
    for name, module in [*sys.modules.items()]:
        if str(tmp_path) in repr(vars(module).get("__spec__")):
            del sys.modules[name]


def project(folder: Path, **files: str) -> Path:
    """Write `files`, whose names have ``/`` for folders; return the one called ``db``."""
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / f"{name}.py").write_text(text)
    return folder / "db.py"


@pytest.mark.parametrize(
    ("statement", "files"),
    [
        ("from wire import PORT", {"wire": "PORT = 7"}),
        ("from wire import PORT", {"wire/__init__": "from .a import PORT", "wire/a": "PORT = 7"}),
        ("from wire.deep.a import PORT", {"wire/deep/a": "from ports import *", "ports": "PORT=7"}),
        ("from benchmarks.mine import PORT", {"benchmarks/mine": "PORT = 7"}),
        ("from workloads.mine import PORT", {"workloads/__init__": "", "workloads/mine": "PORT=7"}),
    ],
)
@pytest.mark.parametrize("form", ["{}\ndef port(): return PORT", "def port(): {}; return PORT"])
def test_a_file_imports_what_is_beside_it(tmp_path, statement, files, form):
    """Modules and packages are found, also from a function, and leave no __pycache__."""
    assert load_module(project(tmp_path, db=form.format(statement), **files)).port() == 7
    assert not [*tmp_path.rglob("__pycache__")]


def test_a_module_beside_a_file_hides_nothing(tmp_path):
    """Python's, our and installed modules come first, and Reprise itself never looks there."""
    hiding = dict.fromkeys(("json", "colorsys", "reprise", "iniconfig", "optional9"), "1 / 0")
    module = load_module(
        project(tmp_path, db="import json, colorsys, nemesis, iniconfig", **hiding)
    )
    assert module.json is json
    assert find_spec("optional9") is None


@pytest.mark.parametrize("text", ["from queue import PORT", "import queue; queue.PORT"])
def test_a_hidden_module_is_named(tmp_path, text):
    """The message says which file to rename."""
    with pytest.raises(UserMistake, match=r"db\.py:1: .* has a module queue: rename .*/queue\.py$"):
        load_module(project(tmp_path, db=text, queue="PORT = 7"))


def test_each_file_gets_the_modules_beside_it_as_they_are_now(tmp_path):
    """Neither another folder's module of that name nor the state before an edit is used."""
    for folder, port in (("a", 1), ("b", 2), ("a", 1), ("a", 3)):
        file = project(tmp_path / folder, db="from wire import PORT", wire=f"PORT = {port}")
        assert port == load_module(file).PORT


def test_a_mistake_in_an_imported_module_names_its_line(tmp_path):
    """The line is that of the module, not that of the import."""
    with pytest.raises(UserMistake, match=r"wire\.py:2: ZeroDivisionError"):
        load_module(project(tmp_path, db="import wire", wire="\n1 / 0"))


def test_a_file_named_after_its_library_does_not_import_itself(tmp_path):
    """The advice is to install the library."""
    with pytest.raises(UserMistake, match=r"No module named 'db'; to install"):
        load_module(project(tmp_path, db="import db"))
