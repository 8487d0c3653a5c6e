"""Threads may decode a type at the same time, also at its first use. Any code may run in one."""

import subprocess
import sys

import pytest

RACE = """
import os, sys, threading, msgspec

halfway, decoded = threading.Event(), threading.Event()

def slow_int():
    halfway.set()
    decoded.wait(0.2)  # it ends early only if the other thread does not wait
    return int

class Inner(msgspec.Struct):
    number: "slow_int()"

class Outer(msgspec.Struct):
    inner: Inner

threading.Thread(target=msgspec.json.Decoder, args=(Outer,)).start()
halfway.wait()
if sys.argv[1] == "fork" and os.fork():
    sys.exit(os.waitstatus_to_exitcode(os.wait()[1]))
print(msgspec.convert([{"inner": {"number": 1}}], list[Outer]))
decoded.set()
"""


@pytest.mark.slow
@pytest.mark.parametrize("other", ["thread", "fork"])
def test_nobody_decodes_a_half_described_class(other: str) -> None:
    """One thread is held while msgspec reads a nested class. Before 0.23, the other one crashed."""
    printed = subprocess.check_output([sys.executable, "-c", RACE, other], text=True)

    assert printed == "[Outer(inner=Inner(number=1))]\n"
