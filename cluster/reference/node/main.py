"""One node as a process: ``python -m reprise.cluster.reference.node.main --config FILE``.

The only module that ends a process. The exit codes are an interface:

====  ============================================================================================
0     stopped cleanly after SIGTERM
1     refused to start, or the disk failed: one line on standard error names the cause
2     the configuration is invalid; nothing was changed
70    a defect of this program; the traceback is on standard error
78    a replica halted: the last line of standard error is one JSON object
-9    killed, also by an armed crash point
====  ============================================================================================
"""

import argparse
import asyncio
import ctypes
import gc
import importlib
import os
import secrets
import signal
import sys
import time
import traceback
from collections.abc import Sequence
from functools import cache, partial
from typing import Any

from reprise.cluster.reference.machine.components import Components
from reprise.cluster.reference.node.fatal_errors import EXIT_MISTAKE, REFUSALS
from reprise.cluster.reference.node.key_file import key_source
from reprise.cluster.reference.node.node import ReferenceNode
from reprise.cluster.reference.node.process_config import (
    ConfigRefused,
    ProcessConfig,
    read_process_config,
)
from reprise.cluster.reference.node.replica import NodeHalted
from reprise.cluster.reference.node.server import ReferenceServer
from reprise.cluster.reference.node.start_rotation import rotate_once
from reprise.cluster.reference.node.trace_file import TraceFile
from reprise.cluster.reference.storage.mounted_disk import MountedDisk
from reprise.cluster.reference.storage.real_disk import RealDisk
from reprise.cluster.requests import CrashOrder

EXIT_REFUSED = 1
EXIT_CONFIG = 2

_PR_SET_PDEATHSIG = 1
_SIGNALLED = 128
"""Shells and containers report the end by signal N as exit code 128 + N."""


def main(arguments: Sequence[str] | None = None) -> int:
    """Run a node until it ends; return the exit code (see the table above)."""
    parser = argparse.ArgumentParser(
        prog="python -m reprise.cluster.reference.node.main", description="Run one node."
    )
    parser.add_argument(
        "--config", required=True, metavar="FILE", help="the node's configuration (JSON)"
    )
    path = parser.parse_args(arguments).config
    try:
        config = read_process_config(path)
        parts = _parts(config.parts)
    except ConfigRefused as error:
        return _report(f"configuration refused: {error}", EXIT_CONFIG)
    name = config.node.name
    if not _tie_to_parent(config.parent):
        return _report(f"{name}: the harness that started this node has ended", EXIT_REFUSED)
    try:
        asyncio.run(_run(config, parts))
    except NodeHalted as halt:
        return _report(halt.line, halt.exit_code)
    except REFUSALS as error:
        return _report(f"{name}: {type(error).__name__}: {error}", EXIT_REFUSED)
    except Exception:  # noqa: BLE001 - a defect: reported with traceback and its own exit code
        return _report(traceback.format_exc().rstrip(), EXIT_MISTAKE)
    return 0


async def _run(config: ProcessConfig, parts: Components) -> None:
    """Open the node, serve it, close it. On an exception, lock and port are released first."""
    loop = asyncio.get_running_loop()
    server = ReferenceServer(config, lambda text: _write_line(f"{config.node.name}: {text}"))
    loop.add_signal_handler(signal.SIGTERM, server.stop)
    disk = (
        MountedDisk(config.data)
        if config.mounted
        else RealDisk(config.data, undo_log=config.undo_log)
    )
    trace = TraceFile(config.trace, config.run_start_ns, config.slowdown) if config.trace else None
    source = key_source(config.key_file, os.environ)
    kek = None if source is None else cache(source)
    node = ReferenceNode.open(
        config.node,
        disk=disk,
        parts=parts,
        outbox=server,
        crash_action=_CrashAction(disk, server),
        sink=trace,
        orders=config.orders,
        below=secrets.randbelow,
        now_ns=server.now_ns(),
        wall_ns=time.time_ns if config.slowdown == 1 else partial(_slowed_wall_ns, config),
        kek=kek,
    )
    for halt in node.halted:
        _write_line(halt.line)
    gc.freeze()
    rotation = None
    if config.rotate_on_start and kek is not None:
        rotation = loop.create_task(rotate_once(config, kek()))
    try:
        await server.serve(node)
    except BaseException:
        node.abandon()
        raise
    finally:
        if rotation is not None:
            rotation.cancel()
    node.close()


def _slowed_wall_ns(config: ProcessConfig) -> int:
    """Return a wall time that keeps pace with the run. A jump of the clock keeps its size."""
    real_ns = time.monotonic_ns() - config.run_start_ns
    return time.time_ns() - real_ns + real_ns // config.slowdown


class _CrashAction:
    """Carries out an armed crash point in a real process.

    See `cluster.reference.node.crash_points.CrashAction`.
    """

    def __init__(self, disk: RealDisk, server: ReferenceServer) -> None:
        self._disk = disk
        self._server = server

    def __call__(self, order: CrashOrder) -> None:
        self._server.flush()
        if order.action == "stall":
            time.sleep(order.stall_ns / 1e9)
            return
        if order.action == "power":
            self._disk.roll_back(None)
        os.kill(os.getpid(), signal.SIGKILL)
        # Process 1 of a container ignores its own SIGKILL; disk and network see no difference.
        os._exit(_SIGNALLED + signal.SIGKILL)


def _parts(spec: Sequence[str]) -> Components:
    """Call the factory that `spec` (module, callable, arguments) names. Raises ConfigRefused."""
    try:
        module, name, *arguments = spec
        factory: Any = getattr(importlib.import_module(module), name)
        parts = factory(*arguments)
    except (ValueError, TypeError, ImportError, AttributeError) as error:
        raise ConfigRefused(f"parts {spec!r}: {error}") from error
    if not isinstance(parts, Components):
        raise ConfigRefused(f"parts {spec!r} made {type(parts).__name__}")
    return parts


def _tie_to_parent(parent: int) -> bool:
    """Let the kernel kill this process when `parent` ends; return False if it has ended already."""
    if parent == 0:
        return True
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0) != 0:
        raise OSError(ctypes.get_errno(), "prctl(PR_SET_PDEATHSIG)")
    return os.getppid() == parent


def _report(text: str, exit_code: int) -> int:
    _write_line(text)
    return exit_code


def _write_line(text: str) -> None:
    sys.stderr.write(f"{text}\n")
    sys.stderr.flush()


if __name__ == "__main__":
    gc.freeze()  # or a node that halts at its start would look through all modules at its exit
    sys.exit(main())
