"""What a search sends to workers, and which of their replies count."""

from pathlib import Path

import pytest

from reprise.commands.campaign.search.shipping.inventory import (
    stated_usage,
    system_of,
    take_inventory,
)
from reprise.commands.campaign.search.shipping.messages import SandboxReply, Usage
from reprise.commands.campaign.search.shipping.sender import Sender
from reprise.harness.scenario import Scenario

pytestmark = pytest.mark.slow

SYSTEM = """
from pathlib import Path
import tomli_w
from reprise.cluster.systems.system import System

class Mine(System):
    port = 7000

    def command(self, node):
        return [Path(__file__).parent / "server", "tls.key", "notes.log"]

    def client(self, node): ...
"""


@pytest.fixture
def scenario(tmp_path: Path) -> Scenario:
    for name in ("server", "tls.key", "notes.log", "unnamed.conf"):
        (tmp_path / name).write_text(name)
    (tmp_path / "server").chmod(0o755)
    (tmp_path / "mine.py").write_text(SYSTEM)
    return Scenario(workload="set", system=str(tmp_path / "mine.py"), world="local", nodes=1)


def hashes_of(scenario: Scenario) -> dict[str, str]:
    system = system_of(scenario)
    return take_inventory(scenario, system, stated_usage(scenario, system)).hashes


def test_a_key_is_not_sent(scenario: Scenario) -> None:
    """Its hash is."""
    files = Sender(scenario).shipment.files
    sent = {Path(name).name: file.content is not None for name, file in files.items()}

    assert sent == {"mine.py": True, "server": True, "notes.log": True, "tls.key": False}


@pytest.mark.parametrize("part", ["server", "mine.py", "package tomli_w", "notes.log"])
def test_code_that_changes_on_a_worker_voids_its_reply(scenario: Scenario, part: str) -> None:
    """A log that its runs write does not."""
    sender, hashes = Sender(scenario), hashes_of(scenario)
    [name] = [name for name in hashes if name.endswith(part)]
    expected = "" if part == "notes.log" else f"its {name} is other, here it is {hashes[name]}"

    assert sender.objection(SandboxReply(hashes=hashes | {name: "other"}), sender.key) == expected


def test_a_build_that_only_the_worker_has_is_refused(scenario: Scenario, tmp_path: Path) -> None:
    """The user's build may have failed."""
    reply = SandboxReply(hashes=hashes_of(scenario))
    (tmp_path / "server").unlink()
    sender = Sender(scenario)

    assert sender.objection(reply, sender.key).endswith("/server, which is missing here")


def test_a_file_that_a_run_reads_is_sent_if_it_differs(scenario: Scenario, tmp_path: Path) -> None:
    """Further replies from the earlier shipment do not count either."""
    sender, file = Sender(scenario), str(tmp_path / "unnamed.conf")
    reply, first = (
        SandboxReply(usage=Usage(opened=frozenset([file])), hashes=hashes_of(scenario)),
        sender.key,
    )

    assert "unnamed.conf is missing" in sender.objection(reply, first)
    assert sender.shipment.files[file].content == b"unnamed.conf"
    assert "unnamed.conf is missing" in sender.objection(reply, first)
