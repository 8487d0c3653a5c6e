"""Reprise works on Debian's stock kernel, and on an emulated processor that is very slow.

    ./reprise test benchmarks/proofs/test_stock_kernel.py -n 0 -s
    REPRISE_TEST_ARCH=arm64 ./reprise test benchmarks/proofs/test_stock_kernel.py -n 0 -s

One guest runs the commands of all chosen tests. See ``benchmarks/stock_kernel.sh`` for its needs.
It must have a whole core. With less, Redis Sentinel alone keeps the guest busy, the faults come too
late, and the run is unknown.
"""

import os
import re
import subprocess
from pathlib import Path
from typing import NamedTuple

import pytest

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,
    pytest.mark.long("installations"),
    pytest.mark.timeout(7200),
]

BOOT = Path(__file__).parents[1] / "stock_kernel.sh"
ARCH = os.environ.get("REPRISE_TEST_ARCH", "amd64")
OPTIONS_OF_QEMU = {"amd64": ["-cpu", "Nehalem"], "arm64": []}
"""The oldest processor on which numpy runs. It has no XSAVE."""

PREAMBLE = """
as_user() { timeout 3600 runuser -u user -- env HOME=/home/user "$@"; }
modules() { echo modules: $(grep -oE '^(br_netfilter|sch_netem|xt_NFQUEUE)' /proc/modules | sort); }
cp /opt/reprise/examples/crash_states/db.py .
cat >packets.toml <<END
workload = "set"
system = "redis-sentinel"
world = "local"
rate = 5.0
time_limit_s = 60.0  # the first fault loads modules, which takes many seconds

[[faults]]  # by netem
f = "degrade"
targets = ["n1"]
value = { delay_ns = 20_000_000, duration_ns = 2_000_000_000 }
when = { kind = "at", time_s = 0.5 }

[[faults]]  # by the packet queue
f = "degrade"
targets = ["n1"]
value = { duplication_percent = 10, bandwidth_bps = 1_000_000, duration_ns = 2_000_000_000 }
when = { kind = "at", time_s = 5.0 }
END
"""
REDIS = "as_user reprise run set --system redis --seed 0"
SIMULATE = f"{REDIS} --world sim --nemesis kill,power --time-limit 3"
EXPLORE = (
    "as_user reprise explore --prepare 'python3 db.py init {data}' --budget 300s"
    " --run 'python3 db.py load {data}' --check 'python3 db.py verify {data} {output}'"
)
MEASURE_PACKETS = (
    "python3 -m pytest /opt/reprise/tests/real/test_host_network.py"
    " -k 'delay_holds or doubled or left_behind or without_br_netfilter"
    " or burst or full_queue or killed_harness or daemon'"
)


class Case(NamedTuple):
    """A command in the guest, its exit code, and a pattern that its output has."""

    command: str
    code: int
    pattern: str


VALID = r"\bVALID\b"
ONE_LINE_ABOUT_X86 = r"\Areprise: [^\n]*x86-64[^\n]*\n\Z"
EVERYWHERE = {
    "main-job": Case("as_user reprise run", 0, VALID),
    "redis-local": Case(
        f"{REDIS} --world local --nemesis kill,power --time-limit 60 --rate 5", 0, VALID
    ),
}
CASES = {
    "amd64": {
        **EVERYWHERE,
        "packets": Case(
            "as_user reprise run --scenario packets.toml --seed 0 && modules",
            0,
            VALID + ".*modules: sch_netem xt_NFQUEUE\n",
        ),
        "netem": Case(f"{MEASURE_PACKETS} && modules", 0, "8 passed.*modules: sch_netem"),
        "redis-sim": Case(SIMULATE, 0, VALID),
        "explore": Case(EXPLORE, 1, "INVALID.*db.py:29 in commit.*no sync lies between them"),
        "doctor": Case(
            "as_user reprise doctor",
            0,
            "main job +works.*real time +works.*simulation +works.*library +works",
        ),
    },
    "arm64": {
        **EVERYWHERE,
        "redis-sim": Case(SIMULATE, 254, ONE_LINE_ABOUT_X86),
        "explore": Case(EXPLORE, 254, ONE_LINE_ABOUT_X86),
        "clocks": Case(f"{REDIS} --world local --nemesis realtime", 254, ONE_LINE_ABOUT_X86),
    },
}[ARCH]


@pytest.fixture(scope="module")
def console(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> str:
    """What the guest has printed."""
    ours = [item for item in request.session.items if item.path == request.path]
    steps = [
        f"echo '=== {name}'; SECONDS=0; {CASES[name].command}; echo \"=== code $?, $SECONDS s\""
        for name in (item.callspec.params["name"] for item in ours)
    ]
    script = tmp_path_factory.mktemp("guest") / "script"
    script.write_text("\n".join([PREAMBLE, *steps, ""]))
    command = [BOOT, ARCH, script, *OPTIONS_OF_QEMU[ARCH]]
    lines = []
    with subprocess.Popen(command, stdout=subprocess.PIPE, errors="replace") as guest:
        for line in guest.stdout:
            print(line, end="", flush=True)
            lines.append(line)
    assert guest.returncode == 0
    return "".join(lines)


@pytest.mark.parametrize("name", CASES, ids=lambda name: f"{ARCH}-{name}")
def test_a_command_works_or_is_refused_in_one_line(console: str, name: str) -> None:
    """No timeout is raised by hand, and br_netfilter is not loaded."""
    [(output, code)] = re.findall(rf"=== {name}\n(.*?)=== code (\d+)", console, re.DOTALL)

    assert int(code) == CASES[name].code, output
    assert re.search(CASES[name].pattern, output, re.DOTALL), output
