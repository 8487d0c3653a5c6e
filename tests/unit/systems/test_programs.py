"""Where the programs of systems are found."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from reprise.cluster.worlds.errors import WorldMissing
from reprise.cluster.worlds.system.programs import find_program, which


def program(folder: Path, name: str) -> Path:
    """A program in a folder."""
    folder.mkdir()
    path = folder / name
    path.touch(mode=0o755)
    return path


def test_a_link_to_another_system_is_passed_over(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Debian's MariaDB has a link named mysqld; MySQL may be installed in a later folder."""
    mariadb = program(tmp_path / "debian", "mariadbd")
    link = mariadb.with_name("mysqld")
    link.symlink_to(mariadb.name)
    monkeypatch.setattr(
        "reprise.cluster.worlds.system.programs.search_path", lambda: f"{tmp_path}/debian"
    )

    with pytest.raises(
        WorldMissing, match=f"mysqld is not installed: {link} is a link to mariadbd"
    ):
        find_program(["mysqld"], "")
    mysql = program(tmp_path / "mysql", "mysqld")
    path = os.pathsep.join([str(mariadb.parent), str(mysql.parent)])

    assert which("mysqld", path) == str(mysql)
    assert which("mariadbd", path) == str(mariadb)
    assert which(str(link), path) == str(link)
