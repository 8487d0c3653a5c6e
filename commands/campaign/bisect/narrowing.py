"""Choose the commits that a bisection tests. It names a commit only after that has failed, and all
of its parents have passed.

``git bisect`` takes every ancestor of a good commit for good. But a branch that began before an old
fix still has the old bug, and its first commit would be blamed. So this halves a line of first
parents, and enters a merge only if the merged branch fails and the commit where it began passes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from reprise.commands.campaign.bisect.history import History
from reprise.harness.records.bisection import End, Mark


class Narrowing:
    """One search for the guilty commit between the `ends`, a good commit and one that has failed.

    The `likely` commits are tested first, each with its parent. If the good commit fails too, it
    goes back to the `older` commits and then further; without them it ends there.
    """

    def __init__(
        self,
        history: History,
        ends: tuple[str, str],
        likely: Sequence[str] = (),
        older: Sequence[str] | None = None,
    ) -> None:
        self._history, self._likely, self._older = history, likely, older
        self.good, self._bad = ends
        """The commit from which the bisection starts. It moves if the given one has failed."""
        self.oldest_bad = ""
        """If the given good commit has failed: the oldest failing commit on the way back."""
        self.first_bad: list[str] = []
        """The first bad commit of each line that was halved."""
        self.obstacle = ""
        """Why no commit is named, although all that matter were judged."""
        self._marks: dict[str, Mark] = {self._bad: "bad"}
        self._test: Callable[[str], Mark]
        self._suspect, self._cleared = self._bad, [self.good]
        """The bug came with the suspect, or with an ancestor that no cleared commit has."""

    def run(self, test: Callable[[str], Mark]) -> End:
        """Test commits until the answer is known. If `test` raises, the `candidates` are right."""
        self._test = test
        line = self._history.line(self.good, self._bad)
        if "good" not in self._try_likely(line) and self._mark(self.good) == "bad":
            self.oldest_bad, self._suspect = self.good, ""
            if not self._go_back():
                return "already there"
            line = self._history.line(self.good, self.oldest_bad)
        end = self._halve(line)
        while end == "found" and (revert := self._revert_that_passes()):
            end = self._halve(self._history.line(revert, line[-1]))
        return end

    def candidates(self) -> list[str]:
        """Return the commits that may have brought the bug, the newest first."""
        if not self._suspect:
            return []
        commits = self._history.between(self._cleared, self._suspect)
        # Only somebody's word says that a commit which could not be tested is good.
        return commits + [commit for commit in self._cleared if self._marks.get(commit) == "skip"]

    def _mark(self, commit: str) -> Mark:
        if commit not in self._marks:
            self._marks[commit] = self._test(commit)
        return self._marks[commit]

    def _try_likely(self, line: list[str]) -> list[Mark]:
        marks = []
        for suspect in self._likely:
            if suspect in self._open_part(line)[1:]:
                marks.append(self._mark(suspect))
                if marks[-1] != "good":
                    marks.append(self._mark(line[line.index(suspect) - 1]))
        return marks

    def _open_part(self, line: list[str]) -> list[str]:
        """Return the part of `line` from its last good commit to the next bad one."""
        marks = [self._marks.get(commit) for commit in line]
        first = max((at for at, mark in enumerate(marks) if mark == "good"), default=0)
        return line[first : marks.index("bad", first) + 1]

    def _halve(self, line: list[str]) -> End:
        """Find the guilty commit in a `line` that ends with a bad one."""
        self._try_likely(line)
        while True:
            line = self._open_part(line)
            self._suspect, self._cleared = line[-1], [line[0]]
            untested = [at for at, commit in enumerate(line) if commit not in self._marks]
            if not untested:
                break
            self._mark(line[min(untested, key=lambda at: abs(2 * at + 1 - len(line)))])
        self.first_bad.append(line[-1])
        if len(line) > 2 or self._marks[line[0]] != "good":
            return "skipped"
        return self._enter(line[-1], line[0])

    def _enter(self, commit: str, passed: str) -> End:
        """Judge the other parents of a bad `commit`, whose parent `passed` is good."""
        others = [parent for parent in self._history.parents(commit) if parent != passed]
        for parent in others:
            if self._mark(parent) == "good":
                self._cleared.append(parent)
            elif self._marks[parent] == "bad":
                forks = self._history.forks(passed, parent)
                for fork in forks:
                    if self._mark(fork) != "bad":
                        return self._halve(self._history.line(fork, parent))
                self.obstacle = (
                    f"it came with the merge {commit[:7]}, whose branch "
                    + ("had it from its start" if forks else "has no commit in common with yours")
                    + "; the merge may have dropped a fix"
                )
        return "found" if {*others} <= {*self._cleared} else "skipped"

    def _revert_that_passes(self) -> str:
        """A commit that was reverted is not to blame for a bug that came again afterwards."""
        last = self.oldest_bad or self._bad
        reverts = self._history.reverts_of(self._suspect, last)
        return next((revert for revert in reverts if self._mark(revert) == "good"), "")

    def _go_back(self) -> bool:
        """Look for a good commit before `oldest_bad`, and return whether there is one."""
        untestable = ""
        for commit in self._ever_older():
            if not self._history.descends_from(self.oldest_bad, commit):
                continue
            if self._is_good_start(commit):
                return True
            untestable = "" if commit == self.oldest_bad else untestable or commit
        # Old commits often cannot run today's scenario, and a good one may lie just after them.
        while untestable and (line := self._history.line(untestable, self.oldest_bad)[1:-1]):
            if self._is_good_start(commit := line[len(line) // 2]):
                return True
            untestable = untestable if commit == self.oldest_bad else commit
        return False

    def _is_good_start(self, commit: str) -> bool:
        mark = self._mark(commit)
        if mark == "good":
            self.good = commit
        elif mark == "bad":
            self.oldest_bad = commit
        return mark == "good"

    def _ever_older(self) -> Iterator[str]:
        if self._older is not None:
            yield from _in_growing_steps(self._older)
            yield from _in_growing_steps(self._history.first_parents(self.oldest_bad))


def _in_growing_steps(commits: Sequence[str]) -> list[str]:
    """Return the first commit, the second, the fourth and so on, and the last."""
    steps = [commits[2**power - 1] for power in range(len(commits).bit_length())]
    return [*dict.fromkeys([*steps, *commits[-1:]])]
