"""Validate the options (``-o name=value``) in the scenario of a user's system, and make the
`System` object that has them. The tables list the options that every system takes, such as
timeouts, beside its own and those of its workload.
"""

from __future__ import annotations

from typing import Annotated, Any

import msgspec

from reprise.cluster.systems.compose.deployment import containers_of
from reprise.cluster.systems.shipped import Shipped
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.disks.mounted.power_disk import NameRule
from reprise.cluster.worlds.hosts.docker.compose_host import without_volumes
from reprise.commands.campaign.project.extensions import is_file
from reprise.commands.campaign.project.systems import name_of, with_options
from reprise.commands.campaign.run.images import IMAGE_OPTIONS
from reprise.commands.campaign.run.options import CLUSTER_OPTIONS, check_options
from reprise.commands.campaign.systems.joint_scenarios import option_types
from reprise.commands.campaign.systems.versions import FIRST_VERSIONS, VERSIONS, set_versions
from reprise.harness.errors import UserMistake
from reprise.harness.fault_names import (
    fault_name,
)
from reprise.harness.scenario import (
    CONCURRENCY_MAX,
    PROFILE,
    SECONDS_MAX,
    Scenario,
)
from reprise.workloads.exact import EXACT

BURST = "burst"
"""The option for how many operations begin at once. They contend also at a low rate."""

NAME_RULE = "names"
"""The option for how disks keep file names, see `PowerDisk`."""

VALUE_BYTES = (4096, 32768, 32768)
"""What a search draws for the option ``value_bytes``."""

_Timeout = Annotated[float, msgspec.Meta(gt=0, le=SECONDS_MAX)]
TIMES: dict[str, Any] = {
    **dict.fromkeys(
        ("timeout_s", "final_timeout_s", "ready_timeout_s", "recovery_timeout_s"), _Timeout
    ),
    **dict.fromkeys(("failover_timeout_s", "stop_timeout_s"), _Timeout),
    "settle_s": Annotated[float, msgspec.Meta(ge=0, le=SECONDS_MAX)],
    "value_bytes": Annotated[int, msgspec.Meta(ge=0, le=1_000_000)],
    "slow": bool,
}
"""Attributes of a system that an option changes for one run, with their types."""

OF_RUNS: dict[str, Any] = {
    BURST: Annotated[int, msgspec.Meta(ge=1, le=CONCURRENCY_MAX)],
    NAME_RULE: NameRule,
    **TIMES,
    VERSIONS: Any,
    FIRST_VERSIONS: Any,
}
"""The options that belong to neither a workload nor a system, with their types."""

OPTIONS = ("interval_s", PROFILE, EXACT)
"""Options of the cluster that other systems have as well."""


def system_with_options(kind: type[System], scenario: Scenario) -> System:
    """Return the system of `scenario` with its options. Raises UserMistake."""
    own = {name: value for name, value in scenario.options.items() if name in kind.options}
    rest = {name: value for name, value in scenario.options.items() if name not in kind.options}
    for name in rest:
        if name in CLUSTER_OPTIONS and name not in (*OPTIONS, *TIMES):
            raise UserMistake(f"option {name} is for the reference cluster, not for systems")
        if name in IMAGE_OPTIONS and scenario.world != "docker":
            raise UserMistake(f"option {name} needs --world docker")
    images = dict.fromkeys(IMAGE_OPTIONS if scenario.world == "docker" else (), str)
    allowed = option_types(scenario.workload) | OF_RUNS | images | dict.fromkeys(kind.options, Any)
    shared = {name: CLUSTER_OPTIONS[name] for name in OPTIONS}
    test_name = f"{scenario.workload} on {name_of(kind)}"
    check_options(rest, test_name, allowed, shared=shared, in_file=is_file(scenario.workload))
    system = with_options(kind, own)
    for name in TIMES.keys() & rest.keys():
        setattr(system, name, rest[name])
    set_versions(system, scenario)
    if isinstance(system, Shipped):
        system.meets_zeros = scenario.zeros
        if scenario.world in ("local", "sim"):
            system.fit_to_releases()
    containers = containers_of(system) if scenario.world == "docker" else {}
    if containers and without_volumes(containers) == [*containers]:
        # Power losses would be kills, and would make every run unknown.
        others = [name for name in system.faults if fault_name(name) != "power"]
        system.faults = others or system.faults
    return system


def name_rule(scenario: Scenario) -> str:
    """Return how disks keep file names, see `PowerDisk`."""
    return str(scenario.options.get(NAME_RULE, "ext4"))
