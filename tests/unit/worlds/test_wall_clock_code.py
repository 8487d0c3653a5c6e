"""The machine code that replaces the vDSO's functions is what its source says."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from reprise.cluster.worlds.hosts.namespaces import wall_clock


def test_the_bytes_are_the_assembled_source(tmp_path: Path) -> None:
    """`as` makes the same bytes of ``wall_clock.s``."""
    if shutil.which("as") is None or shutil.which("objcopy") is None:
        pytest.skip("binutils are missing: they assemble the source")
    source = Path(wall_clock.__file__).with_suffix(".s")
    subprocess.run(["as", "--64", "-o", tmp_path / "o", source], check=True)
    words = ["objcopy", "-O", "binary", "-j", ".text", tmp_path / "o", tmp_path / "code"]
    subprocess.run(words, check=True)

    assert (tmp_path / "code").read_bytes() == wall_clock.CODE
