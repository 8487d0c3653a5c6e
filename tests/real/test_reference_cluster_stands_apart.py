"""No process of a system's search imports a module from a folder named ``reference``.

The import contract lets catalogues import such modules. This shows that they do so only on demand.
"""

import os
import re
import subprocess
import sys

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.real, pytest.mark.long("runs")]


def search(store, *arguments):
    """Return the exit code of a search, and the modules that it and its workers have imported."""
    command = [sys.executable, "-m", "reprise.commands.cli", "search", *arguments, "--store", store]
    command += ["--seeds", "2", "--jobs", "2", "--time-limit", "1"]
    environment = {**os.environ, "PYTHONVERBOSE": "1"}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    return done.returncode, set(re.findall(r"import '([\w.]+)'", done.stderr))


def of_reference_cluster(modules):
    return sorted(module for module in modules if "reference" in module.split("."))


@pytest.mark.parametrize(
    "arguments",
    [["--world", "local"], ["set", "--world", "sim", "-o", "appendfsync=no", "--nemesis", "power"]],
    ids=["all workloads", "a simulated failure"],
)
def test_the_search_of_a_system_loads_nothing_of_the_reference_cluster(
    arguments, require, tmp_path
):
    """That holds from its first seed to its report."""
    require("redis", "is the system")
    require("namespaces", "isolates its node")
    require("fuse", "gives it a disk")

    code, modules = search(tmp_path, "--system", "redis", *arguments)

    assert code in (0, 1, 2)
    assert list(tmp_path.glob("*/*/report.html"))
    assert of_reference_cluster(modules) == []


def test_the_search_of_the_reference_cluster_is_seen_to_load_it(tmp_path):
    """So the test above can fail."""
    _, modules = search(tmp_path, "set")

    assert "reprise.cluster.reference.raft.core" in of_reference_cluster(modules)
