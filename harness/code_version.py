"""Compute the versions of Reprise's own code and of the libraries that decide how a run goes.

Results store them, because a seed repeats exactly, and a measured failure rate holds, only with the
same code.
"""

import platform
from functools import cache
from hashlib import blake2b
from pathlib import Path

import apsw
import msgspec

from reprise.harness.version import VERSION

REFERENCE_CLUSTER = "cluster/reference"
PACKAGES = ("cluster", "commands", "harness", "nemesis", "workloads")


def environment() -> dict[str, str]:
    """Return the versions that a fingerprint depends on, that of Reprise among them."""
    return {
        "code": f"{VERSION}+{_digest()}",
        "python": platform.python_version(),
        "apsw": apsw.apsw_version(),
        "sqlite": apsw.sqlite_lib_version(),
        "msgspec": msgspec.__version__,
    }


def release() -> str:
    """Return the version of the code that tests, without the reference cluster, which is tested.

    A failure rate holds only for the release that has measured it.
    """
    return f"{VERSION}+{_digest(left_out=REFERENCE_CLUSTER)}"


@cache
def _digest(left_out: str = "") -> str:
    digest = blake2b(digest_size=6)
    root = Path(__file__).parents[1]
    for package in PACKAGES:
        for path in sorted((root / package).rglob("*.py")):
            if not (left_out and path.is_relative_to(root / left_out)):
                digest.update(path.read_bytes())
    return digest.hexdigest()
