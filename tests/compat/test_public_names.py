"""What programs import keeps working: from its old place, with its arguments.

That is every public name of commit 543339b, and of the later releases the API and what their docs
and examples import.
"""

from __future__ import annotations

import importlib
import re
import subprocess
import sys
import warnings
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import Mock

import pytest
from signatures import PACKAGES, parameters

from cluster.moved_names import ARGUMENTS, NAMES

ROOT = Path(__file__).parents[2]
RECORDED = sorted(Path(__file__).parent.glob("public_names_*.txt"))
PLAIN = re.compile(r"\w+=?$")


def recorded(package: str) -> Iterator[tuple[str, str, str | None]]:
    """(module, name, parameters) of each public name of `package`; None for what takes none."""
    for line in "".join(file.read_text() for file in RECORDED).splitlines():
        module, _, rest = line.partition(" ")
        name, bracket, reported = rest.partition("(")
        if module.split(".")[0] == package:
            yield module, name, reported.removesuffix(")") if bracket else None


def renamed(reported: str, called: object) -> str:
    """Return the recorded parameters under the names that `ARGUMENTS` gives them in `called`."""
    names = ARGUMENTS.get(called.__module__, {})
    return re.sub(r"\w+", lambda name: names.get(name[0], name[0]), reported)


def problem(old: str, new: str) -> str:
    """Say which call that the old parameters allow is refused by the new ones; empty if none."""
    before, after = old.split(", ") if old else [], new.split(", ") if new else []
    stars = [place for place, one in enumerate(after) if one.startswith("*") and one != "**"]
    ordered = [one.rstrip("=") for one in after[: stars[0] if stars else len(after)] if one != "**"]
    takes_rest = bool(stars) and after[stars[0]] != "*"
    names = {one.rstrip("=") for one in after}
    named = False
    for place, one in enumerate(before):
        if not PLAIN.match(one):
            named = True
            continue
        name = one.rstrip("=")
        if name not in names and "**" not in after:
            return f"{name} is gone"
        if not named and not takes_rest and ordered[place : place + 1] != [name]:
            return f"{name} is no longer argument {place + 1}"
    required = {one for one in after if re.fullmatch(r"\w+", one)}
    extra = required - {one for one in before if re.fullmatch(r"\w+", one)}
    return f"{', '.join(sorted(extra))} must be given" if extra else ""


@pytest.mark.slow
@pytest.mark.parametrize("package", [*PACKAGES, "reprise"])
def test_every_promised_name_works_in_its_old_place(package: str) -> None:
    """Each recorded module can be imported, has its names, and they take the arguments that they
    took.
    """
    broken = []
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)
        for module, name, reported in recorded(package):
            try:
                found = importlib.import_module(module)
                for part in name.split("."):
                    found = getattr(found, part)
            except (ImportError, AttributeError) as error:
                broken.append(f"{module} {name}: {error}")
                continue
            now = parameters(found) if reported is not None else None
            if (
                reported is not None
                and now is not None
                and (wrong := problem(renamed(reported, found), now))
            ):
                broken.append(f"{module} {name}: {wrong}")

    assert broken == []


@pytest.mark.parametrize(
    ("old", "new", "wrong"),
    [
        ("a, b", "a", "b is gone"),
        ("a, b", "b, a", "a is no longer argument 1"),
        ("a", "a, b", "b must be given"),
        ("a, *, b=", "a, *, b=, c=", ""),
        ("a, *, b", "a, b, c=", ""),
        ("a, b=", "a, *, b=", "b is no longer argument 2"),
        ("a", "*args, **", ""),
    ],
)
def test_a_call_that_would_break_is_seen(old: str, new: str, wrong: str) -> None:
    """The comparison names the argument that is missing, moved or newly required."""
    assert problem(old, new) == wrong


@pytest.mark.slow
@pytest.mark.parametrize(
    "module", ["cluster.ask", "cluster.query_cli", "cluster.node.start_node", "harness.cli"]
)
def test_a_module_that_moved_still_starts_as_a_program(module: str) -> None:
    """``python -m`` with an old name runs the new module."""
    command = [sys.executable, "-m", module, "--help"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stderr
    assert done.stdout.lower().startswith("usage:")


def test_an_old_place_names_the_new_one() -> None:
    """A name from an old place warns with its new place."""
    judges = importlib.import_module("harness.judges")

    with pytest.warns(DeprecationWarning, match=r"JUDGES is now harness\.check\.models\.JUDGES"):
        assert judges.JUDGES


def test_a_module_of_a_moved_package_is_the_same_under_both_names() -> None:
    """So its classes are the same, and patching it has an effect."""
    old = importlib.import_module("cluster.raft.core")

    assert old is importlib.import_module("cluster.reference.raft.core")
    assert old.__spec__.name == "cluster.reference.raft.core"
    with pytest.raises(ModuleNotFoundError, match=r"cluster\.raft\.nothing"):
        importlib.import_module("cluster.raft.nothing")


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_an_argument_that_was_renamed_is_taken_under_its_old_name() -> None:
    """So it is by functions, methods and structs, and it can be read under both names."""
    bugs = importlib.import_module("cluster.bugs.bug")
    scenario = bugs.BugScenario(workload="set")
    about = {"source": "", "shows": "", "caught_by": (), "way": scenario}
    bank = importlib.import_module("workloads.bank")

    assert bugs.Bug(id="", title="", parts={}, **about).scenario is scenario
    assert bugs.bug_of(problem, **about).way is scenario
    assert bank.BankClient(line=scenario)._connection is scenario
    bank.BankClient().ask(line=None, operation=None).close()


@pytest.mark.slow
def test_a_search_takes_the_old_names_of_its_arguments() -> None:
    """``manner`` is `mode`, and its ``said`` is `chosen`."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)
        old = importlib.import_module("harness.campaign.search")
        mode = old.Manner(wide=True, said=frozenset({"nodes"}))
        scenario = importlib.import_module("harness.scenario").Scenario(workload="set", nodes=4)

        assert mode.said == mode.chosen == {"nodes"}
        assert old.fresh_attempt(scenario, 0, manner=mode).scenario.nodes == 4


def test_attributes_of_instances_keep_their_old_names(tmp_path: Path) -> None:
    """The list of names has only what a class shows."""
    record = importlib.import_module("cluster.worlds.process.node").NodeRecord("n1", tmp_path)
    record.connection, record.process = object(), object()
    state = importlib.import_module("cluster.reference.node.group_state").GroupState
    opened = Mock()
    group = state(config=None, group=0, disk=None, parts=None, probe=None, opened=opened)

    assert (record.line, record.life) == (record.connection, record.process)
    assert group.shelf is opened.stored_snapshots


def test_a_subclass_of_a_nemesis_keeps_the_operations_that_it_names() -> None:
    """It names them in `fs`, as every nemesis of a user does."""
    base = importlib.import_module("nemesis.process").ProcessNemesis
    wider = type("Wider", (base,), {"fs": base.fs | {"freeze"}})

    assert type("Child", (wider,), {})().fs == wider().fs == base.fs | {"freeze"}


def test_a_subclass_of_a_struct_with_renamed_fields_can_be_made() -> None:
    """It may be in a module of which the table of arguments knows nothing."""

    class Mine(importlib.import_module("cluster.reference.bugs.bug").Bug, frozen=True):
        pass

    bug = Mine(id="mine", title="", source="", shows="", caught_by=(), way=None, parts={})

    assert (bug.id, bug.scenario) == ("mine", None)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_every_row_of_the_moved_names_leads_to_a_name() -> None:
    """Also those of names that no release promised."""
    places = [place.split(":") for place in NAMES]

    assert [one for one in places if not hasattr(importlib.import_module(one[0]), one[1])] == []


@pytest.mark.slow
def test_the_table_of_workloads_can_be_copied_and_joined_like_a_dict() -> None:
    """Its entries of the reference cluster are loaded on demand, also in the copy."""
    workloads = importlib.import_module("workloads.catalogue").WORKLOADS
    mine = {"mine": workloads["set"]}

    assert dict(workloads.copy() | mine) == {**workloads, **mine}
