"""Which machines count as slow."""

from pathlib import Path

import pytest

from reprise.cluster.worlds.linux import machine_speed


@pytest.mark.parametrize(("work_s", "factor"), [(0.002, 1), (0.008, 1), (0.032, 8), (1.0, 20)])
def test_only_a_very_slow_processor_slows_a_run_down(
    monkeypatch: pytest.MonkeyPatch, work_s: float, factor: int
) -> None:
    """The load does not matter."""
    monkeypatch.setattr(machine_speed, "_work_s", lambda: work_s)
    monkeypatch.setattr(machine_speed, "load_per_core", lambda: 99)

    assert machine_speed.slowdown() == factor


@pytest.mark.parametrize(
    ("group", "files", "share"),
    [
        ("0::/", {}, 1),
        ("0::/", {"cpu.max": "400 100"}, 1),
        ("0::/a/b", {"a/b/cpu.max": "max 100", "a/cpu.max": "25 100"}, 0.25),
        ("1:cpu:/", {"cpu/cpu.cfs_quota_us": "-1", "cpu/cpu.cfs_period_us": "100"}, 1),
        ("1:cpu:/docker/a", {"cpu/cpu.cfs_quota_us": "10", "cpu/cpu.cfs_period_us": "100"}, 0.1),
    ],
)
def test_the_smallest_cpu_quota_above_the_process_counts(
    tmp_path: Path, group: str, files: dict[str, str], share: float
) -> None:
    """In both versions of control groups; a container may see its own group as the top."""
    groups = {f"sys/fs/cgroup/{name}": text for name, text in files.items()}
    for name, text in {"proc/self/cgroup": group, **groups}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n")

    assert machine_speed.share_of_a_core(tmp_path) == share
