"""The table of probes, and the rows that their outcomes make."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Final

from reprise.cluster.worlds.platforms import CONTROL_INSTEAD, linux_obstacle
from reprise.commands.campaign.doctor import parts, ways_in
from reprise.commands.campaign.doctor.probe_process import Outcome, Probe, run_probes

MAIN_JOB: Final = "main job"
"""The row that sums up the probes ``sim`` and ``local``, and decides the exit code."""

WAYS_IN: Final = {
    MAIN_JOB: "the main job",
    "isolated hosts": "my server or application, in real time",
    "simulator": "my server or application, in simulation",
    "compose file": "a compose file",
    "library": "a library",
}
"""Name in JSON -> title."""
PARTS: Final = ("docker", "control container", "node image", "mounted disks", "systems", "ssh")
FOR_OWN_TESTS: Final = ("kernel disks", "report tests")

PROBES: Final = {
    "sim": Probe(partial(ways_in.reference_cluster, "sim")),
    "local": Probe(partial(ways_in.reference_cluster, "local")),
    "isolated hosts": Probe(ways_in.server_in_real_time),
    "simulator": Probe(ways_in.server_in_simulation),
    "compose file": Probe(ways_in.compose_file),
    "library": Probe(ways_in.library),
    "docker": Probe(parts.docker),
    "control container": Probe(parts.control_container),
    "node image": Probe(parts.node_image),
    "mounted disks": Probe(parts.mounted_disks),
    "systems": Probe(parts.systems),
    "ssh": Probe(parts.ssh, timeout_s=600),  # a new host gets the program and its libraries
    "kernel disks": Probe(parts.kernel_disks),
    "report tests": Probe(parts.browser),
}
_WITHOUT_LINUX: Final = ("sim", "control container", "ssh", "report tests")


def examine_machine() -> dict[str, Outcome]:
    """Run the probes, and return all rows by their names."""
    obstacle = linux_obstacle()
    possible = _WITHOUT_LINUX if obstacle else PROBES
    outcomes = dict.fromkeys(PROBES, Outcome(False, obstacle, CONTROL_INSTEAD))
    outcomes |= run_probes({name: PROBES[name] for name in possible})
    return {MAIN_JOB: _main_job(outcomes, obstacle), **outcomes}


def _main_job(outcomes: Mapping[str, Outcome], obstacle: str) -> Outcome:
    simulated, real = outcomes["sim"], outcomes["local"]
    if not simulated.works:
        return simulated
    if obstacle:
        return Outcome(True, f"run, but only its simulated part: {obstacle}")
    if not real.works:
        return Outcome(False, f"only run --world sim works: {real.detail}", real.remedy)
    return Outcome(True, "run")
