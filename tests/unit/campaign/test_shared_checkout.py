"""Nights, guards and bisections in a checkout that others use or own."""

import pytest

from reprise.commands.campaign.bisect.checkout_lock import using_checkout
from reprise.commands.campaign.guard.change import change_since
from reprise.harness.errors import UserMistake
from reprise.harness.git import git_text

pytestmark = pytest.mark.slow


@pytest.fixture
def checkout(tmp_path):
    git_text(tmp_path, "init")
    (tmp_path / "plans").mkdir()
    return tmp_path


def give_up(notice):
    raise TimeoutError(notice)


@pytest.mark.parametrize(("first", "second"), [(True, True), (True, False), (False, True)])
def test_a_command_waits_if_it_or_the_other_builds(checkout, first, second):
    """Their plans lie in different folders. Afterwards the lock is free."""
    with (
        using_checkout(checkout, give_up, builds=first),
        pytest.raises(TimeoutError, match="waiting for another night"),
        using_checkout(checkout / "plans", give_up, builds=second),
    ):
        pytest.fail("both have the lock")
    with using_checkout(checkout, give_up, builds=True):
        pass


def test_commands_without_a_build_do_not_wait(checkout):
    """Neither can replace the program of the other."""
    notices = []
    with (
        using_checkout(checkout, notices.append, builds=False),
        using_checkout(checkout, give_up, builds=False),
    ):
        assert notices == []


def test_a_guard_says_how_to_trust_the_checkout_of_another_user(checkout, monkeypatch):
    """That is usual in the container of a CI job."""
    monkeypatch.chdir(checkout)
    monkeypatch.setenv("GIT_TEST_ASSUME_DIFFERENT_OWNER", "1")
    for name in ("GIT_CONFIG_GLOBAL", "GIT_CONFIG_SYSTEM"):
        monkeypatch.setenv(name, "/dev/null")

    with pytest.raises(UserMistake, match=r"first run: git config .*safe\.directory"):
        change_since("main", checkout / "plan.toml")
