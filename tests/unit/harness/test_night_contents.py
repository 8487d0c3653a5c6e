"""Which changes on the disk a night takes for a change of the program."""

import subprocess
import time
from pathlib import Path

import pytest

from reprise.cluster.systems.compose import engine
from reprise.cluster.worlds.hosts.docker.system_image import ImageSource
from reprise.commands.campaign.nightly import exploration
from reprise.commands.campaign.nightly.contents import ContentsGatherer, PlanBuild
from reprise.commands.campaign.nightly.loading import build_and_load
from reprise.commands.campaign.project.keeping import UsedFiles, project_of
from reprise.harness.records.crash_causes import FOR_LACK_OF_TIME, Exploration
from reprise.harness.records.night_contents import Contents
from reprise.harness.records.night_evidence import TestedProgram
from reprise.harness.records.night_plan import Explore, PlanEntry
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import Scenario

PACKAGE = "env/site-packages/lib"
OPENED = [".", "app", "app/api.py", "sql", f"{PACKAGE}/a.py", ".cache/x", "store/old"]
FILES = ["chaos/db.toml", "app/api.py", "app/lazy.py", "sql/1", ".cache/x", "store/old"]


def write(root: Path, name: str, text: str | None) -> None:
    (root / name).parent.mkdir(parents=True, exist_ok=True)
    if text is None:
        (root / name).unlink()
    else:
        (root / name).write_text(text)


@pytest.fixture
def root(tmp_path) -> Path:
    for name in (*FILES, f"{PACKAGE}/a.py", f"{PACKAGE}/b.py"):
        write(tmp_path, name, "")
    return tmp_path


def night(root: Path, opened: list[str], *known: Contents, image="", began_ns=0) -> Contents:
    watched = [str(root / name) for name in opened]
    used = UsedFiles(watched=watched, is_observed=bool(opened), began_ns=began_ns)
    scenario = Scenario(workload="set", system=str(root / "chaos/db.toml"))
    gatherer = ContentsGatherer(known, [root / "store"])
    gatherer.add_run(
        RunResult.from_json({"system": "db"}), project_of(scenario, used, root / "store/run")
    )
    if image:
        gatherer.add_images({ImageSource(dockerfile=str(root / "Dockerfile")): image})
    return gatherer.contents()


@pytest.mark.parametrize(
    ("name", "text", "also_opened", "is_change"),
    [
        ("app/api.py", "fix", [], True),
        ("app/api.py", None, [], True),
        ("app/new/plugin.py", "", ["app/new/plugin.py"], True),
        ("sql/2", "", [], True),
        ("sql/1", None, [], True),
        (f"{PACKAGE}/b.py", "fix", [], True),
        ("app/unused.py", "", ["app/lazy.py", f"{PACKAGE}/b.py"], False),
        (f"{PACKAGE}/__pycache__/b.cpython-311.pyc", "code", [], False),
        ("sql/README.md", "", [], False),
        ("sql/1~", "", [], False),
        ("sql/1.orig", "", ["sql/1.orig"], True),
        ("output.txt", "", [], False),
        (".cache/x", "other", [], False),
        ("store/old", "other", [], False),
    ],
)
def test_only_what_nodes_use_is_a_change(root, name, text, also_opened, is_change) -> None:
    """That another seed opens more files is none."""
    before = night(root, OPENED)
    write(root, name, text)

    assert bool(night(root, OPENED + also_opened, before).changes_from(before)) is is_change


@pytest.mark.parametrize("module", ["tool.py", "tool/__init__.py"])
def test_a_folder_in_which_python_looks_in_vain_is_no_part_of_the_program(root, module) -> None:
    """An editable install puts such a folder on the path, as the checkout of Reprise does."""
    write(root, f"beside/{module}", "")
    before = night(root, [*OPENED, "beside"])
    write(root, "beside/pyproject.toml", "new")

    assert not night(root, [*OPENED, "beside"], before).changes_from(before)


def test_installed_data_is_no_executable_whatever_its_mode(root) -> None:
    """Such a file may differ on each machine."""
    for name, text in {"pyvenv.cfg": "", "hosts": "127.0.0.1", "tool": "#!/bin/sh"}.items():
        write(root, f"env/{name}", text)
        (root / "env" / name).chmod(0o755)

    assert [*night(root, ["env/hosts", "env/tool"]).installed] == [str(root / "env/tool")]


def test_a_file_that_a_run_writes_does_not_count(root) -> None:
    """It has changed since the run began."""
    contents = night(root, ["sql/1"], began_ns=time.time_ns() - 60 * 10**9)

    assert (contents.written, [*contents.files]) == (["../sql/1"], ["db.toml"])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "is_change"),
    [("app/lazy.py", True), ("new.go", True), ("README.md", False), ("store/old", False)],
)
def test_tracked_files_stand_for_what_is_not_observed(root, name, is_change) -> None:
    """The new id of an image that was built again is no change."""
    subprocess.run(["sh", "-c", "git init -q && git add ."], cwd=root, check=True)
    before = night(root, [], image="sha256:1")
    write(root, name, "edited")
    subprocess.run(["git", "add", "."], cwd=root, check=True)

    assert bool(night(root, [], before, image="sha256:2").changes_from(before)) is is_change


def test_a_memory_without_contents_is_compared_as_its_release_did(root) -> None:
    """To know more about a program is no change."""
    earlier, contents = TestedProgram({"db.toml": "1"}), night(root, OPENED)

    assert not TestedProgram({"db.toml": "1"}, contents=contents).differs_from(earlier)
    assert TestedProgram({"db.toml": "2"}, contents=contents).differs_from(earlier)


@pytest.mark.parametrize(("left_out", "clean"), [([], 1), ([f"losses, {FOR_LACK_OF_TIME}"], 0)])
def test_an_exploration_that_lacked_time_is_not_clean(root, monkeypatch, left_out, clean) -> None:
    """The loss that shows a cause may be among those that it has left out."""
    monkeypatch.chdir(root)
    step = PlanEntry(
        name="db",
        kind="explore",
        budget_s=1,
        expect="valid",
        keep_going=True,
        fresh=True,
        scenarios=(),
        explore=Explore(run="true", check="true"),
    )
    found = Exploration(
        valid=True,
        name="db",
        operations=1,
        states=1,
        tried={},
        failures=0,
        causes=[],
        left_out=left_out,
    )

    assert exploration._observation(step, found, [], root / "store", []).search.clean == clean


def test_an_image_of_the_plans_build_counts_by_its_sources(root) -> None:
    """That holds in a night whose build finds it in the cache too. Others count themselves."""

    def tonight(app: str, made: list[str], *known: Contents, redis: str = "7") -> Contents:
        gatherer = ContentsGatherer(known, [], build=PlanBuild(root, frozenset(made)))
        gatherer.add_images({ImageSource(image="app"): app, ImageSource(image="redis"): redis})
        return gatherer.contents()

    subprocess.run(["sh", "-c", "git init -q && git add ."], cwd=root, check=True)
    first = tonight("1", ["1"])

    assert tonight("2", ["2"], first) == tonight("2", [], first) == first
    assert tonight("2", ["2"], first, redis="8").changes_from(first)
    write(root, "app/api.py", "fix")
    assert tonight("3", ["3"], first).changes_from(first)


def test_an_image_counts_by_its_layers_and_settings(monkeypatch) -> None:
    """Its id may change without them."""
    classic = {"RootFS": {"Layers": ["a"]}, "Config": {"Cmd": ["db"], "User": "", "Image": "x"}}
    images = {
        "sha256:1": classic,
        "sha256:2": classic | {"Config": {"Cmd": ["db"]}},
        "sha256:3": classic | {"Config": {"Cmd": ["db", "--fsync"]}},
        "sha256:4": classic | {"RootFS": {"Layers": ["b"]}},
    }
    monkeypatch.setattr("reprise.cluster.systems.compose.image_content.inspected", images.get)

    def tonight(image: str, *known: Contents) -> Contents:
        gatherer = ContentsGatherer(known, [])
        gatherer.add_images({ImageSource(image="db"): image})
        return gatherer.contents()

    def have_changed(before: Contents) -> list[bool]:
        return [bool(tonight(image, before).changes_from(before)) for image in images]

    assert have_changed(tonight("sha256:1")) == [False, False, True, True]


def test_an_image_that_a_build_has_only_pulled_is_not_its_own(monkeypatch) -> None:
    """Docker prints local times."""
    listed = "built 1970-01-01 01:01:40 +0100 CET\npulled 1970-01-01 01:01:39 +0100 CET\n"
    monkeypatch.setattr(engine, "output_of", lambda _command: listed)

    assert engine.images_made_since(100.5) == {"built"}


def test_the_output_of_a_build_shows_the_variables_that_a_system_keeps(root, monkeypatch) -> None:
    """Others are masked, also in the words of its failure."""
    monkeypatch.setenv("LISTED", "dummy-1a2b3c4d")
    monkeypatch.setenv("OTHER", "dummy-5e6f7g8h")
    keys = 'command = ["true"]\nprotocol = "etcd"\nkeep_variables = ["LISTED"]'
    write(root, "db.toml", f"[system]\n{keys}")
    plan = 'name = "n"\nbuild = "echo $LISTED $OTHER; false"\n[[entries]]\nname = "e"\n'
    plan += 'search = "set"\nbudget = "1m"\nscenario.system = "./db.toml"'

    loaded, built = build_and_load(root / "plan", plan, {}, print)

    assert built.output == "dummy-1a2b3c4d ***\n"
    assert built.failure.endswith("dummy-1a2b3c4d ***")
    assert loaded.keep_variables == {"LISTED"}
