"""Replay and shrinking of a user's program that was moved, removed or edited since its run."""

from __future__ import annotations

import ast
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from lossy_project import FILES, OPTIONS, add_print, mend, write_project

from reprise.commands.cli import main
from reprise.harness.records.project import read_project
from reprise.harness.store import open_run

pytestmark = [pytest.mark.real, pytest.mark.slow]


@pytest.fixture
def reprise(capsys, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def call(*words: object) -> tuple[int, str, dict]:
        code = main([*map(str, words), "--json"])
        out, error = capsys.readouterr()
        text, _, data = out.rstrip().rpartition("\n")
        return code, text + error, json.loads(data) if data.startswith("{") else {}

    return call


@pytest.fixture
def project(tmp_path) -> Path:
    return write_project(tmp_path / "DOM\\user" / "a project").parents[1]


def failed_run(reprise, project: Path, *more: str, world: str = "sim") -> Path:
    system = project / "chaos/lossy.py"
    code, text, data = reprise("run", "set", "--system", system, "--world", world, *OPTIONS, *more)
    assert code == 1, text
    return Path(data["run"])


def kept(run: Path) -> set[str]:
    files = (run / "project").rglob("*")
    return {file.relative_to(run / "project").as_posix() for file in files if file.is_file()}


@pytest.mark.long("simulator")
def test_an_edited_module_is_named_and_further_seeds_are_tried(reprise, project) -> None:
    """A print leaves the failure and shows in the log; a refused replay leaves that log. After the
    fix no seed fails.
    """
    run = failed_run(reprise, project)
    add_print(project)

    code, text, data = reprise("replay", run)

    assert (code, data["failed"], data["runs"]) == (0, 1, 1)
    assert data["differs"] == ["fingerprint"]  # of the logs
    assert "result:    not fixed" in text
    assert text.startswith("INVALID  set on lossy, seed 1\n  ! set: ")
    assert "the program has changed (src/storage/log.py)" in text
    assert "adding 200000" in Path(data["run"], "nodes/n1/node.log").read_text()

    assert reprise("replay", run, "--system", project / "notes.txt")[0] == 254
    assert "adding 200000" in Path(data["run"], "nodes/n1/node.log").read_text()

    mend(project)
    code, text, data = reprise("replay", run, "--times", 3)

    assert (code, data["changed_files"]) == (2, ["src/storage/log.py"])
    assert text.startswith("VALID  set on lossy")
    assert "failed in 0 of 3 runs" in text
    assert "the fix seems to work (exit code 2: not reproduced); search again" in text
    assert "(in its original place)\n  changed: " in text


@pytest.mark.long("simulator")
def test_a_bug_that_another_seed_shows_is_not_gone(reprise, project) -> None:
    """The edit hides the failure from the seed of the run only."""
    log = project / "src/storage/log.py"
    log.write_text(log.read_text() + "\nprint('luck', os.urandom(8).hex(), flush=True)\n")
    run = failed_run(reprise, project)
    luck = [
        line[5:] for line in (run / "nodes/n1/node.log").read_text().splitlines() if "luck" in line
    ]
    mend(project)
    text = log.read_text().replace("os.fsync(self._file)", "LUCKY and os.fsync(self._file)")
    log.write_text(text.partition("print('luck'")[0] + f"LUCKY = os.urandom(8).hex() in {luck}\n")

    code, text, data = reprise("replay", run)

    assert (code, data["failed"], data["valid"]) == (0, 1, True)
    assert data["runs"] > 1
    assert text.startswith("INVALID")
    assert open_run(run / "passed").read_results().valid is True
    assert open_run(run / "replayed").read_results().seed > 1


@pytest.mark.long("simulator")
def test_the_kept_copy_replays_and_shrinks_where_the_original_is_gone(reprise, project) -> None:
    """The test is Python whatever the folders are called, and has no absolute path."""
    run = failed_run(reprise, project)
    run = run.rename(project.parent / "run")
    shutil.rmtree(project)

    code, _, again = reprise("replay", run)
    _, text, shrunk = reprise("shrink", run)

    assert kept(run) == {*FILES}
    assert (code, again["identical"], again["program_source"]) == (0, True, "kept")
    assert shrunk["failed"] > shrunk["runs"] / 2
    assert "(the copy that the run has kept)" in text
    test = Path(shrunk["test"]).read_text()
    assert ast.parse(test).body
    assert str(project.parents[1]) not in test
    assert reprise("run", "--scenario", run / "shrunk/scenario.toml")[0] == 1


@pytest.mark.long("simulator", gate=["True"])
@pytest.mark.parametrize("has_record", [True, False])
def test_a_run_replays_from_a_zip_that_has_lost_the_modes(reprise, project, has_record) -> None:
    """Earlier releases did not record which files are programs."""
    server, system = project / "src/server.py", project / "chaos/lossy.py"
    server.write_text(f"#!{sys.executable} -S{server.read_text()}")
    server.chmod(0o755)
    system.write_text(system.read_text().replace('sys.executable, "-S", ', ""))
    run = failed_run(reprise, project)
    if not has_record:
        record = json.loads((run / "project.json").read_text())
        assert record.pop("executable") == ["src/server.py"]
        (run / "project.json").write_text(json.dumps(record))
    shutil.unpack_archive(shutil.make_archive("artifact", "zip", run), "unpacked")
    shutil.rmtree(project)
    assert not os.access("unpacked/project/src/server.py", os.X_OK)

    code, text, again = reprise("replay", "unpacked")

    assert (code, again.get("identical")) == (0, True), text
    assert not os.access("unpacked/project/src/storage/log.py", os.X_OK)


def test_a_flag_keeps_only_hashes(reprise, project) -> None:
    """No file of the project is in the run, and a replay without the original says what to do."""
    run = failed_run(reprise, project, "--no-keep-program")
    moved = project.rename(project.with_name("moved"))

    code, text, _ = reprise("replay", run)

    assert [*run.rglob("*.py")] == []
    assert read_project(run).files.keys() == FILES.keys()
    assert (code, "give your copy with --system FILE" in text) == (254, True)
    assert reprise("replay", run, "--system", moved / "chaos/lossy.py")[2]["identical"]
    assert [*run.rglob("*.py")] == []


@pytest.mark.long("simulator")
def test_a_library_that_took_no_part_is_no_reason_for_a_difference(reprise, project) -> None:
    """SQLite is the reference cluster's; the C library is the program's."""
    run = open_run(failed_run(reprise, project))
    results = run.read_results().replace(fingerprint="0")

    def replay_with(name: str) -> tuple[int, str, dict]:
        assert name in results.environment
        run.write_results(results.replace(environment=results.environment | {name: "older"}))
        return reprise("replay", run.path)

    assert replay_with("sqlite")[2]["other_environment"] == {}
    code, text, _ = replay_with("library libc.so.6")
    assert (code, "library libc.so.6 was older" in text) == (0, True)


@pytest.mark.long("simulator")
def test_a_run_in_real_time_travels_too(reprise, project, require) -> None:
    """Its imports are found without tracing. The fix of the kept copy is named."""
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    run = failed_run(reprise, project, "--rate", "100", world="local")
    assert kept(run) == {*FILES}
    shutil.rmtree(project)
    mend(run / "project")

    code, text, data = reprise("replay", run, "--times", 1)

    assert (code, data["program_source"]) == (2, "kept")
    assert "changed:   src/storage/log.py" in text
    assert "failed in 0 of 1 run" in text
    assert "serving" in Path(data["run"], "nodes/n1/node.log").read_text()


@pytest.mark.long("simulator")
def test_a_program_that_an_option_names_travels_too(reprise, tmp_path) -> None:
    """The system ships with Reprise, and the node is the user's."""
    examples = Path(__file__).parents[2] / "examples/maelstrom"
    shutil.copytree(examples, tmp_path / "my node")
    scenario = tmp_path / "my node/lost-broadcast.toml"
    code, text, data = reprise("run", "--scenario", scenario, "--world", "sim", "--rate", 10)
    assert code == 1, text
    shutil.rmtree(tmp_path / "my node")

    code, _, again = reprise("replay", data["run"])

    assert kept(Path(data["run"])) == {"broadcast.py"}
    assert (code, again["identical"], again["program_source"]) == (0, True, "kept")


@pytest.mark.long("simulator")
def test_a_simulated_system_imports_what_pytest_can(project) -> None:
    """Its module lies in a folder that only pytest has on its path."""
    system = project / "chaos/lossy.py"
    system.write_text("import shared_ports\n" + system.read_text())
    (project / "shared_ports.py").write_text("PORT = 7000\n")
    call = (
        "chaos.run('set', system='chaos/lossy.py', world='sim', nemesis=['none'], time_limit_s=1)"
    )
    (project / "test_it.py").write_text(f"def test_it(chaos):\n    {call}\n")
    words = [sys.executable, "-m", "pytest", "-p", "reprise", "test_it.py"]

    done = subprocess.run(words, cwd=project, capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stdout
    assert "shared_ports.py" in read_project(project / "store/latest").files


def test_the_verdict_names_large_values(reprise, project) -> None:
    """A search draws them, and they may be why a run fails."""
    run = failed_run(reprise, project, "-o", "value_bytes=300")

    assert open_run(run).read_results().system_options == {"value_bytes": 300}


@pytest.mark.long("simulator")
def test_a_private_run_stays_private_and_keeps_the_notes_of_its_owner(reprise, project) -> None:
    """The simulator copies its files into the folder, and a replay replaces that of the last."""
    scenario = failed_run(reprise, project) / "scenario.toml"
    scenario.chmod(0o600)
    run = Path(reprise("run", "--scenario", scenario)[2]["run"])
    assert run.stat().st_mode & 0o077 == 0

    reprise("replay", run)
    (run / "replayed/notes.txt").write_text("mine")

    assert reprise("replay", run)[0] == 0
    assert [file.name for file in run.glob("saved-*/replayed/*")] == ["notes.txt"]
