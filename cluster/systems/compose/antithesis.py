"""Validates the *test commands* that a compose project has for Antithesis, and adds them to its
`Deployment`. They are executables in its containers, which Reprise runs as the workload. Pure.

A *template* is a folder of commands in `FOLDER`; folders of one name in several containers are one
template. The beginning of a command's name is its kind.

Source: https://antithesis.com/docs/test_templates/test_composer_reference/
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from reprise.cluster.systems.compose.deployment import Deployment, Templates

FOLDER: Final = "/opt/antithesis/test/v1"
OUTPUT_VARIABLE, OUTPUT_FOLDER, OUTPUT_FILE = "ANTITHESIS_OUTPUT_DIR", "/.antithesis", "sdk.jsonl"
"""Where programs without an SDK append the lines that one would write."""

FIRST, ANYTIME, EVENTUALLY, FINALLY = "first_", "anytime_", "eventually_", "finally_"
PARALLEL, SERIAL, SINGLETON = "parallel_driver_", "serial_driver_", "singleton_driver_"
DRIVERS: Final = (PARALLEL, SERIAL, SINGLETON)
UNDER_FAULTS: Final = (*DRIVERS, ANYTIME)
LAST: Final = (EVENTUALLY, FINALLY)
HELPER: Final = "helper_"

_SAYS_IT_IS_TESTED: Final = frozenset({"protocol", "client", "port", "faults", "spare", "group"})


def templates_of(system: object) -> Templates:
    """Return the test commands of a system or of its class."""
    deployment = getattr(system, "deployment", None)
    return (deployment.templates or {}) if isinstance(deployment, Deployment) else {}


def with_commands(deployment: Deployment, files: Mapping[str, Mapping[str, bool]]) -> Deployment:
    """Return `deployment` with its templates. Raises ValueError for one that cannot run.

    `files` has for each node whether each of its files ``template/name`` is executable.
    """
    templates: Templates = {}
    without_kind: dict[str, None] = {}
    for node, own in files.items():
        for path, is_executable in sorted(own.items()):
            template, name = path.split("/")
            if name.startswith((FIRST, *UNDER_FAULTS, *LAST)):
                if not is_executable:
                    raise ValueError(f"service {node}: {FOLDER}/{path} is not executable: chmod +x")
                templates.setdefault(template, {}).setdefault(name, []).append(node)
            elif is_executable and not name.startswith(HELPER):
                without_kind[path] = None
    for template, commands in templates.items():
        if not any(name.startswith(UNDER_FAULTS) for name in commands):
            raise ValueError(f"{FOLDER}/{template} needs a driver or a command {ANYTIME}")
    if without_kind:
        note = f"test commands of no known kind, which do not run: {', '.join(without_kind)}"
        deployment = replace(deployment, notes=(*deployment.notes, note))
    spared, variables = _clients(deployment, templates), {OUTPUT_VARIABLE: OUTPUT_FOLDER}
    containers = {
        node: replace(
            container,
            environment=container.environment | (variables if templates else {}),
            settings=container.settings | ({"spare": True} if node in spared else {}),
        )
        for node, container in deployment.containers.items()
    }
    return replace(deployment, containers=containers, templates=templates)


def _clients(deployment: Deployment, templates: Templates) -> set[str]:
    """Return the nodes that only drive others. Faults spare them: drivers keep what they expect in
    files that they do not sync.
    """
    containers = deployment.containers
    driving = {
        node
        for commands in templates.values()
        for name, nodes in commands.items()
        for node in nodes
        if name.startswith(DRIVERS) and _SAYS_IT_IS_TESTED.isdisjoint(containers[node].settings)
    }
    are_all = all(node in driving or container.is_job for node, container in containers.items())
    return set() if are_all else driving
