"""A run over SSH removes what the `install` command of its system has added to a host."""

import os

from reprise.cluster.worlds.hosts.ssh.installed import undoing_installation
from reprise.cluster.worlds.linux import programs
from reprise.cluster.worlds.linux.repair_journal import ChangeLog


def test_new_programs_and_packages_are_removed_and_no_others(tmp_path, monkeypatch):
    """The host has stand-ins for the tools of Debian. One package had only its settings left."""
    (folder := tmp_path / "bin").mkdir()
    states, removed = tmp_path / "states", tmp_path / "removed"
    for name, script in {"dpkg-query": f"cat {states}", "dpkg": f'echo "$@" >{removed}'}.items():
        (folder / name).write_text(f"#!/bin/sh\n{script}\n")
        (folder / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{folder}{os.pathsep}{os.environ['PATH']}")
    monkeypatch.setattr(programs, "elevation", tuple)
    # Only this folder is watched, so that no program of the machine can be taken for a new one.
    monkeypatch.setattr(
        "reprise.cluster.worlds.hosts.ssh.installed.search_path", lambda: str(folder)
    )
    states.write_text("installed bash\nconfig-files libdb\n")
    changes = ChangeLog(tmp_path, "run")

    with undoing_installation(changes):
        (folder / "mydb").touch()
        states.write_text("installed bash\ninstalled libdb\nunpacked mydb\n")
    (folder / "added-later").touch()
    changes.close()

    assert sorted(file.name for file in folder.iterdir()) == ["added-later", "dpkg", "dpkg-query"]
    assert removed.read_text() == "--remove libdb mydb\n"
