"""The table of probes of ``reprise doctor``. A *probe* tries one feature on this machine, such as
the simulator or Docker. Its outcome becomes a row that says whether the feature works, and what to
install if it does not.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Final

from reprise.cluster.worlds.platforms import CONTROL_INSTEAD, linux_obstacle
from reprise.commands.campaign.doctor import parts, ways_in
from reprise.commands.campaign.doctor.probe_process import MachineProbe, ProbeOutcome, run_probes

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
    "sim": MachineProbe(partial(ways_in.reference_cluster, "sim")),
    "local": MachineProbe(partial(ways_in.reference_cluster, "local")),
    "isolated hosts": MachineProbe(ways_in.server_in_real_time),
    "simulator": MachineProbe(ways_in.server_in_simulation),
    "compose file": MachineProbe(ways_in.compose_file),
    "library": MachineProbe(ways_in.library),
    "docker": MachineProbe(parts.docker),
    "control container": MachineProbe(parts.control_container),
    "node image": MachineProbe(parts.node_image),
    "mounted disks": MachineProbe(parts.mounted_disks),
    "systems": MachineProbe(parts.systems),
    "ssh": MachineProbe(parts.ssh, timeout_s=600),  # a new host gets the program and its libraries
    "kernel disks": MachineProbe(parts.kernel_disks),
    "report tests": MachineProbe(parts.browser),
}
_WITHOUT_LINUX: Final = ("sim", "control container", "ssh", "report tests")


def examine_machine() -> dict[str, ProbeOutcome]:
    """Run the probes, and return all rows by their names."""
    obstacle = linux_obstacle()
    possible = _WITHOUT_LINUX if obstacle else PROBES
    outcomes = dict.fromkeys(PROBES, ProbeOutcome(False, obstacle, CONTROL_INSTEAD))
    outcomes |= run_probes({name: PROBES[name] for name in possible})
    return {MAIN_JOB: _main_job(outcomes, obstacle), **outcomes}


def _main_job(outcomes: Mapping[str, ProbeOutcome], obstacle: str) -> ProbeOutcome:
    simulated, real = outcomes["sim"], outcomes["local"]
    if not simulated.works:
        return simulated
    if obstacle:
        return ProbeOutcome(True, f"run, but only its simulated part: {obstacle}")
    if not real.works:
        return ProbeOutcome(False, f"only run --world sim works: {real.detail}", real.remedy)
    return ProbeOutcome(True, "run")
