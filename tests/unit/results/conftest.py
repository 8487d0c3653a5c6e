"""A store that the first release wrote: three simulated runs and a nightly run."""

from __future__ import annotations

import tarfile
from pathlib import Path

import pytest

from reprise.cluster.worlds.linux.archives import unpack

ARCHIVE = Path(__file__).parents[2] / "compat" / "store_1.tar.gz"


@pytest.fixture(scope="session")
def old_store(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The unpacked store; tests do not change it."""
    folder = tmp_path_factory.mktemp("first-release")
    with tarfile.open(ARCHIVE) as archive:
        unpack(archive, folder)
    return folder / "store"
