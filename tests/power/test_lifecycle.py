"""The life cycle of data keys under load and faults: valid on every seed, and nothing secret stays
readable.
"""

import msgspec
import pytest
from plaintext import KEYS, files_of, late_values, readable

from reprise.cluster.reference.encryption.node_keys import NodeKeys
from reprise.cluster.worlds.reference.simulator.world import SimWorld
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.simulation import simulate, simulate_plan
from reprise.commands.campaign.run.storing import store_finished
from reprise.harness.scenario import At, ExactFault, Scenario
from reprise.harness.store import Store
from reprise.reports.loading import write_report


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_a_life_cycle_is_valid(seed):
    """Both cutovers happen, keys are rotated, and no checker finds anything."""
    results = simulate(Scenario(workload="lifecycle", seed=seed, time_limit_s=6)).results

    assert results.valid is True, results.evidence
    assert results.facts["epochs_begun"] > 0


def content(disk, path=""):
    """Every byte of every file below `path`."""
    found = b""
    for name in disk.list(path):
        child = f"{path}/{name}" if path else name
        try:
            file = disk.open(child)
        except OSError:
            found += content(disk, child)
            continue
        found += file.read(0, file.size())
        file.close()
    return found


class NeverEncrypts(NodeKeys):
    """Registers epochs and follows the keystore, and stores everything in cleartext."""

    def seal(self, at, value):
        return value

    def wrap(self, data):
        return data

    def readable(self, index, data):
        return data


def finished_run(tmp_path, keys=NodeKeys):
    """A stored run of the whole life cycle: its verdict, its last values, and all files of the run
    and of its nodes.
    """
    nodes = []

    class WorldWithDisks(SimWorld):
        def make_disk(self, node):
            nodes.append(super().make_disk(node))
            return nodes[-1]

    options = {"step_ms": 100, "rotations": 1, "read_percent": 20}
    scenario = Scenario(workload="lifecycle", time_limit_s=3, nemesis=["none"], options=options)
    tape = Tape(scenario.seed)
    plan = make_plan(scenario, tape)
    plan = msgspec.structs.replace(plan, parts=msgspec.structs.replace(plan.parts, keys=keys))
    finished = simulate_plan(plan, tape, make_world=WorldWithDisks)
    folder = Store(tmp_path).create("lifecycle", "20260101T000000.000Z")
    store_finished(finished, folder)
    write_report(folder)
    disks = [(f"disk {number}", content(disk)) for number, disk in enumerate(nodes, start=1)]
    return finished.results.valid, late_values(finished.history), files_of(folder.path) + disks


@pytest.mark.slow
def test_no_file_of_a_run_has_a_key_or_a_value_written_after_the_cutovers(tmp_path):
    """Neither a disk of a node nor history, trace, tape, results or report; the same values are
    found if nothing is encrypted.
    """
    valid, late, files = finished_run(tmp_path / "encrypted")
    assert valid is True
    assert {"history.jsonl", "trace.jsonl", "report.html", "disk 3"} <= {name for name, _ in files}
    assert len(late) > 1
    assert readable(files, [*late, *KEYS]) == []

    valid, late, files = finished_run(tmp_path / "clear", NeverEncrypts)
    assert valid is False
    assert {"trace.jsonl", "disk 1", "disk 2", "disk 3"} <= set(readable(files, late))
    assert readable(files, KEYS) == []


def test_a_member_that_is_lost_for_ever_excuses_refused_cutovers():
    """Every member must agree to a cutover; without one nothing was encrypted, which proves
    nothing.
    """

    def fault(time_s, f, **value):
        return ExactFault(f=f, targets=["n1"], value=value, when=At(time_s=time_s))

    damage = {"path": "g0/wal", "spared_bytes": 512}
    faults = [fault(1.5, "kill"), fault(1.6, "bitflip", **damage)]
    options = {"step_ms": 1000, "early_rotations": 0, "snapshot_threshold": 1000}
    scenario = Scenario(
        workload="lifecycle", seed=2, nodes=3, time_limit_s=3.0, faults=faults, options=options
    )
    results = simulate(scenario).results

    assert results.valid == "unknown"
    assert results.checkers["data keys"].valid == "unknown"
    assert results.facts["storage_cutovers"] == 0
