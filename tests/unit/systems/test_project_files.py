"""Which files a run keeps, which copy a replay runs, and where a regression test finds
the project.
"""

from __future__ import annotations

import ast
import runpy
import shutil
import subprocess
from pathlib import Path

import pytest

from reprise.commands.campaign.project import keeping
from reprise.commands.campaign.project.copies import choose_copy, relative_paths
from reprise.commands.campaign.project.keeping import UsedFiles, keep_project
from reprise.commands.campaign.project.libraries import library_hashes
from reprise.commands.campaign.project.lookup import find_project
from reprise.commands.campaign.project.systems import absolute_paths
from reprise.commands.campaign.shrink.regression_test import write_test
from reprise.harness.errors import UserMistake
from reprise.harness.records.failure_cause import Cause
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.project import read_project
from reprise.harness.scenario import Scenario, dump_scenario
from reprise.harness.store import NotARunFolder, RunFolder


def write(root: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


@pytest.fixture
def root(tmp_path, monkeypatch) -> Path:
    write(tmp_path / "a b", {"db.toml": "", "unrelated.py": ""})
    monkeypatch.chdir(tmp_path)
    return tmp_path / "a b"


def stored(root: Path, *words: str, opened=(), run: Path | None = None) -> RunFolder:
    """A failed run of the system in `root`, whose node had this command."""
    folder = RunFolder(run or root.parent / "runs/run")
    folder.path.mkdir(parents=True)
    scenario = Scenario(workload="set", system=str(root / "db.toml"))
    folder.write_scenario(dump_scenario(scenario))
    command = [word.format(root) for word in words]
    used = UsedFiles(commands=[command], opened=[str(root / name) for name in opened])
    keep_project(scenario, used, folder, copies=True)
    return folder


def copies(run: RunFolder) -> set[str]:
    top = run.path / "project"
    return {file.relative_to(top).as_posix() for file in top.rglob("*") if file.is_file()}


@pytest.mark.parametrize(
    ("command", "files"),
    [
        (
            ["python3", "{}/s.py"],
            {
                "s.py": "def f():\n    from pkg.a import x",
                "pkg/__init__.py": "",
                "pkg/a.py": "from . import b\nfrom .c import *",
                "pkg/b.py": "import importlib\nimportlib.import_module('late')",
                "pkg/c.py": "open(HERE / 'schema.sql')",
                "pkg/schema.sql": "",
                "late.py": "",
            },
        ),
        (
            ["python3", "-m", "db", "{}/src"],
            {"src/db/__main__.py": "import db.x", "src/db/x.py": ""},
        ),
        (["node", "{}/s.js"], {"s.js": "require('./lib/log')", "lib/log.js": "// unrelated.py"}),
        (["{}/start"], {"start": '#!/bin/sh\nexec "$(dirname "$0")/bin/db"', "bin/db": "\0"}),
        (["sh", "-c", "exec '{0}/db' --config='{0}/db.conf'"], {"db": "", "db.conf": ""}),
        (["java", "-cp", "{0}/out:{0}/lib/*", "Db"], {"out/a/Db.class": "", "lib/x.jar": ""}),
    ],
)
def test_commands_lead_to_what_their_programs_import(root, command, files) -> None:
    """No other file is kept."""
    write(root, files)

    assert copies(stored(root, *command)) == {"db.toml", *files}


@pytest.mark.slow
def test_a_binary_leads_to_the_library_beside_it(root) -> None:
    """No command names that."""
    write(root, {"wal.c": "int f(void) { return 0; }", "db.c": "int f(); int main() { f(); }"})
    for words in ("-shared -o libwal.so wal.c", "-o db db.c -L. -lwal -Wl,-rpath,$ORIGIN"):
        subprocess.run(["cc", *words.split()], cwd=root, check=True)

    assert copies(stored(root, "{}/db")) == {"db.toml", "db", "libwal.so"}


def test_a_compiled_module_stands_for_its_source(root) -> None:
    """Python opens only the former once it has one."""
    write(root, {"m.py": "", "__pycache__/m.cpython-311.pyc": ""})

    assert copies(stored(root, opened=["__pycache__/m.cpython-311.pyc"])) == {"db.toml", "m.py"}


def test_installed_files_are_not_the_projects(root) -> None:
    """Those of the machine, of Reprise, and of an environment inside the project."""
    write(root, {".venv/pyvenv.cfg": "", ".venv/bin/tool": ""})

    run = stored(root, "/bin/sh", "{}/.venv/bin/tool", keeping.__file__)

    assert read_project(run.path).files.keys() == {"db.toml"}


def test_secrets_and_large_files_leave_only_their_hashes(root, monkeypatch) -> None:
    """The smallest files are copied first, and a replay says which are missing."""
    monkeypatch.setattr(keeping, "BYTES_MAX", 10)
    write(root, {"large": "x" * 9, "small": "xx", ".env": "", "tls.key": ""})
    run = stored(root, opened=["large", "small", ".env", "tls.key"])
    shutil.rmtree(root)

    assert copies(run) == {"db.toml", "small"}
    assert choose_copy(run).describe()[1].startswith("  missing:   .env, large, tls.key; ")


def test_a_program_stays_executable(root) -> None:
    """Other files do not become so."""
    write(root, {"db": ""})
    (root / "db").chmod(0o744)

    top = stored(root, "{}/db").path / "project"

    assert [(top / name).stat().st_mode & 0o111 for name in ("db", "db.toml")] == [0o111, 0]


@pytest.mark.parametrize(
    ("edited", "removed", "source", "changed"),
    [
        ([], [], "original", ()),
        (["db"], [], "original", ("db",)),
        ([], ["db.toml"], "kept", ()),
        ([], ["db"], "kept", ()),
        (["db.toml"], ["db"], "original", ("db", "db.toml")),
    ],
)
def test_the_original_runs_unless_it_is_gone(root, edited, removed, source, changed) -> None:
    """A file that is missing after an edit may be unnecessary now."""
    write(root, {"db": ""})
    run = stored(root, "{}/db")
    write(root, dict.fromkeys(edited, "edited"))
    for name in removed:
        (root / name).unlink()

    copy = choose_copy(run)

    assert (copy.source, copy.changed) == (source, changed)


def test_a_given_system_may_have_another_name(root, tmp_path) -> None:
    """The files beside it are compared with those of the run."""
    write(root, {"db": ""})
    write(tmp_path / "mine", {"renamed.toml": "", "db": "mended"})

    copy = choose_copy(stored(root, "{}/db"), "mine/renamed.toml")

    assert (copy.system, copy.changed) == (str(tmp_path / "mine/renamed.toml"), ("db",))


@pytest.mark.parametrize(("given", "words"), [("no.py", "no file no.py"), ("reprise", "reference")])
def test_a_wrong_system_is_refused(root, given, words) -> None:
    """It must exist, and be a system."""
    with pytest.raises(UserMistake, match=words):
        choose_copy(stored(root), given)


def test_a_record_cannot_lead_out_of_its_project(root) -> None:
    """Runs come from other people."""
    record = stored(root).path / "project.json"
    record.write_text(record.read_text().replace('"db.toml"', '"../../x"'))

    with pytest.raises(NotARunFolder, match="outside the project"):
        read_project(record.parent)


@pytest.mark.parametrize(
    ("value", "relative"),
    [
        ("python3 /p/./sub/node.py", "python3 ./node.py"),
        ("old=/p/x/../sub/a,new=/p/sub/b", "old=./a,new=./b"),
        ("/other/p/sub/./a", "/other/p/sub/./a"),
    ],
)
def test_paths_in_options_become_relative_to_the_project(value, relative) -> None:
    """Others stay as they are."""
    assert relative_paths({"o": [value, 1]}, "/p/sub") == {"o": [relative, 1]}


@pytest.mark.parametrize("folder", ["/a b", "/it's", "/DOM\\user"])
@pytest.mark.parametrize("value", ["python3 ./node.py -v", "old=./a,new=./b", "sh './a b' ./c"])
def test_paths_come_back_from_any_folder(folder, value) -> None:
    """In a command line the folder is quoted."""
    assert relative_paths(absolute_paths(value, Path(folder)), folder) == value


def test_a_night_publishes_a_folder_of_the_project_called_nodes(root, tmp_path) -> None:
    """It leaves out only the run's own."""
    write(root, {"nodes/db": ""})
    run = stored(root, "{}/nodes/db")
    write(run.path, {"nodes/n1/data/file": ""})

    NightFolder(tmp_path / "night").include(run.path)

    assert [file.name for file in tmp_path.glob("night/**/nodes/*")] == ["db"]


def test_a_copied_test_finds_the_project_above_itself(tmp_path, monkeypatch) -> None:
    """That comes before the current folder, also if the project has no folder `chaos`."""
    write(tmp_path, {"b/chaos/db.toml": "", "c/db.toml": "", "elsewhere/db.toml": ""})
    monkeypatch.chdir(tmp_path / "elsewhere")

    assert find_project(tmp_path / "b/tests/t.py", "db.toml", "chaos") == tmp_path / "b/chaos"
    assert find_project(tmp_path / "c/tests/t.py", "db.toml", "chaos") == tmp_path / "c"
    with pytest.raises(UserMistake, match=r"t\.py finds no other\.toml"):
        find_project(tmp_path / "c/t.py", "other.toml")


def test_a_test_in_its_run_prefers_the_current_folder(root, tmp_path, monkeypatch) -> None:
    """Without any project it runs the one copy that the run and its shrunk run share."""
    run = stored(root, run=root / "store/run")
    test = stored(root, run=run.path / "shrunk").path / "test_shrunk.py"
    write(tmp_path, {"mine/db.toml": ""})
    write(run.path, {"db.toml": "", "shrunk/db.toml": ""})

    assert find_project(test, "db.toml") == root
    monkeypatch.chdir(tmp_path / "mine")
    assert find_project(test, "db.toml") == tmp_path / "mine"
    monkeypatch.chdir(tmp_path)
    (root / "db.toml").unlink()
    assert find_project(test, "db.toml") == run.path / "project"


def test_a_test_runs_its_own_checkout_although_the_program_lay_outside(root, tmp_path) -> None:
    """Its paths begin at the repository, and not at the folder that has both."""
    write(tmp_path, {"a b/.git/HEAD": "", "programs/db": "", "second/db.toml": ""})
    run = stored(root, "{}/../programs/db", opened=["../programs/db"])
    scenario = Scenario(workload="set", system=str(root / "db.toml"))

    test = write_test(run, scenario, Cause("set", "lost"))
    copied = runpy.run_path(shutil.copy(test, tmp_path / "second"))
    (root / "db.toml").unlink()

    assert read_project(run.path).root == str(tmp_path)
    assert copied["PROJECT"] == tmp_path / "second"
    assert 'system = "./db.toml"' in copied["SCENARIO"]
    assert runpy.run_path(str(test))["PROJECT"] == run.path / "project/a b"


@pytest.mark.parametrize("text", ['""" \\N \\user', "''' {x} \x1b", "caf\xe9'"])
def test_any_text_makes_a_test_that_is_python(tmp_path, text) -> None:
    """It may stand in the name of the failure, of a folder or of an option."""
    write(tmp_path / "DOM\\user", {"db.toml": ""})
    run = stored(tmp_path / "DOM\\user", run=tmp_path / "DOM\\user/run")
    scenario = Scenario(workload="set", system="/x/db.toml", options={"o": text})

    source = write_test(run, scenario, Cause(text, text)).read_text()

    assert ast.parse(source).body
    assert 'system = "./db.toml"' in source


def test_a_package_of_python_has_one_hash(tmp_path) -> None:
    """It changes with any module that was imported, and with no other."""
    write(tmp_path, {f"site-packages/raft/{name}.py": name for name in "ab"})
    opened = [str(tmp_path / "site-packages/raft/a.py")]
    before = library_hashes(opened)

    write(tmp_path, {"site-packages/raft/b.py": "edited"})
    assert library_hashes(opened) == before
    write(tmp_path, {"site-packages/raft/a.py": "edited"})
    assert library_hashes(opened)["library raft"] != before["library raft"]


def test_an_absolute_path_to_the_original_is_pointed_out(root, tmp_path) -> None:
    """Otherwise a user would edit a copy that never runs."""
    write(root, {"db": "", "db.toml": f'command = ["{root}/db"]'})
    run = stored(root, "{}/db")
    shutil.copytree(root, tmp_path / "mine")

    assert "warning" not in str(choose_copy(run).describe())
    assert f"names files in {root}" in choose_copy(run, "mine/db.toml").describe()[-1]


def test_a_run_shrunk_with_an_edited_kept_copy_goes_on_using_that(root) -> None:
    """The user mends the copy that already has the added print."""
    run = stored(root)
    shutil.rmtree(root)
    write(run.path / "project", {"db.toml": "edited"})
    shrunk = stored(run.path / "project", run=run.path / "shrunk")

    assert find_project(shrunk.path / "test_shrunk.py", "db.toml") == run.path / "project"


def test_files_that_a_user_puts_into_the_run_are_found(root) -> None:
    """A run that passed has no copy of them."""
    write(root, {"db": ""})
    run = stored(root, "{}/db")
    shutil.rmtree(run.path / "project")
    shutil.copytree(root, run.path, dirs_exist_ok=True)
    shutil.rmtree(root)

    assert choose_copy(run).system == str(run.path / "db.toml")
