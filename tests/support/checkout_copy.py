"""Copies of Reprise's source, for tests that edit it or give it a history of commits."""

import shutil
from pathlib import Path

ROOT = Path(__file__).parents[2]
PACKAGES = ("cluster", "commands", "harness", "nemesis", "reports", "workloads")


def copy_source(copy: Path) -> Path:
    """Make `copy` a checkout without tests and manual. Return its folder for PYTHONPATH."""
    for folder in (*PACKAGES, "src"):
        shutil.copytree(ROOT / folder, copy / folder, symlinks=True)
    shutil.copy(ROOT / "reprise", copy)
    return copy / "src"
