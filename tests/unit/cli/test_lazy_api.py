"""``import reprise`` loads a part when it is used."""

import subprocess
import sys

import pytest

import reprise
from reprise.commands import public_api


def test_programs_get_the_names_that_type_checkers_see():
    """Each is the same object, and any other name is an error."""
    assert reprise.__all__ == sorted(public_api.__all__)
    assert {*reprise.__all__} <= {*dir(reprise)}
    for name in public_api.__all__:
        assert getattr(reprise, name) is getattr(public_api, name), name
    assert not hasattr(reprise, "Sistem")


@pytest.mark.slow
def test_the_file_of_a_system_loads_neither_commands_nor_the_reference_cluster():
    """Nor numpy, which only results and checkers need."""
    program = "import sys; from reprise import Fail, Node, System; print(*sys.modules)"

    modules = {*subprocess.check_output([sys.executable, "-c", program], text=True).split()}

    assert "reprise.cluster.systems.system" in modules
    assert modules.isdisjoint({"reprise.cluster.reference", "reprise.commands.cli", "numpy"})
