"""A trial of joint workloads that fails is excused only by data that they are seen to share."""

import pytest
from cheating_store import Data, Store, run_store

from reprise.commands.campaign.search.joint_workloads import is_excused, joined
from reprise.harness.checkers.run.shared_data import DISTURBED, SharedData
from reprise.harness.run_result import RunResult
from reprise.harness.runner.client import WrongAnswer
from reprise.harness.verdict import results

pytestmark = pytest.mark.slow

ALL = "append+bank+counter+lock+queue+register+set+watch"


class ListsValues(Data):
    """The set is the table of the registers."""

    def elements(self):
        return [*super().elements(), *filter(None, self.values.values())]


class StumblesOverKeys(Data):
    """The client cannot decode the key of a register."""

    def elements(self):
        for key in self.values:
            raise WrongAnswer(f"invalid literal for int(): {key!r}")
        return super().elements()


class AccountsAreKeys(Data):
    """The balances are the whole table."""

    def balances(self):
        return super().balances() | self.values


class OneList(Data):
    """The queue takes the elements of the set."""

    def __init__(self):
        super().__init__()
        self.lists["set"] = self.queue


class StaleBesideASet(Data):
    """A bug: once the set has elements, a register keeps its value."""

    def write(self, key, value):
        return super().write(key, self.values.get(key, value) if self.lists["set"] else value)


class BugAndCollision(ListsValues, StaleBesideASet):
    """That the set reads the registers cannot make them stale."""


class LossAndCollision(ListsValues):
    """That the set lists the registers cannot cost it its own elements."""

    def add(self, element):
        if element % 3 or not self.values:
            super().add(element)


def trial(store, workload):
    judgement, run = run_store(store, workload)
    return results(judgement).replace(facts=SharedData().check(run).facts)


@pytest.mark.parametrize(
    ("data", "workload", "excused"),
    [
        (ListsValues, "register+set", True),
        (StumblesOverKeys, "register+set", True),
        (AccountsAreKeys, "bank+register", True),
        (OneList, "queue+set", True),
        (StaleBesideASet, "queue+register+set", False),
        (BugAndCollision, "register+set", False),
        (LossAndCollision, "register+set", False),
    ],
)
def test_a_collision_is_excused_and_a_bug_is_not(data, workload, excused):
    """Each of these trials is invalid."""
    found = trial(Store("honest", data), workload)

    assert (found.valid, is_excused(found)) == (False, excused)


@pytest.mark.parametrize("habit", ["honest", "forgets", "twice", "empty", "invents", "lags"])
def test_equal_numbers_in_two_workloads_show_no_shared_data(habit):
    """Most workloads count from one."""
    assert trial(Store(habit), ALL).facts[DISTURBED] == []


def test_a_panic_is_not_excused_by_shared_data():
    """It names no workload."""
    found = trial(Store("honest", ListsValues), "register+set")
    panic = RunResult.from_json(
        {"checkers": {"log": {"valid": False, "evidence": [{"what": "panic"}]}}}
    ).checkers

    assert not is_excused(found.replace(checkers={**found.checkers, **panic}))


def test_a_workload_that_is_declared_to_share_data_runs_alone():
    """The others still run together."""
    assert joined(["counter", "register", "set"], ["counter"]) == ("counter", "register+set")
