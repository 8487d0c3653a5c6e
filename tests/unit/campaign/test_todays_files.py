"""A bisection takes the rules from today, and the program from each commit."""

import pytest

from reprise.commands.campaign.bisect.todays_files import todays_files
from reprise.harness.records.project import Project

TEXTS = {
    "system.py": "import client",
    "client.py": "",
    "promises/billing.py": "import sums\nfrom shop import prices",
    "promises/sums.py": "",
    "shop/api.py": "from .prices import TAX",
    "shop/prices.py": "",
}
RULES = {"promises/billing.py", "promises/sums.py"}


def divided(texts, main="system.py", promise="promises/billing.py", system="./system.py"):
    project = Project(root="/", main=main, files=texts, extensions={"promise": promise})
    return todays_files(project, texts, f'system = "{system}"', tracked=TEXTS)


def test_a_module_of_the_program_never_comes_from_today():
    """Not even if the rules import it too."""
    today = divided(TEXTS | {"uncommitted.py": ""})

    assert {*today.rules.values()} == RULES
    assert {"system.py", "client.py", "uncommitted.py"} <= today.if_missing
    assert "shop/api.py" not in today.if_missing


@pytest.mark.parametrize("command", ["'shop.api:app'", "'-m', 'shop.api'", "HERE / 'shop/api.py'"])
def test_the_server_stays_the_commits_if_only_the_rules_import_it(command):
    """The system's file names it."""
    texts = TEXTS | {"system.py": command, "promises/sums.py": "import shop.api"}

    assert {*divided(texts).rules} == RULES


def test_rules_in_the_systems_file_leave_the_commit_its_client():
    """Today's file gets another name."""
    assert divided(TEXTS, promise="system.py").rules == {"system.py": "system_of_today.py"}


def test_the_rules_for_a_shipped_system_bring_their_modules():
    """The promise is then the main file of the project."""
    today = divided(TEXTS, main="promises/billing.py", system="maelstrom")

    assert {*today.rules.values()} == RULES


def test_a_compose_file_brings_its_client_but_not_its_server():
    """Both may be younger than a commit."""
    compose = "command: python shop/api.py\nclient: ./client.py"
    today = divided(TEXTS | {"compose.yaml": compose}, main="compose.yaml")

    assert today.if_missing & {"client.py", "shop/api.py"} == {"client.py"}
