"""Probes of ``reprise doctor`` for the main ways to use Reprise: the reference cluster, a server in
real time and in simulation, a compose file, and a library. Each runs the command as a user would,
on a small case with a power loss, and works only if the verdict is the right one.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import tomli_w

from reprise.cluster.python_path import module_path
from reprise.cluster.systems.compose.engine import NO_PULL, compose_command
from reprise.cluster.worlds.errors import WorldFailed, WorldMissing
from reprise.cluster.worlds.hosts.namespaces.unprivileged import require_isolation
from reprise.cluster.worlds.linux.machine_speed import slowdown
from reprise.cluster.worlds.linux.programs import missing_programs, not_installed
from reprise.cluster.worlds.network.silence import why_not_silent
from reprise.cluster.worlds.platforms import require_simulator
from reprise.cluster.worlds.system.reply_cutter import why_no_redirection
from reprise.commands.campaign.doctor.probe_image import COMMAND, probe_image
from reprise.commands.campaign.doctor.probe_process import GRACE_S
from reprise.commands.campaign.doctor.system import ProbeSystem
from reprise.commands.campaign.run.world_errors import BEFORE_REMEDY

_POWER_LOSS: Final = {
    "f": "power-loss",
    "targets": ["n1"],
    "value": {"duration_ns": 100_000_000},
}
_OPERATIONS: Final = 50
_ANY_IN_CONTAINER: Final = "0.0.0.0"  # noqa: S104 - it has one address, in the network of its run


def reference_cluster(world: str, folder: Path) -> str:
    """Run the workload of the main job."""
    _run_with_power_loss(folder, workload="registry", world=world, nodes=3)
    return "3 simulated nodes" if world == "sim" else "3 real processes"


def server_in_real_time(folder: Path) -> str:
    """Run a system in the world ``local``."""
    require_isolation()
    _run_server(folder, "system.py", "local")
    limits = [why_not_silent(), why_no_redirection()]
    if missing_programs(["iptables"]):
        limits.append(
            f"no crashes at messages, and delays only with netem: {not_installed('iptables')}"
        )
    return "; ".join(filter(None, ["--system FILE", *limits]))


def server_in_simulation(folder: Path) -> str:
    """Run a system in the world ``sim``."""
    _require_simulation()
    from reprise.cluster.worlds.hosts.simulator.clock_page import why_runs_may_differ  # noqa: PLC0415 - needs Linux

    _run_server(folder, "system.py", "sim")
    return "; ".join(filter(None, ["--system FILE --world sim", why_runs_may_differ()]))


def compose_file(folder: Path) -> str:
    """Run a compose file in the world ``local``, or in ``sim`` if this machine has only that."""
    world = _world_for_compose()
    try:
        compose_command()
        with probe_image(folder) as image:
            service = {
                "image": image,
                "command": [*COMMAND, _ANY_IN_CONTAINER, str(ProbeSystem.port)],
                "x-reprise": {"client": "./system.py", "port": ProbeSystem.port},
            }
            (folder / "compose.yaml").write_text(json.dumps({"services": {"n1": service}}))
            _run_server(folder, "compose.yaml", world)
    except ValueError as error:
        reason, _, remedy = str(error).partition(BEFORE_REMEDY)
        raise WorldMissing(reason, remedy) from None
    return "--system compose.yaml" + (", only with --world sim" if world == "sim" else "")


def library(folder: Path) -> str:
    """Explore a program that lacks an fsync, which only a power loss shows."""
    results = _results_of(
        folder,
        "explore",
        "--run=echo text >{data}/original && cp -p {data}/original {data}/copy && echo stored",
        "--check=test ! -s {output} || grep -q text {data}/copy",
    )
    if results["valid"] is not False:
        raise WorldFailed(f"a missing fsync was not found: {_verdict_in(results)}")
    return "explore --run COMMAND"


def _require_simulation() -> None:
    require_simulator()
    from reprise.cluster.worlds.hosts.simulator.simulator import try_simulator  # noqa: PLC0415 - needs Linux

    try_simulator()


def _world_for_compose() -> str:
    try:
        require_isolation()
    except WorldMissing:
        with suppress(WorldMissing):
            _require_simulation()
            return "sim"
        raise
    return "local"


def _run_server(folder: Path, system: str, world: str) -> None:
    for name in ("server.py", "system.py"):
        shutil.copy(Path(__file__).with_name(name), folder)
    load_s = 1.0 if world == "sim" else float(slowdown())
    _run_with_power_loss(folder, load_s, workload="set", system=f"./{system}", world=world)


def _run_with_power_loss(folder: Path, load_s: float = 1.0, **settings: Any) -> None:
    """Raise WorldFailed unless the run is valid, which it is not without its power loss."""
    scenario = {
        "seed": 0,
        "concurrency": 2,
        "rate": _OPERATIONS / load_s,
        "time_limit_s": load_s,
        **settings,
        "faults": [{**_POWER_LOSS, "when": {"kind": "at", "time_s": 0.8 * load_s}}],
    }
    (folder / "scenario.toml").write_text(tomli_w.dumps(scenario))
    results = _results_of(folder, "run", "--scenario=scenario.toml", "--seed=0")
    if results["valid"] is not True:
        raise WorldFailed(f"a correct program did not pass: {_verdict_in(results)}")


def _verdict_in(results: dict[str, Any]) -> str:
    findings = [finding["what"] for finding in results.get("evidence", [])]
    return str(findings[0]) if findings else f"valid is {results['valid']}"


def _results_of(folder: Path, *arguments: str) -> dict[str, Any]:
    """Run a command with all its files in `folder`. Raises WorldFailed if it has no results."""
    # These variables describe the user's own project.
    environment = {
        name: value for name, value in os.environ.items() if not name.startswith("COMPOSE_")
    }
    environment |= {
        "PYTHONPATH": module_path(),
        "XDG_CACHE_HOME": str(folder / "cache"),
        NO_PULL: "1",
    }
    process = subprocess.Popen(
        [
            sys.executable,
            "-P",
            "-m",
            "reprise.commands.cli",
            *arguments,
            "--store=store",
            "--json",
            "--quiet",
        ],
        cwd=folder,
        env=environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        errors="replace",
    )
    try:
        output, errors = process.communicate()
    except KeyboardInterrupt:
        process.terminate()
        with suppress(subprocess.TimeoutExpired):
            process.wait(GRACE_S / 2)
        raise
    if not output.strip():
        raise WorldFailed(_error_in(errors) or f"the run has ended with code {process.returncode}")
    results: dict[str, Any] = json.loads(output.splitlines()[-1])
    return results


def _error_in(errors: str) -> str:
    """Return the first and the last line of an error, without the files that it refers to: they
    are about to be removed.
    """
    message = re.sub(r" \(traceback in .*\)|logs of all nodes: .*", "", errors)
    lines = message.rpartition("reprise: ")[2].strip().splitlines()
    del lines[1:-1]
    return " ".join(lines)
