"""Checkers beside brute force, on many more random histories than the suite takes."""

import pytest
from hypothesis import given, settings
from transaction_histories import histories

from tests.property.checkers import test_linearizability_brute_force as linearizability
from tests.property.checkers import test_transactions_brute_force as serializability
from tests.property.checkers import test_transactions_cycles as cycles
from tests.property.checkers import test_transactions_weak as weak
from tests.property.checkers import test_version_witness as witness

pytestmark = [pytest.mark.long("seeds")]


@settings(max_examples=5_000)
@given(linearizability.histories(linearizability.REGISTER))
def test_registers_are_judged_as_by_brute_force(history):
    """The verdict is that of trying every order."""
    linearizability.agrees(history, "register", linearizability.apply_register)


@settings(max_examples=1_000)
@given(histories("w"))
def test_an_order_of_versions_is_found_where_there_is_one(case):
    """The witness agrees with trying every order."""
    witness.agrees(case)


@settings(max_examples=300)
@given(histories("w", ("ok",)), weak.SESSIONS)
def test_the_weakest_broken_model_is_reported(case, sessions):
    """It is the weakest one for which no order of commits exists."""
    weak.agrees(case, sessions)


@settings(max_examples=200)
@given(histories("append", ("ok",)))
def test_cycles_are_the_shortest_of_their_name(case):
    """Listing all cycles finds no shorter one."""
    cycles.agrees(case)


@settings(max_examples=200)
@given(histories("append"))
def test_lists_are_serializable_when_an_order_exists(case):
    """They are invalid exactly when no order explains them."""
    serializability.list_append_agrees(case)


@settings(max_examples=200)
@given(histories("w"))
def test_registers_are_invalid_only_without_an_order(case):
    """An order that explains them rules out a finding."""
    serializability.register_verdicts_are_right(case)
