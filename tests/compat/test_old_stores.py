"""What any release has stored opens whole, with the verdicts that it had, and stays as it was."""

import json
import shutil

import msgspec
import pytest
from releases import HERE, hashes, only, unpacked, unpacked_store

import reprise
from reprise.commands.campaign.subjects.known_names import known
from reprise.commands.cli.error_handling import run_command
from reprise.harness.records.coverage_files import read_coverage
from reprise.harness.records.crash_causes import read_cause
from reprise.harness.records.failure_cause import causes_of
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.night_memory import read_memory
from reprise.harness.records.project import read_project
from reprise.harness.records.shrunk import ShrunkFiles
from reprise.harness.scenario import load_scenario
from reprise.harness.store import RunFolder
from reprise.harness.version import FORMAT
from reprise.reports.loading import read_run
from reprise.reports.page import render
from reprise.reports.shrink_page import write_shrink_page
from reprise.reports.site.causes import newest_causes
from reprise.reports.site.server import make_app

pytestmark = pytest.mark.slow

ARCHIVES = sorted(path.name.removesuffix(".tar.gz") for path in HERE.glob("*.tar.gz"))


@pytest.fixture(autouse=True)
def _in_the_project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def stored_in(folder):
    return json.loads((folder / "results.json").read_text())


def assert_run_opens(run):
    stored, results = stored_in(run.path), run.read_results()
    verdicts = {name: checker["valid"] for name, checker in stored["checkers"].items()}

    assert (results.valid, results.format) == (stored["valid"], FORMAT)
    assert {name: checker.valid for name, checker in results.checkers.items()} == verdicts
    assert len(results.evidence) == len(stored["evidence"])
    assert results.facts.items() >= stored["facts"].items()
    assert bool(causes_of(results)) is (results.valid is False)
    assert run.read_history().operations
    assert len(run.read_trace()) == len(run.trace.read_text().splitlines())
    assert run.read_tape() is not None
    names = known()  # the user's own workload need not be loaded for this
    names = msgspec.structs.replace(names, workloads=names.workloads | {results.workload})
    assert load_scenario(run.read_scenario(), names).seed == results.seed
    assert (read_coverage(run) is not None) is (run.path / "coverage.json").exists()
    assert (read_project(run.path) is not None) is (run.path / "project.json").exists()
    word = {True: "valid", False: "invalid"}.get(results.valid, "unknown")
    assert f'class="verdict {word}' in render(read_run(run))


def assert_night_opens(night):
    stored = stored_in(night.path)

    assert night.read_results()["counts"] == stored["counts"]
    assert len(night.progress().outcomes) == len(stored["entries"])
    assert {*reprise.load_nights(night.store).entry} == {
        entry["name"] for entry in stored["entries"]
    }


def assert_memory_opens(newest):
    stored, plan = stored_in(newest.path), newest.path.parent.name
    failed = {entry["name"] for entry in stored["entries"] if entry["grade"] == "failed"}
    causes = read_memory(newest.store, plan).causes
    listed = newest_causes(newest.store, plan)

    assert {cause.entry for cause in causes if cause.state != "accepted"} == failed
    assert all((newest.store / cause.example.run).is_dir() for cause in causes)
    assert len(listed.causes if listed else ()) == len(stored.get("causes", ()))


@pytest.mark.parametrize("name", ARCHIVES)
def test_an_archive_opens_whole_with_its_verdicts_and_is_not_changed(name, tmp_path):
    """That holds for runs, checks, explorations and nights, and for their pages."""
    store = unpacked(name, tmp_path)
    before = hashes(tmp_path)
    site = make_app(store).test_client()
    nights = [*store.glob("nights/*/*/")]
    others = [file.parent for file in store.glob("*/2*/results.json")]
    assert nights
    assert others

    for folder in nights:
        assert_night_opens(NightFolder(folder))
    for plan in store.glob("nights/*/"):
        assert_memory_opens(NightFolder(max(plan.glob("*/"))))
    for folder in others:
        if (folder / "scenario.toml").exists():
            assert_run_opens(RunFolder(folder))
        assert reprise.load(folder).data["valid"] == stored_in(folder)["valid"]
    for file in store.glob("*/2*/shrunk/results.json"):
        assert_run_opens(RunFolder(file.parent))
    for folder in store.glob("*/2*/cause-*"):
        stored = json.loads((folder / "cause.json").read_text())["cause"]
        assert read_cause(folder).cause.symptom == stored["symptom"]
    index = site.get("/").text
    for folder in (*nights, *others):
        assert site.get(f"/folder/{folder.relative_to(store)}").status_code == 200, folder
    assert "unfinished</span>" not in index
    assert hashes(tmp_path) == before


@pytest.mark.parametrize(("release", "test"), [("0c2c3e5", "append"), ("620d250", "set-redis")])
def test_the_pages_of_a_shrunk_run_are_written_again(release, test, tmp_path):
    """The commands that take a run take an old one."""
    run = only(unpacked_store(release, tmp_path) / test)
    shrunk = ShrunkFiles(RunFolder(run))
    shrunk.page.unlink(missing_ok=True)

    write_shrink_page(shrunk)

    assert "replays were identical" in shrunk.page.read_text()
    assert run_command(["export", str(run), "--to", "csv"]) == 0


@pytest.mark.parametrize(
    ("release", "run", "valid"),
    [
        ("1", "set/*", True),
        ("c943928d", "set/*", True),
        ("a0d16630", "accepted/*", True),
        ("bb0d2ea6", "missed-kill/*", True),
        ("4a0aa0f5", "open/*", False),
        ("791e0caf", "open/*", False),
    ],
)
def test_a_replay_of_an_old_run_has_its_verdict(release, run, valid, tmp_path, capsys):
    """The run keeps its accepted causes, and its exact fault that never strikes."""
    (folder,) = unpacked_store(release, tmp_path).glob(run)

    assert run_command(["replay", str(folder), "--json", "--quiet"]) == 0

    replay = json.loads(capsys.readouterr().out.splitlines()[-1])
    assert replay["valid"] is replay["valid_before"] is valid


@pytest.mark.long(
    "runs",
    gate=["c943928d-explore-db/*/cause-1-options0", "791e0caf-explore-db/*/cause-1-options1"],
)
@pytest.mark.real
@pytest.mark.parametrize(
    ("release", "folder", "options"),
    [
        ("c943928d", "explore-db/*/cause-1", []),
        ("791e0caf", "explore-db/*/cause-1", []),
        ("da649476", "append-raftstore/*102Z-2", ["--system", "./raft_store/system.py"]),
    ],
)
def test_an_old_crash_state_still_fails_for_its_cause(release, folder, options, tmp_path):
    """The program starts on the stored files. The oldest cause has no message."""
    (state,) = unpacked_store(release, tmp_path).glob(folder)

    assert run_command(["replay", str(state), "--quiet", *options]) == 0


@pytest.mark.long("nights")
@pytest.mark.real
@pytest.mark.parametrize(("release", "deleted"), [("a0d16630", "nights"), ("bb0d2ea6", "memory")])
def test_no_old_cause_is_new_in_the_next_night(release, deleted, tmp_path):
    """The memory alone is enough for that, and so is the night alone."""
    store = unpacked_store(release, tmp_path)
    before = {(cause.entry, cause.signature) for cause in read_memory(store, "small").causes}
    shutil.rmtree(store / deleted)

    assert run_command(["nightly", "plan.toml", "--quiet"]) == 1

    causes = read_memory(store, "small").causes
    marks = {(cause.entry, cause.signature): cause.marks for cause in causes}
    assert {marks[cause] for cause in before} <= {("seen", "seen"), ("accepted", "accepted")}
    assert not [cause for cause in causes if len(cause.marks) == 2 and cause.state == "new"]


@pytest.mark.long("nights")
@pytest.mark.real
def test_a_night_goes_on_from_the_memory_of_release_0_2_0(tmp_path):
    """It writes today's format, and changes nothing that was stored but the memory."""
    store = unpacked_store("791e0caf", tmp_path)
    first_night = only(store / "nights/small").name
    plan = tmp_path / "plan.toml"
    # The search of the store would take minutes. Its cause must be remembered all the same.
    head, replay_bug, _, library = plan.read_text().split("[[entries]]")
    plan.write_text(f"{head}[[entries]]{replay_bug}[[entries]]{library}")
    before = {name: digest for name, digest in hashes(store).items() if name[:7] != "memory/"}

    assert run_command(["nightly", "plan.toml", "--quiet"]) == 1

    causes = read_memory(store, "small").causes
    old = [cause for cause in causes if cause.first_seen.night == first_night]
    night = NightFolder(max((store / "nights/small").iterdir()))
    written = [store / "memory/small/causes.json", night.results]
    written += night.path.glob("steps/*/causes-*.json")
    assert {(cause.entry, cause.state, cause.marks) for cause in old} == {
        ("replay bug", "open", ("seen", "seen")),
        ("store", "open", ("seen", "not seen")),
        ("library", "open", ("seen", "seen")),
    }
    assert old == [*causes]
    assert "error" not in night.read_results()["counts"]
    assert {json.loads(file.read_text())["format"] for file in written} == {FORMAT}
    assert hashes(store).items() >= before.items()


def test_the_memory_of_release_0_3_0_has_its_open_bug_and_its_fixed_one(tmp_path):
    """Each keeps its name, and the open one its guilty commit."""
    store = unpacked_store("50e8cba0", tmp_path)

    bugs = {bug.name: bug for bug in read_memory(store, "small").bugs}

    assert {name: bug.state for name, bug in bugs.items()} == {
        "ivory-goose": "fixed",
        "bold-fox": "new",
    }
    assert "Do not sync" in str(bugs["bold-fox"].blame)
