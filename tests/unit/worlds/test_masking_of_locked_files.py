"""A stored disk is made readable for an upload, so nothing unreadable may escape the mask."""

import os
import subprocess
import sys
from pathlib import Path

AS_A_USER = """
import os, pathlib, sys
from reprise.cluster.masking.mask import Secrets
from reprise.cluster.worlds.masked_folder import mask_folder
os.chdir(sys.argv[1])
os.setuid(os.getuid() or 65534)
file = pathlib.Path("nodes/n1/data/key")
file.parent.mkdir(parents=True)
file.write_text("dummy-1a2b")
file.chmod(0o200)
file.parent.chmod(0o300)
mask_folder(pathlib.Path(), Secrets(("dummy-1a2b",)))
"""


def test_a_file_that_its_owner_cannot_read_is_masked_and_keeps_its_mode(tmp_path: Path) -> None:
    """Root could read it anyway."""
    tmp_path.chmod(0o777)
    variables = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    subprocess.run([sys.executable, "-c", AS_A_USER, tmp_path], env=variables, check=True)

    file = tmp_path / "nodes/n1/data/key"
    assert [path.stat().st_mode & 0o777 for path in (file, file.parent)] == [0o200, 0o300]
    file.parent.chmod(0o700)
    file.chmod(0o600)
    assert file.read_text() == "*" * 10
