"""A bug that an earlier release has found stays found after an upgrade.

Each ``bug_RELEASE.tar.gz`` is a project after one ``reprise nightly plan.toml`` of that release,
with the regression test that the night has written. The tests ``..._by_4a0aa0f5.py`` come from
shrinking the same runs with that release, and so they have an option that is gone.
"""

import runpy
from pathlib import Path
from typing import NamedTuple

import pytest
from releases import unpacked

from reprise.commands.campaign.nightly import night
from reprise.commands.campaign.nightly.entry_budget import run_within_budget
from reprise.commands.cli.error_handling import run_command
from reprise.harness.records.night_memory import read_memory

pytestmark = [pytest.mark.slow, pytest.mark.real]


class Bug(NamedTuple):
    """The `wrong` text in a `file`, its mend, a part of its finding, and who has found it."""

    file: str
    wrong: str
    right: str
    finding: str
    version: str

    def fix(self):
        file = Path(self.file)
        file.write_text(file.read_text().replace(self.wrong, self.right))

    def edit_harmlessly(self):
        file = Path(self.file)
        file.write_text(f"print('starting')\n{file.read_text()}")


LOST, TWICE = "no later read contains it", "took effect more than once"
LATER_SEED = 1_800_000_000
"""Only a seed above those of the stored nights counts as a new run."""
INCREMENT, IS_DONE = 'Redis()("HINCRBY"', 'Redis()("HEXISTS", "done", job)'
BUGS = {
    "912d6c69": Bug("mydb_server.py", "pass  # no fsync", "os.fsync(log)", LOST, "55d47d9a0db2"),
    "bb0d2ea6": Bug("shop.py", INCREMENT, f"{IS_DONE} or {INCREMENT}", TWICE, "a6763a362354"),
    "4a0aa0f5": Bug("mydb_server.py", "[:-1]", "", LOST, "1b17d46d4c4f"),
}


@pytest.fixture(params=BUGS)
def bug(request, tmp_path, monkeypatch, require):
    """The bug of a project, which is unpacked into the current folder."""
    require("redis", "keeps the jobs of the application")
    unpacked(f"bug_{request.param}", tmp_path)
    monkeypatch.chdir(tmp_path)
    return BUGS[request.param]


def cause_after_a_night():
    exit_code = run_command(["nightly", "plan.toml", "--quiet"])
    [cause] = read_memory(Path("store"), "team").causes
    assert exit_code == (0 if cause.state == "fixed" else 1)
    return cause


def failed_run():
    [run] = Path("store").glob("*-*/*")
    return str(run)


@pytest.mark.long("nights")
def test_an_old_regression_test_fails_with_its_bug_and_passes_without_it(bug, tmp_path):
    """A harmless edit does not turn it green."""
    files = sorted(tmp_path.glob("test_shrunk*.py"))
    tests = [runpy.run_path(str(file))["test_the_failure_is_gone"] for file in files]
    assert tests

    bug.edit_harmlessly()
    for test in tests:
        with pytest.raises(AssertionError, match=bug.finding):
            test(tmp_path / "store")

    bug.fix()
    for test in tests:
        test(tmp_path / "store")


@pytest.mark.long("nights")
def test_an_old_cause_stays_open_after_a_harmless_edit_until_it_is_fixed(bug):
    """The first night measures the rate of its reproducer anew."""
    plan = Path("plan.toml")
    plan.write_text(plan.read_text().replace('"100s"', '"0s"') + "scenario.seed = 1\n")
    bug.edit_harmlessly()
    cause = cause_after_a_night()
    assert (cause.state, cause.marks, cause.reproducer.hits) == ("open", ("seen", "seen"), 5)

    bug.fix()
    assert cause_after_a_night().state == "fixed"


@pytest.mark.long("nights")
@pytest.mark.parametrize("bug", ["bb0d2ea6"], indirect=True)
def test_the_old_rate_of_a_reproducer_proves_no_fix(bug, monkeypatch):
    """With that rate two clean runs would do. The old rate of the entry proves none either."""

    def with_a_later_seed(step, _seed_from_the_clock, *arguments, **options):
        return run_within_budget(step, LATER_SEED, *arguments, **options)

    # A seed in the plan would make it another kind of entry, whose runs do not count.
    monkeypatch.setattr(night, "run_within_budget", with_a_later_seed)
    bug.fix()

    cause = cause_after_a_night()

    assert (cause.state, cause.search.clean) == ("open", 0)
    assert cause.reproducer.clean > 2
    page = max(Path("store/nights/team").glob("*/index.html")).read_text()
    assert "has not failed since Reprise was upgraded" in page


@pytest.mark.parametrize("bug", ["912d6c69", "bb0d2ea6"], indirect=True)
def test_a_replay_finds_the_old_cause_and_names_the_version_that_made_the_run(bug, capsys):
    """Today's rules make another run of the same seed."""
    assert run_command(["replay", failed_run()]) == 0

    printed = capsys.readouterr()
    assert bug.finding in " ".join(printed.out.split())
    assert f"made by 0.1.0+{bug.version}" in printed.err


@pytest.mark.long("nights")
@pytest.mark.parametrize("bug", ["912d6c69"], indirect=True)
def test_a_replay_confirms_a_fix_only_once_this_release_has_shrunk_the_run(bug, capsys):
    """Until then it is not known whether this release can show the bug at all."""
    bug.fix()
    replay = ["replay", failed_run(), "--system", "./mydb.py", "--times", "2"]

    assert run_command(replay) == 2
    assert "unknown: Reprise has changed too" in capsys.readouterr().out

    assert run_command(["shrink", failed_run(), "--budget", "1h", "--jobs", "1"]) == 0
    assert f"made by 0.1.0+{bug.version}" in capsys.readouterr().err

    assert run_command(replay) == 2
    assert "the fix seems to work" in capsys.readouterr().out
