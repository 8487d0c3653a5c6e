"""The shrinker of lists, on failures of any shape."""

from hypothesis import given
from hypothesis import strategies as st

from reprise.harness.list_shrinking import shorter_lists, shrink_list


@given(st.lists(st.integers(0, 9), max_size=16), st.randoms(use_true_random=True))
def test_the_result_fails_and_no_single_item_can_be_left_out(items, random) -> None:
    """It is 1-minimal even if chance decides which lists fail."""
    answers = {tuple(items): True}

    def fails(some: list[int]) -> bool:
        return answers.setdefault(tuple(some), random.random() < 0.3)

    left = shrink_list(items, fails)

    in_order = iter(items)
    assert all(item in in_order for item in left)
    assert fails(left)
    assert not any(fails(left[:at] + left[at + 1 :]) for at in range(len(left)))


@given(st.sets(st.integers(0, 499), max_size=3))
def test_a_few_needed_items_are_found_in_few_tries(needed) -> None:
    """Each costs about two tries for each halving."""
    tried = []

    def fails(some: list[int]) -> bool:
        tried.append(some)
        return needed <= {*some}

    assert shrink_list(range(500), fails) == sorted(needed)
    assert len(tried) <= 2 + 25 * len(needed)


@given(st.integers(0, 20))
def test_the_shorter_lists_are_those_that_shrinking_tries(count) -> None:
    """So a caller that goes on until none of them fails has a 1-minimal list too."""
    tried = []

    shrink_list(range(count), lambda some: bool(tried.append(some)))

    assert tried == [*shorter_lists(range(count))]
