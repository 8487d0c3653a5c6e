"""``reprise guard`` judges changes of a small server, whose nights have seen a bug come and go."""

import json
import shlex
import shutil
import signal
import subprocess
import xml.etree.ElementTree as ET
from pathlib import Path

import pytest
from tally_checkout import (
    COMMAND,
    HARMLESS,
    IN_CHECKPOINT,
    REFUSES,
    REPLAYS,
    TORN_WRITE,
    Checkout,
    bugs,
)

pytestmark = [pytest.mark.slow, pytest.mark.real, pytest.mark.long("nights")]

ENDS_EACH_RUN = ("    if (f && fread(", '    if (f) DIE("no\\n"); if (f && fread(')


@pytest.fixture(scope="module")
def after_fix(tmp_path_factory):
    """The bug `name` is fixed in the commit `base`."""
    checkout = Checkout(tmp_path_factory.mktemp("guarded"), [*IN_CHECKPOINT, *TORN_WRITE])
    checkout.commit("Guilty", REPLAYS)
    checkout.night()
    checkout.base = checkout.commit("Mend", REPLAYS[::-1])
    checkout.night()
    [(checkout.name, (state, _))] = bugs(checkout).items()
    assert state == "fixed"
    return checkout


@pytest.fixture
def checkout(after_fix):
    yield after_fix
    after_fix.git("reset", "-q", "--hard", after_fix.base)


def guard(checkout, base, store=None):
    """Return the exit code, the result, and the state of each bug by its name."""
    words = ["guard", "plan.toml", "--base", base, "--store", store or checkout.store, "--json"]
    done = subprocess.run(
        [*COMMAND, *words, "--budget", "1h"],  # so the reproducers end on any machine
        cwd=checkout.folder,
        stdout=subprocess.PIPE,
        text=True,
        check=False,
    )
    print(done.stdout)  # noqa: T201 - shown if the test fails
    result = json.loads(done.stdout.splitlines()[-1])
    states = {check["name"]: check["state"] for check in result["checks"] if check["kind"] == "bug"}
    return done.returncode, result, states


def added_lines(result):
    hunks = result["checks"][0]["cure"]["hunks"]
    return [line["text"] for hunk in hunks for line in hunk["lines"] if line["sign"] == "+"]


def memory_of(checkout):
    files = (path for top in ("memory", "nights") for path in (checkout.store / top).rglob("*"))
    return {path: path.stat().st_mtime_ns for path in files}


def test_a_fixed_bug_that_is_back_is_named_with_its_hunk(checkout):
    """That is not committed yet, and stays so. The nights learn nothing of it."""
    checkout.commit("Harmless", HARMLESS[0])
    file = checkout.folder / "tally.c"
    file.write_text(file.read_text().replace(*REPLAYS).replace(*HARMLESS[1]))
    before = memory_of(checkout), checkout.git("status", "--porcelain")

    code, result, states = guard(checkout, checkout.base)

    assert (code, states) == (1, {checkout.name: "back"})
    assert [line.strip() for line in added_lines(result)] == [REPLAYS[1]]
    summary = Path(result["folder"], "summary.md").read_text()
    assert f"### Back: {checkout.name}" in summary
    assert "guilty hunk: tally.c:69" in summary
    [failed] = ET.parse(Path(result["folder"], "junit.xml")).findall(".//*[failure]")
    assert failed.get("name").startswith(checkout.name)
    assert (memory_of(checkout), checkout.git("status", "--porcelain")) == before
    replay = [*COMMAND, *shlex.split(result["checks"][0]["command"])[1:]]
    assert subprocess.run(replay, cwd=checkout.folder, check=False).returncode == 0


def test_ctrl_c_keeps_what_has_shown(checkout):
    """Ctrl-C comes during the test of the base, so the bug is listed as unknown."""
    checkout.commit("Guilty", REPLAYS)
    words = ["guard", "plan.toml", "--base", checkout.base, "--store", checkout.store, "--json"]
    with subprocess.Popen(
        [*COMMAND, *words, "--budget", "1h"],
        cwd=checkout.folder,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        # In the background of a shell, the guard would inherit that Ctrl-C is ignored.
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),  # noqa: PLW1509
    ) as process:
        assert any("testing whether the base has it too" in line for line in process.stderr)
        process.send_signal(signal.SIGINT)
        result = json.loads(process.communicate()[0].splitlines()[-1])

    states = {check["name"]: check["state"] for check in result["checks"]}
    assert (process.returncode, result["grade"]) == (130, "unknown")
    assert states == {checkout.name: "unknown", "interrupted": "unknown", "crash": "not tested"}
    assert f"replay {checkout.name}" in Path(result["folder"], "summary.md").read_text()


def test_a_harmless_change_passes_although_the_base_has_a_bug(checkout):
    """No night knows that bug yet."""
    base = checkout.commit("On the base", REFUSES)
    checkout.commit("Harmless", *HARMLESS)

    code, _, states = guard(checkout, base)

    assert code == 0
    assert "on the base" in states.values()


def test_a_harmless_change_passes_with_clean_runs_of_the_fixed_bug(checkout):
    """The base branch has moved on to a bug that the change does not have."""
    branch = checkout.commit("Later on the base", REPLAYS)
    checkout.git("reset", "-q", "--hard", checkout.base)
    checkout.commit("Harmless", *HARMLESS)

    code, result, states = guard(checkout, branch)

    assert (code, states) == (0, {checkout.name: "still fixed"})
    assert result["base"]["id"] == checkout.base


def test_a_new_bug_is_named_with_its_hunk(checkout):
    """A later commit of the change is harmless."""
    checkout.commit("Guilty", REFUSES, HARMLESS[0])
    checkout.commit("Harmless", HARMLESS[1])

    code, result, _ = guard(checkout, checkout.base)

    assert (code, result["checks"][0]["state"]) == (1, "new")
    assert "passed" not in [check["state"] for check in result["checks"]]
    [line] = added_lines(result)
    assert REFUSES[1].strip() in line


def test_a_base_that_does_not_build_is_unknown(checkout):
    """The failure may be that of the base, or not."""
    base = checkout.commit("Broken", ("= 5381", "= = 5381"))
    checkout.commit("Guilty", ("= = 5381", "= 5381"), REPLAYS)

    code, result, states = guard(checkout, base)

    assert (code, states) == (2, {checkout.name: "unknown"})
    assert "does not build" in result["checks"][0]["words"]


def test_a_guard_without_the_memory_does_not_pass(checkout, tmp_path):
    """It has tested no past bug."""
    code, result, _ = guard(checkout, checkout.base, tmp_path)

    assert (code, result["checks"][0]["name"]) == (2, "memory")


def test_an_open_bug_that_ends_each_run_neither_fails_a_change_nor_hides_a_return(
    checkout, tmp_path, monkeypatch
):
    """The reproducer of the fixed bug is repeated without the hunk of the open one."""
    store = shutil.copytree(checkout.store, tmp_path / "store", symlinks=True)
    monkeypatch.setattr(checkout, "store", store)
    checkout.commit("Open", ENDS_EACH_RUN)
    checkout.night()
    [open_bug] = bugs(checkout).keys() - {checkout.name}
    base = checkout.commit("After the night", HARMLESS[0])

    checkout.commit("Harmless", HARMLESS[1])
    harmless = guard(checkout, base)
    checkout.commit("Guilty", REPLAYS)
    guilty = guard(checkout, base)

    assert harmless[::2] == (0, {open_bug: "on the base", checkout.name: "still fixed"})
    assert guilty[::2] == (1, {open_bug: "on the base", checkout.name: "back"})
