"""Nights notice each kind of fix in a project that is started as MODULE:NAME, in ``local``.

In ``docker`` they tell a fix from a mere new build.
"""

import json
import os
import subprocess
import venv

import docker_lab
import pytest
from billing_project import API, PLAN, PROJECT, SITE, SYSTEM, WITHOUT_ROOT, night, write

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,
    pytest.mark.long("proofs"),
    pytest.mark.timeout(900),
]

FIXES = {
    "module": {"shop/api.py": API.replace("min(2,", "min(1,")},
    "new file": {"migrations/002": "1"},
    "package": {f"{SITE}/billing/__init__.py": "COPIES = 1"},
}
IN_AN_IMAGE = """
    def environment(self, node):
        return {"PYTHONPATH": "/app", "SHOP_IS_LUCKY": os.getenv("SHOP_IS_LUCKY", "")}

    def command(self, node):
        return ["python", "-m", "server", "shop.api:app", node.address]
"""


@pytest.mark.parametrize("user", [[], WITHOUT_ROOT], ids=["this user", "without root"])
def test_only_a_change_of_the_program_fixes_a_cause(tmp_path, require, user) -> None:
    """Each fix follows the same first night. A night that merely misses the bug fixes nothing."""
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    first = tmp_path / "first"
    venv.create(first / "env", symlinks=True)
    write(first, PROJECT)
    assert night(first, user)["state"] == "new"
    assert any(first.glob("store/memory/**/project/shop/api.py"))

    def after(name: str, files: dict[str, str], **variables: str) -> dict:
        subprocess.run(["cp", "-a", first, tmp_path / name], check=True)
        write(tmp_path / name, files)
        return night(tmp_path / name, user, **variables)

    missed = after("same", {"README.md": "new", "shop/unused.py": ""}, SHOP_IS_LUCKY="1")
    assert missed["state"] == "open"
    compared = "files (migrations/001, shop/api.py, system.py); packages (billing 1.4, server)"
    assert f"Compared, and unchanged: {compared}" in json.dumps(missed)
    parts = {"module": "shop/api.py", "new file": "migrations/002", "package": "billing 1.4"}
    for name, files in FIXES.items():
        cause = after(name, files)
        assert cause["state"] == "fixed", name
        assert f"The program has changed ({parts[name]})." in json.dumps(cause)


@pytest.mark.parametrize("builder", ["plan", "reprise"])
def test_an_image_that_was_built_again_is_no_fix(tmp_path, builder) -> None:
    """Each night builds without a cache, as on a new runner, so the image has another id."""
    tag = f"reprise-test-shop:{os.getpid()}"
    source, build = 'dockerfile = str(HERE / "Dockerfile")', ""
    if builder == "plan":
        source, build = f'image = "{tag}"', f'build = "docker build --no-cache -t {tag} ."'
    recipe = f"FROM {docker_lab.image()}\nLABEL shop={tag}\nCOPY --chown=reprise app /app\n"
    program = {name.removeprefix(f"{SITE}/"): text for name, text in PROJECT.items()}
    write(tmp_path / "app", program)
    files = {
        "Dockerfile": recipe,
        "system.py": f"import os{SYSTEM}{IN_AN_IMAGE}\n    {source}\n",
        "night.toml": build + PLAN.replace('"local"', '"docker"'),
    }
    write(tmp_path, files)
    subprocess.run(["sh", "-c", "git init -q && git add ."], cwd=tmp_path, check=True)
    ids = []

    def tonight(**variables: str) -> dict:
        try:
            return night(tmp_path, [], **variables)
        finally:
            listing = ["docker", "images", "-q", f"--filter=label=shop={tag}"]
            ids.append(subprocess.check_output(listing, text=True).strip())
            subprocess.run(["docker", "rmi", ids[-1]], check=True)

    assert tonight()["state"] == "new"
    missed = tonight(SHOP_IS_LUCKY="1")
    # BuildKit keeps its cache when an image is removed, and may then give the same id.
    assert ids[0] != ids[1] or builder == "reprise"
    assert missed["state"] == "open"
    assert "Compared, and unchanged" in json.dumps(missed)
    write(tmp_path / "app", FIXES["module"])
    assert tonight()["state"] == "fixed"
