"""The key file: what is read, and what is refused before a node starts with it."""

import os

import pytest

from reprise.cluster.reference.encryption.errors import BadKeySize, InsecureKekFile
from reprise.cluster.reference.node.key_file import read_key_file

KEY = bytes(range(32))


@pytest.fixture
def file(tmp_path):
    """A good key file."""
    path = tmp_path / "kek"
    path.write_bytes(KEY)
    path.chmod(0o600)
    return path


@pytest.mark.parametrize("mode", [0o600, 0o400])
def test_a_key_of_its_owner_is_read(file, mode):
    """The file holds the 32 raw bytes."""
    file.chmod(mode)

    assert read_key_file(file) == KEY


@pytest.mark.parametrize("mode", [0o640, 0o620, 0o610, 0o604, 0o602, 0o601])
def test_loose_permissions_are_refused(file, mode):
    """Any right of group or others is too much; the message says how to take it away."""
    file.chmod(mode)

    with pytest.raises(InsecureKekFile, match="chmod 600"):
        read_key_file(file)


@pytest.mark.parametrize("content", [b"", KEY[:-1], KEY + b"\n"])
def test_another_size_is_refused(file, content):
    """A newline at the end is a common mistake. The message holds nothing of the content."""
    file.write_bytes(content)

    with pytest.raises(BadKeySize, match="exactly 32"):
        read_key_file(file)


def test_a_pipe_does_not_hang_the_start(tmp_path):
    """Only regular files hold keys."""
    os.mkfifo(tmp_path / "kek", 0o600)

    for path in (tmp_path / "kek", tmp_path):
        with pytest.raises(InsecureKekFile, match="not a regular file"):
            read_key_file(path)
