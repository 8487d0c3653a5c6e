"""Archives from other machines are unpacked inside their folder, alike on every Python."""

from __future__ import annotations

import io
import stat
import tarfile
from pathlib import Path

import pytest

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.linux.archives import unpack

FILE, LINK, HARD_LINK = tarfile.REGTYPE, tarfile.SYMTYPE, tarfile.LNKTYPE


def unpacked(folder: Path, *members: tuple[bytes, str, str]) -> None:
    """Unpack members given as type, name, and content or target."""
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w") as archive:
        for kind, name, text in members:
            member = tarfile.TarInfo(name)
            member.type, member.mode, member.mtime = kind, 0o4777, 1000
            if kind == FILE:
                member.size = len(text)
            else:
                member.linkname = text
            archive.addfile(member, io.BytesIO(text.encode()))
    content.seek(0)
    with tarfile.open(fileobj=content) as archive:
        unpack(archive, folder)


def test_files_and_links_inside_are_kept_and_the_rest_is_left_out(tmp_path: Path) -> None:
    """A file keeps its time and loses set-user-id; pipes and links that lead outside are gone."""
    unpacked(
        tmp_path,
        (FILE, "./wal/1", "entry"),
        (LINK, "current", "wal/1"),
        (HARD_LINK, "again", "./wal/1"),
        (LINK, "socket", "/run/db.sock"),
        (LINK, "up", "here/.."),
        (LINK, "here", "."),
        (tarfile.FIFOTYPE, "pipe", ""),
    )

    assert {path.name for path in tmp_path.iterdir()} == {"wal", "current", "again", "here"}
    assert (tmp_path / "current").read_text() == (tmp_path / "again").read_text() == "entry"
    found = (tmp_path / "wal/1").stat()
    assert (stat.S_IMODE(found.st_mode), found.st_mtime) == (0o755, 1000)


@pytest.mark.parametrize(
    "members",
    [
        [(FILE, "../mine", "theirs")],
        [(FILE, "OUTSIDE/mine", "theirs")],
        [(HARD_LINK, "same", "../mine"), (FILE, "same", "theirs")],
        [(LINK, "up", ".."), (LINK, "up/other", "mine")],
        [(LINK, "up", ".."), (FILE, "up/mine", "theirs")],
    ],
)
def test_nothing_is_written_outside_the_folder(tmp_path: Path, members) -> None:
    """Such an archive is refused, whether it takes a name or a link to get there."""
    (tmp_path / "mine").write_text("mine")
    members = [(kind, name.replace("OUTSIDE", str(tmp_path)), to) for kind, name, to in members]

    with pytest.raises(WorldFailed, match="an archive for"):
        unpacked(tmp_path / "folder", *members)

    assert {path.name for path in tmp_path.iterdir()} == {"folder", "mine"}
    assert (tmp_path / "mine").read_text() == "mine"
