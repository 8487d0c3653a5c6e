"""Bisection with real git and made-up runs, and the rule for how many runs are enough."""

import random
import shutil
import subprocess
from math import inf
from pathlib import Path

import msgspec
import pytest

from reprise.commands.campaign.bisect import rules
from reprise.commands.campaign.bisect.bisection import bisect
from reprise.commands.campaign.bisect.clone import cloned
from reprise.commands.campaign.bisect.commit_runs import CommitRequest
from reprise.commands.campaign.bisect.commit_tester import CommitTester
from reprise.commands.campaign.bisect.history import History, commit_range
from reprise.commands.campaign.bisect.reverts import Reverts
from reprise.commands.campaign.bisect.rules import mark_of
from reprise.commands.campaign.run.cutting_off import OutOfTime
from reprise.harness.checkers.signature import Cause
from reprise.harness.errors import UserMistake
from reprise.harness.records import bisection
from reprise.harness.records.bisection import Runs
from reprise.harness.records.confidence import chance_of_missing, clean_runs_needed

pytestmark = pytest.mark.slow

RUNS = {
    "g": Runs(clean=9),
    "B": Runs(hits=8),
    "m": Runs(masked=6),
    "x": Runs(error="no build"),
    "f": Runs(clean=1, with_fewer_faults=25),
    "r": Runs(without_rule=6),
    "w": Runs(clean=9, masked=1, similar="the same in other words"),
}


@pytest.fixture(scope="module")
def repository(tmp_path_factory):
    folder = tmp_path_factory.mktemp("repository")
    git = ["git", "-C", folder, "-c", "user.name=test", "-c", "user.email=test@localhost"]
    subprocess.run([*git, "init", "-q"], check=True)
    for number in range(8):
        subprocess.run([*git, "commit", "-q", "--allow-empty", "-m", str(number)], check=True)
    return folder


def bisected(repository, letters, likely=(), good=0, older=None):
    """Bisect the first commits, which have the `RUNS` of their letters; ? ends the budget."""
    history = History(repository)
    commits = history.between([], "HEAD")[::-1]

    def run(commit, needed):
        runs = RUNS.get(letters[commits.index(commit)])
        if runs is None:
            raise OutOfTime
        mark = mark_of(runs, needed or 1)
        return bisection.TestedCommit(commit=commit, subject="", mark=mark, runs=runs, log="")

    ends = commits[good], commits[len(letters) - 1]
    older = older and [commits[number] for number in older]
    return bisect(history, ends, run, [commits[number] for number in likely], older)


@pytest.mark.parametrize(
    ("letters", "end", "candidates"),
    [
        ("gB", "found", "1"),
        ("gBBBBBBB", "found", "1"),
        ("gggggggB", "found", "7"),
        ("gxmxgBmB", "found", "5"),
        ("xgggBBBB", "found", "4"),
        ("gggmxBBB", "skipped", "543"),
        ("gfBB", "skipped", "21"),
        ("grBB", "skipped", "21"),
        ("gwBB", "skipped", "21"),
        ("xBBBBBBB", "skipped", "10"),
        ("BBBBBBBB", "already there", ""),
        ("ggggBBBg", "not shown", ""),
        ("ggggBBBx", "not shown", ""),
        ("g??B", "budget", "321"),
        ("???B", "budget", "321"),
        ("ggg?", "budget", "321"),
    ],
)
def test_a_commit_is_blamed_only_if_its_parent_was_good(repository, letters, end, candidates):
    """Commits that do not build, or in which another cause masks ours, stay candidates."""
    result = bisected(repository, letters)

    assert (result.end, "".join(result.candidates.values())) == (end, candidates)
    assert (result.commit is not None) == (end == "found")


@pytest.mark.parametrize("guilty", [1, 4, 7])
@pytest.mark.parametrize("likely", [1, 4, 7])
def test_the_commit_of_another_cause_saves_steps_but_misleads_nothing(repository, guilty, likely):
    """It is tested first, with its parent."""
    result = bisected(repository, "g" * guilty + "B" * (8 - guilty), [likely])

    assert (result.end, [*result.candidates.values()]) == ("found", [str(guilty)])
    assert guilty != likely or len(result.tested) <= 3


@pytest.mark.parametrize("deceiving", [(), (2, 3), (2, 3, 4, 5, 6)])
def test_a_rare_cause_is_guessed_with_few_runs_and_then_proved_with_all(repository, deceiving):
    """It came with commit 2. The first run of a deceiving commit passes."""
    good, bad = commit_range(repository, "HEAD~7", "HEAD")
    in_full = []
    history = History(repository)

    def run(commit, needed):
        number = int(history.subject(commit))
        passes = number < 2 or (needed == 1 and number in deceiving)
        runs = Runs(clean=needed) if passes else Runs(hits=2, clean=58)
        in_full.extend([number] if passes and needed > 1 else [])
        mark = mark_of(runs, needed or 1)
        return bisection.TestedCommit(commit=commit, subject="", mark=mark, runs=runs, log="")

    result = bisect(history, (good, bad), run)

    assert (result.end, [*result.candidates.values()]) == ("found", ["2"])
    assert result.confidence > 0.95
    assert deceiving or in_full == [1]


def test_a_later_bug_that_makes_the_cause_frequent_gets_no_innocent_commit_blamed(repository):
    """Commit 2 fails only in its tenth run, 3 to 6 by luck in their first, and 7 in each."""
    history = History(repository)

    def run(commit, needed):
        number = int(history.subject(commit))
        passes = number < 2 or (number == 2 and needed and needed < 10)
        failing = Runs(hits=5) if number == 7 else Runs(hits=8, clean=52)
        runs = Runs(clean=needed) if passes else failing
        mark = mark_of(runs, needed or 1)
        return bisection.TestedCommit(commit=commit, subject="", mark=mark, runs=runs, log="")

    result = bisect(history, commit_range(repository, "HEAD~7", "HEAD"), run, checks_rate=True)

    assert (result.end, [*result.candidates.values()]) == ("found", ["2"])
    commits = [tested.commit for tested in result.tested]
    assert len(commits) == len({*commits})


@pytest.mark.parametrize(
    ("letters", "older", "end", "candidates"),
    [
        ("gBBBBBBB", [], "found", "1"),
        ("ggggBBBB", [], "found", "4"),
        ("ggggBBBB", [5, 1], "found", "4"),
        ("xxxgBBBB", [], "found", "4"),
        ("xxxxBBBB", [], "already there", ""),
        ("BBBBBBBB", [3], "already there", ""),
        ("????BBBB", [], "budget", ""),
        ("ggggBBBB", None, "already there", ""),
    ],
)
def test_a_bug_that_the_good_commit_has_is_traced_further_back(
    repository, letters, older, end, candidates
):
    """A night does that, and the command does not."""
    result = bisected(repository, letters, good=6, older=older)

    assert (result.end, "".join(result.candidates.values())) == (end, candidates)
    assert result.oldest_bad


def test_the_commits_of_earlier_nights_are_tried_before_others(repository):
    """They are known to build."""
    result = bisected(repository, "ggggBBBB", good=6, older=[1])

    numbers = [History(repository).subject(tested.commit) for tested in result.tested]
    assert numbers[:3] == ["7", "6", "1"]


@pytest.mark.parametrize(
    ("graph", "end", "candidates"),
    [
        pytest.param("A g:A B:A C:B m:gC X:m", "found", "X", id="a branch from before a fix"),
        pytest.param("a g:a b:a C:b D:C h:g M:hD", "found", "C", id="in a branch"),
        pytest.param("a g:a b:a M:gb X:M", "found", "M", id="only in the merge"),
        pytest.param("a g:a b:a c:a D:c M:gbD", "found", "D", id="octopus"),
        pytest.param("a g:a b:a C:a N:bC M:gN", "found", "C", id="a merge in a branch"),
        pytest.param("a g:a b:a h:gb c:bg D:c M:hD", "found", "D", id="criss-cross"),
        pytest.param("a g:a b:a H:g M:bH", "found", "H", id="good is behind a second parent"),
        pytest.param("A g:A B:A M:gB", "skipped", "MB", id="the merge drops a fix"),
        pytest.param("a g:a ?:a M:g?", "skipped", "M?", id="a parent cannot be tested"),
        pytest.param("g B M:gB", "skipped", "MB", id="unrelated histories"),
        pytest.param("g A:g B:A C:B D:C r:D X:r", "found", "X", id="reverted, and back"),
    ],
)
def test_a_commit_is_blamed_only_if_all_its_parents_have_passed(tmp_path, graph, end, candidates):
    """Each word is a commit with its parents. Capitals fail, g is the good one, and r reverts A."""
    git = ["git", "-C", tmp_path, "-c", "user.name=test", "-c", "user.email=test@localhost"]
    subprocess.run([*git, "init", "-q"], check=True)
    tree, commits = subprocess.check_output([*git, "write-tree"], text=True).strip(), {}
    for name, _, parents in (word.partition(":") for word in graph.split()):
        words = [word for parent in parents for word in ("-p", commits[parent])]
        words += ["-m", name, "-m", f"This reverts commit {commits['A']}." if name == "r" else ""]
        made = subprocess.check_output([*git, "commit-tree", *words, tree], text=True)
        commits[name] = made.strip()
    history = History(tmp_path)

    def run(commit, needed):
        name = history.subject(commit)
        runs = RUNS["x" if name == "?" else "B" if name.isupper() else "g"]
        mark = mark_of(runs, needed or 1)
        return bisection.TestedCommit(commit=commit, subject="", mark=mark, runs=runs, log="")

    result = bisect(history, (commits["g"], [*commits.values()][-1]), run)

    assert (result.end, "".join(result.candidates.values())) == (end, candidates)
    passed = {tested.commit for tested in result.tested if tested.mark == "good"}
    assert not result.commit or passed >= {*history.parents(result.commit)}


@pytest.mark.parametrize(("kills", "mark"), [(2, "bad"), (3, "skip")])
def test_runs_whose_process_is_killed_are_tried_again(repository, tmp_path, kills, mark):
    """Otherwise the bad commit would be said not to show the cause."""
    exit_codes = [-9] * kills

    class Tester(CommitTester):
        def _ask(self, work, request, log, wrapped):
            if exit_codes:
                return exit_codes.pop()
            self._answer.write_bytes(msgspec.json.encode(Runs(hits=8)))
            return 0

    request = CommitRequest(run="", cause=Cause("set", "lost"), root="")
    places = {"original": repository, "build_folder": tmp_path, "logs": tmp_path}
    with cloned(repository) as clone:
        tester = Tester(clone=clone, work=None, request=request, end_s=inf, **places)
        tested = tester.test(commit_range(repository, "HEAD~1", "HEAD")[1], None)

    assert (tested.mark, "was killed" in tested.runs.error) == (mark, mark == "skip")


def test_a_submodule_has_the_code_that_each_commit_pins(tmp_path, monkeypatch):
    """Its remote is gone, git is told to ignore it, and the user's template has a hook."""
    script = """
        git() { command git -c user.name=a -c user.email=a@b -c protocol.file.allow=always "$@"; }
        git init -q library; echo old >library/code; git -C library add .
        git -C library commit -qm old
        git init -q app; cd app; git submodule -q add ../library
        git config -f .gitmodules submodule.library.ignore all; git commit -qam old; git tag v1
        echo new >library/code; git -C library commit -qam new
        git update-index library; git commit -qm new --allow-empty; rm -rf ../library
        mkdir -p ../template/hooks; echo 'exit 1' >../template/hooks/post-checkout
    """
    subprocess.run(["sh", "-ec", script], cwd=tmp_path, check=True)
    monkeypatch.setenv("GIT_TEMPLATE_DIR", str(tmp_path / "template"))
    good, bad = commit_range(tmp_path / "app", "HEAD~1", "HEAD")

    with cloned(tmp_path / "app") as clone:
        for commit, text in ((bad, "new\n"), (good, "old\n")):
            clone.check_out(commit)
            assert {path.name for path in clone.folder.glob("library/*")} == {".git", "code"}
            assert (clone.folder / "library/code").read_text() == text
            (clone.folder / "library/output").touch()
        assert [edit.file for edit in Reverts(clone.folder, bad, ".").edits] == ["library"]
        assert not [*clone.folder.rglob("post-checkout")]
        assert subprocess.check_output(["git", "describe", "--tags"], cwd=clone.folder) == b"v1\n"


def test_a_commit_that_twice_uses_up_the_time_is_skipped(repository, tmp_path):
    """Otherwise no night would get past it."""
    good, _ = commit_range(repository, "HEAD~1", "HEAD")

    class Tester(CommitTester):
        def _build(self, commit, log):
            raise OutOfTime

    request = CommitRequest(run="", cause=Cause("set", "lost"), root="")
    places = {"original": repository, "build_folder": tmp_path, "logs": tmp_path}
    with cloned(repository) as clone:
        tester = Tester(clone=clone, work=None, request=request, end_s=inf, **places)
        for _ in range(2):
            with pytest.raises(OutOfTime):
                tester.test(good, 5)

        assert tester.test(good, 5).mark == "skip"


@pytest.mark.parametrize(
    ("good", "words"),
    [("nothing", "is no commit"), ("--all", "is no commit"), ("HEAD", "descends")],
)
def test_a_wrong_revision_is_refused(repository, good, words):
    """The message names the option."""
    with pytest.raises(UserMistake, match=f"--good {good} .*{words}"):
        commit_range(repository, good, "HEAD~1")


def test_commits_that_never_reach_the_crash_point_give_no_certainty(repository):
    """They may have the bug behind another file name."""
    assert bisected(repository, "ggBB").confidence > 0.99
    assert bisected(repository, "ffBB").confidence is None


def test_a_commit_is_not_skipped_for_misses_that_the_bad_commit_has_too():
    """A reproducer may reach its crash point in only one run of six."""
    bad = Runs(hits=3, clean=2, with_fewer_faults=25)
    fields = {"run": "", "cause": Cause("set", "lost"), "root": "", "clean_needed": 5}
    ratio = bad.runs_per_useful_run
    question = CommitRequest(**fields, runs_per_useful_run=ratio)

    assert CommitRequest(**fields).is_answered_by(Runs(with_fewer_faults=6))
    assert not question.is_answered_by(Runs(with_fewer_faults=35))
    assert mark_of(Runs(clean=5, with_fewer_faults=40), 5, ratio) == "good"
    assert mark_of(Runs(with_fewer_faults=36), 5, ratio) == "skip"


def test_the_runs_of_later_commits_know_how_often_the_bad_commit_has_missed(repository, tmp_path):
    """They are made in another process, which gets only the question."""
    good, bad = commit_range(repository, "HEAD~1", "HEAD")
    questions = []

    class Tester(CommitTester):
        def _ask(self, work, request, log, wrapped):
            questions.append(request)
            self._answer.write_bytes(
                msgspec.json.encode(Runs(hits=8, clean=2, with_fewer_faults=50))
            )
            return 0

    request = CommitRequest(run="", cause=Cause("set", "lost"), root="")
    places = {"original": repository, "build_folder": tmp_path, "logs": tmp_path}
    with cloned(repository) as clone:
        tester = Tester(clone=clone, work=None, request=request, end_s=inf, **places)
        tester.test(bad, None)
        tester.test(good, 5)

    assert [question.runs_per_useful_run for question in questions] == [1, 6]


def test_a_cause_that_the_bad_commit_shows_too_is_no_rewording():
    """Nor is one of another checker."""
    ours, older, torn = (
        Cause("errors", "exit", message=message) for message in ("new", "old", "torn")
    )

    assert rules.similar_cause(ours, [torn, Cause("set", "lost")], [torn]) == ""
    assert rules.similar_cause(ours, [torn, older], [torn]) == older.words


@pytest.mark.parametrize("remote", ["origin", "upstream"])
def test_old_files_and_submodules_come_from_the_remote_of_a_partial_clone(tmp_path, remote):
    """The checkout itself fetches nothing, and its remote may be a relative path."""
    script = f"""
        git() {{ command git -c user.name=a -c user.email=a@b -c protocol.file.allow=always "$@"; }}
        git init -q hub/library; git -C hub/library commit -q --allow-empty -m first
        git init -q hub/app; cd hub/app; git config uploadpack.allowFilter true
        git submodule -q add ../library
        for text in old new; do echo $text >file; git add file; git commit -qm $text; done
        cd ../..; git clone -q --filter=blob:none --origin {remote} "file://$PWD/hub/app"
        git -C app remote set-url {remote} ../hub/app
    """
    subprocess.run(["sh", "-ec", script], cwd=tmp_path, check=True)
    checkout = tmp_path / "app"
    before = {*checkout.rglob("*")}
    good, _ = commit_range(checkout, "HEAD~1", "HEAD")

    with cloned(checkout) as clone:
        clone.check_out(good)
        update = ["git", "-c", "protocol.file.allow=always", "submodule", "update", "--init"]
        subprocess.run(update, cwd=clone.folder, check=True)
        assert (clone.folder / "file").read_text() == "old\n"
    assert {*checkout.rglob("*")} == before


LARGE = "a, [b] ü.bin"


@pytest.fixture
def lfs_checkout(tmp_path, require):
    """It fetches nothing by itself, and has only the newest content of `LARGE`."""
    require("git-lfs", "stores large files")
    script = f"""
        git() {{ command git -c user.name=a -c user.email=a@b "$@"; }}
        git init -q hub; cd hub; git lfs install --local; git lfs track '*.bin'
        echo unused >unused.bin
        for text in old new; do echo $text >'{LARGE}'; git add .; git commit -qm $text; done
        cd ..; GIT_LFS_SKIP_SMUDGE=1 git clone -q "file://$PWD/hub" app; cd app
        git lfs install --local --skip-smudge; git lfs pull --exclude unused.bin
    """
    subprocess.run(["sh", "-ec", script], cwd=tmp_path, check=True)
    return tmp_path / "app"


def test_a_commit_gets_the_large_files_that_the_checkout_has(lfs_checkout):
    """With a pointer in place of its file, the commit that began to use LFS would be blamed."""
    good, bad = commit_range(lfs_checkout, "HEAD~1", "HEAD")

    with cloned(lfs_checkout) as clone:
        for commit, text in ((bad, "new\n"), (good, "old\n")):
            clone.check_out(commit)
            assert (clone.folder / LARGE).read_text() == text
            assert "oid sha256" in (clone.folder / "unused.bin").read_text()


def test_a_commit_whose_large_file_is_lost_is_skipped(lfs_checkout, tmp_path):
    """Its log has the words of git."""
    shutil.rmtree(tmp_path / "hub/.git/lfs")
    good, _ = commit_range(lfs_checkout, "HEAD~1", "HEAD")
    unused = {"work": None, "build_folder": None, "end_s": inf}
    unused["request"] = CommitRequest(run="", cause=Cause("set", "lost"), root="")

    with cloned(lfs_checkout) as clone:
        tester = CommitTester(clone=clone, original=lfs_checkout, logs=tmp_path, **unused)
        tested = tester.test(good, 1)

    assert (tested.mark, tested.runs.error) == ("skip", "git cannot get all its files")
    assert "git lfs has failed" in Path(tested.log).read_text()


def test_only_abandoned_clones_are_removed(repository, tmp_path, monkeypatch):
    """A bisection cleans up after a killed one, and leaves a running one alone."""
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    abandoned = tmp_path / "reprise-bisect-killed"
    (abandoned / "clone").mkdir(parents=True)

    with cloned(repository) as running, cloned(repository):
        assert running.folder.exists()
        assert not abandoned.exists()


@pytest.mark.parametrize(
    ("hits", "misses", "is_measured"),
    [(5, 0, True), (5, 1, False), (8, 9, True), (0, 60, True), (1, 60, False), (5, 60, True)],
)
def test_a_rate_is_measured_until_it_is_sure_enough_to_save_runs(hits, misses, is_measured):
    """After one hit in 60 runs, each good commit would need hundreds."""
    assert rules.is_rate_measured(Runs(hits=hits, clean=misses)) == is_measured


def test_one_failure_in_one_run_is_no_rate_of_one():
    """The chance of a miss is the integral of 2p(1-p)^n."""
    assert chance_of_missing(1, 1, 4) == pytest.approx(2 / (5 * 6))
    assert clean_runs_needed(1, 1) == 5


def test_a_bug_that_is_still_there_rarely_passes_for_gone():
    """Over bugs of all rates, each measured until its first failure, under 5 % are missed."""
    draw = random.Random(1)
    missed = 0
    for _ in range(3000):
        rate = draw.random()
        runs = 1
        while draw.random() >= rate:
            runs += 1
        missed += (1 - rate) ** clean_runs_needed(1, runs)

    assert 0.02 < missed / 3000 < 0.05
