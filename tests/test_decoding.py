"""Threads may decode a type at the same time, also at its first use."""

import ast
import builtins
import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
PACKAGES = ("cluster", "commands", "harness", "nemesis", "reports", "workloads")
DECODES = re.compile(r"msgspec\.(convert|\w+\.decode|\w+\.Decoder)")
PLAIN = {*vars(builtins), "Any", "msgspec"}
"""Names in types that have no class for msgspec to describe."""

RACE = """
import os, sys, threading, msgspec
from reprise.cluster.decoding import prepared

halfway, decoded = threading.Event(), threading.Event()

def slow_int():
    halfway.set()
    decoded.wait(0.2)  # it ends early only if the other thread does not wait
    return int

class Inner(msgspec.Struct):
    number: "slow_int()"

class Outer(msgspec.Struct):
    inner: Inner

threading.Thread(target=prepared, args=(Outer,)).start()
halfway.wait()
if sys.argv[1] == "fork" and os.fork():
    sys.exit(os.waitstatus_to_exitcode(os.wait()[1]))
print(msgspec.convert([{"inner": {"number": 1}}], prepared(list[Outer])))
decoded.set()
"""


@pytest.mark.slow
@pytest.mark.parametrize("other", ["thread", "fork"])
def test_nobody_decodes_a_half_described_class(other: str) -> None:
    """One thread is held while msgspec reads the annotations of a nested class."""
    printed = subprocess.check_output([sys.executable, "-c", RACE, other], cwd=ROOT, text=True)

    assert printed == "[Outer(inner=Inner(number=1))]\n"


def unprepared_types(code: str) -> list[ast.expr]:
    """The types that `code` gives to msgspec without `prepared`."""
    kinds = []
    for call in ast.walk(ast.parse(code)):
        if isinstance(call, ast.Call) and (found := DECODES.fullmatch(ast.unparse(call.func))):
            kinds += call.args[:1] if found[1].endswith("Decoder") else call.args[1:2]
            kinds += [keyword.value for keyword in call.keywords if keyword.arg == "type"]
    return [
        kind
        for kind in kinds
        if not ast.unparse(kind).startswith("prepared(")
        and {name.id for name in ast.walk(kind) if isinstance(name, ast.Name)} - PLAIN
    ]


@pytest.mark.slow
def test_every_type_is_prepared() -> None:
    """Any code may run in a thread: faults, whole runs of shrinking, the pages of ``serve``."""
    unprepared = [
        f"{path.relative_to(ROOT)}:{kind.lineno}: write prepared({ast.unparse(kind)})"
        for package in PACKAGES
        for path in sorted((ROOT / package).rglob("*.py"))
        if path != ROOT / "cluster/decoding.py" and DECODES.search(code := path.read_text())
        for kind in unprepared_types(code)
    ]

    assert unprepared == []


@pytest.mark.parametrize(
    "call", ["convert(a, Row)", "json.decode(a, type=list[Row])", "msgpack.Decoder(Row | None)"]
)
def test_an_unprepared_type_is_seen(call: str) -> None:
    """The rule above knows each way to decode."""
    assert unprepared_types(f"msgspec.{call}")
