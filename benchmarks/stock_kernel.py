"""Whether Reprise works on Debian's stock kernel, and on an emulated processor that is very slow.

    python benchmarks/stock_kernel.py [--arch arm64] [CASE]...

Each case is a command that must work or be refused in one line; otherwise the exit code is 1. No
timeout is raised by hand, and br_netfilter is not loaded.

One guest runs the commands of all chosen cases. See ``benchmarks/stock_kernel.sh`` for its needs.
It must have a whole core. With less, Redis Sentinel alone keeps the guest busy, the faults come too
late, and the run is unknown.
"""

import argparse
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

BOOT = Path(__file__).resolve().with_suffix(".sh")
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
    "python3 -m pytest /opt/reprise/tests/real/test_{host_network,other_addresses}.py"
    " -k 'delay_holds or doubled or left_behind or without_netem"
    " or burst or full_queue or killed_harness or daemon or largest or smallest or other_addresses'"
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
        "netem": Case(f"{MEASURE_PACKETS} && modules", 0, r"= \d+ passed.*modules: sch_netem"),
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
}


def boot(arch: str, cases: dict[str, Case]) -> str:
    """Run the cases in a guest. Print and return what it prints."""
    steps = [
        f"echo '=== {name}'; SECONDS=0; {case.command}; echo \"=== code $?, $SECONDS s\""
        for name, case in cases.items()
    ]
    lines = []
    with tempfile.TemporaryDirectory() as folder:
        script = Path(folder, "script")
        script.write_text("\n".join([PREAMBLE, *steps, ""]))
        command = [BOOT, arch, script, *OPTIONS_OF_QEMU[arch]]
        with subprocess.Popen(command, stdout=subprocess.PIPE, errors="replace") as guest:
            for line in guest.stdout:
                print(line, end="", flush=True)
                lines.append(line)
    if guest.returncode:
        sys.exit(f"{BOOT.name} has ended with exit code {guest.returncode}")
    return "".join(lines)


def has_passed(name: str, case: Case, console: str) -> bool:
    """Return whether the console shows the exit code and the output that the case expects."""
    [(output, code)] = re.findall(rf"=== {name}\n(.*?)=== code (\d+)", console, re.DOTALL)
    return int(code) == case.code and bool(re.search(case.pattern, output, re.DOTALL))


def main() -> None:
    """Run the chosen cases, and print a line for each."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--arch", choices=CASES, default="amd64")
    parser.add_argument("cases", nargs="*", help="by default all")
    given = parser.parse_args()
    known = CASES[given.arch]
    if set(given.cases) - set(known):
        parser.error(f"the cases of {given.arch} are {', '.join(known)}")
    cases = {name: known[name] for name in given.cases or known}
    console = boot(given.arch, cases)
    failed = [name for name, case in cases.items() if not has_passed(name, case, console)]
    for name in cases:
        print(f"{name}: {'FAILED' if name in failed else 'passed'}")
    sys.exit(bool(failed))


if __name__ == "__main__":
    main()
