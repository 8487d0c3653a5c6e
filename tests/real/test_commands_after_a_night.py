"""One real run of each command that needs a night. The long tier has their other cases."""

import json
import subprocess

import pytest
from tally_checkout import COMMAND, HARMLESS, IN_CHECKPOINT, REPLAYS, Checkout, bugs

pytestmark = [pytest.mark.slow, pytest.mark.real]


@pytest.fixture(scope="module")
def checkout(tmp_path_factory):
    """A night has found the bug `name` in the commit `base`."""
    checkout = Checkout(tmp_path_factory.mktemp("night"), IN_CHECKPOINT)
    (checkout.folder / "known.txt").touch()
    checkout.base = checkout.commit("Guilty", REPLAYS)
    checkout.night('bisect = "0s"\naccept = "known.txt"')
    [checkout.name] = bugs(checkout)
    return checkout


def reprise(checkout, *words):
    command = [*COMMAND, *words, "--store", checkout.store]
    return subprocess.run(command, cwd=checkout.folder, capture_output=True, text=True, check=False)


def test_the_name_of_a_bug_replays_it(checkout):
    """The exit code says that the failure is reproduced."""
    done = reprise(checkout, "replay", checkout.name, "--json", "--quiet")

    assert (done.returncode, json.loads(done.stdout.splitlines()[-1])["valid"]) == (0, False)


def test_the_guard_does_not_blame_a_change_for_an_open_bug(checkout):
    """It finds the bug on the base too."""
    checkout.commit("Harmless", HARMLESS[0])
    options = ("--base", checkout.base, "--budget", "1h", "--json")

    done = reprise(checkout, "guard", "plan.toml", *options)
    checkout.git("reset", "-q", "--hard", checkout.base)

    states = {
        check["name"]: check["state"]
        for check in json.loads(done.stdout.splitlines()[-1])["checks"]
    }
    assert (done.returncode, states[checkout.name]) == (0, "on the base")


def test_an_accepted_bug_is_written_to_the_file_that_the_plan_names(checkout):
    """A comment has its name and its ticket."""
    done = reprise(checkout, "accept", checkout.name, "--ticket", "DB-1")
    heading, signature = (checkout.folder / "known.txt").read_text().splitlines()
    checkout.git("checkout", "known.txt")

    assert (done.returncode, heading) == (0, f"# {checkout.name}, ticket: DB-1")
    assert signature.startswith("counter")
