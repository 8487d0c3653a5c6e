"""The services of a run in words."""

from cluster.node_names import OWN, by_service
from harness.run_result import DISTURBED, RunResult
from reports.wording import version_phrase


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


def limit_phrases(results: RunResult) -> list[str]:
    """Return what a run has not checked or not honoured, and how the machine has affected it."""
    idle = [
        f"no request went to {store}: its client does not support this workload"
        for store in results.idle_stores
    ]
    phrases = [*idle, *results.not_honoured]
    if results.slowdown > 1:
        phrases.append(
            f"this machine is slow, so each second of the run took {results.slowdown} real seconds"
        )
    if count := results.facts.get(DISTURBED):
        phrases.append(
            f"runs repeated, since observing their opened files may have made them fail: {count}"
        )
    return phrases
