"""A process with a name is the nemesis. A client with one is refused, and not left unchecked."""

import io
import json
from pathlib import Path

import pytest

from reprise.harness.formats import elle_json, jepsen_edn
from reprise.harness.formats.source import HistorySource
from reprise.harness.history.journal import HistoryDamaged
from reprise.harness.history.operation import NEMESIS


def read_json(name, kinds):
    text = json.dumps([{"process": name, "type": kind, "f": "x"} for kind in kinds])
    return [*elle_json.read(HistorySource(io.BytesIO(text.encode()), Path("h")))]


def read_edn(name, kinds):
    text = "".join(f"{{:process :{name}, :type :{kind}, :f :x}}\n" for kind in kinds)
    return [*jepsen_edn.read(HistorySource(io.BytesIO(text.encode()), Path("h")))]


@pytest.mark.parametrize("read", [read_json, read_edn])
def test_a_client_with_a_name_is_refused(read):
    """The message has the name, and what to do."""
    with pytest.raises(HistoryDamaged, match="the name 'a'; number the processes of clients"):
        read("a", ["invoke", "ok"])


@pytest.mark.parametrize("read", [read_json, read_edn])
@pytest.mark.parametrize(("name", "end"), [("nemesis", "ok"), ("faults", "info")])
def test_the_nemesis_is_known_by_its_name_or_its_outcomes(read, name, end):
    """Its operations end with info, unless it is called so."""
    assert {operation.process for operation in read(name, ["info", end])} == {NEMESIS}
