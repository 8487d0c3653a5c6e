"""`cluster.rules` alone knows the versions of the rules."""

import ast
import re
from pathlib import Path

from reprise.cluster.rules import NEWEST, Rules

ROOT = Path(__file__).parents[3]
PACKAGES = ("cluster", "commands", "harness", "nemesis", "reports", "workloads")
VERSION = re.compile(r"rules\.version\b|\.workload_rules\b|\(WORKLOAD_RULES\b|\[WORKLOAD_RULES\]")
SWITCHES = [name for name, value in vars(Rules).items() if type(value).__name__ == "_Since"]


def compares_a_version(source):
    comparisons = (node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Compare))
    return any(VERSION.search(ast.unparse(node)) for node in comparisons)


def test_a_version_is_compared_in_one_module_only():
    """All other code asks for a switch."""
    files = [file for package in PACKAGES for file in (ROOT / package).rglob("*.py")]
    sources = {str(file.relative_to(ROOT)): file.read_text() for file in files}

    comparing = [
        name
        for name, source in sources.items()
        if VERSION.search(source) and compares_a_version(source)
    ]

    assert comparing == ["cluster/rules.py"]
    assert compares_a_version("options.get(WORKLOAD_RULES, 6) < 6")


def test_the_newest_rules_have_every_switch():
    """A new run is never held back."""
    assert all(getattr(Rules(NEWEST), name) for name in SWITCHES)
