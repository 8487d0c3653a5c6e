"""Phrases for reports and the terminal about what a run tested: the services of a system with their
nodes, where the nodes ran, whether a slow machine stretched the run, and what it has not checked.
"""

from collections.abc import Sequence
from typing import Final

from reprise.cluster.node_names import OWN, by_service
from reprise.harness.checkers.run.unused_disks import TRUSTED_FILES, some_files
from reprise.harness.planned_fault_names import AFTER_FIRST_START
from reprise.harness.run_result import RunResult, Summary
from reprise.reports.wording import version_phrase

_NODES_IN: Final = {
    "sim": "simulated",
    "local": "as processes",
    "docker": "with each node in a container",
    "ssh": "on hosts over SSH",
}


def service_name(results: RunResult, service: str) -> str:
    """Return the user's name for a service: the main nodes have that of their system."""
    return results.system if service == OWN and results.system else service


def service_label(results: RunResult, service: str) -> str:
    """Return `service_name`; for the main nodes with these, since the whole has the same name."""
    nodes = (results.node_groups or by_service(results.nodes)).get(OWN) if service == OWN else None
    return service_name(results, service) + (f" ({', '.join(nodes)})" if nodes else "")


def services_phrase(results: RunResult) -> str:
    """Return each service with its nodes; ``""`` if the system has only its own."""
    phrases = []
    groups = results.node_groups or by_service(results.nodes if results.services else ())
    for service, nodes in groups.items():
        program = version_phrase(results.services.get(service, ""))
        name = service_name(results, service)
        phrases.append(f"{name} on {', '.join(nodes)}{f' ({program})' if program else ''}")
    return "; ".join(phrases)


def cluster_phrase(runs: Sequence[RunResult]) -> str:
    """Return what the main job and other runs of its workload have tested; ``""`` for others."""
    if any(run.system or run.workload != "registry" or not run.world for run in runs):
        return ""
    worlds = ", then ".join(_NODES_IN[run.world] for run in runs)
    hint = "" if any(run.world == "docker" for run in runs) else "; for containers: --world docker"
    return f"our Raft store, {worlds}{hint}"


def slowdown_phrase(results: RunResult) -> str:
    """Return by how much a run was slowed down; ``""`` if it was not."""
    factor = results.slowdown
    phrase = f"this machine is slow or busy, so each second of the run took {factor} real seconds"
    return phrase if factor > 1 else ""


def limit_phrases(results: RunResult) -> list[str]:
    """Return what a run has not checked or not honoured, and how the machine has affected it."""
    idle = [
        f"no request went to {store}: its client does not support this workload"
        for store in results.idle_stores
    ]
    slowdown = filter(None, [slowdown_phrase(results)])
    return [*idle, *results.not_honoured, *_trusted_files(results), *slowdown]


def _trusted_files(results: RunResult) -> list[str]:
    """Return which files of first starts no power loss could take. They explain no failure."""
    everyday = results.everyday if isinstance(results, Summary) else {}
    phrases = []
    for service, files in results.facts.get(TRUSTED_FILES, {}).items():
        state = everyday.get(service, {}).get(AFTER_FIRST_START, "")
        if results.valid is not False and not state.startswith("tried"):
            start, role = ("", "all") if service == OWN else (f" of {service}", service)
            phrases.append(
                f"power losses kept files that the first start{start} never synced "
                f'({some_files(sorted(files))}); the step "first-power {role}" tests them: '
                "see docs/power-loss.md"
            )
    return phrases
