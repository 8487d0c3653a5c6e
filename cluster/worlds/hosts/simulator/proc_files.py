"""The content of /proc for programs in the deterministic simulator (its *guests*).

The kernel's own files describe the real machine, and would not repeat. So a file is either the real
one, or made here, or empty. A setting in /proc/sys is made here, or missing.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path
from random import Random
from uuid import UUID

from reprise.cluster.worlds.hosts.simulator.clocks import EPOCH_NS, SECOND_NS
from reprise.cluster.worlds.hosts.simulator.guests import GuestNode, Thread

RELEASE, VERSION = "5.12.0", "#1 SMP"
"""Of the kernel: the oldest on which the simulator runs, so a program expects nothing newer."""
MEMORY_BYTES = 8 << 30

_REAL = re.compile(
    r"[^/]+/(task/\d+/)?((maps|exe|cmdline|environ|auxv|comm|limits|mem|children|[ug]id_map)$"
    r"|(fd|cwd|root|ns)\b)|(\d+/)?net/route$"
)
_MEMORY_KB = {
    "MemTotal": MEMORY_BYTES >> 10,
    **dict.fromkeys(("MemFree", "MemAvailable"), MEMORY_BYTES >> 11),
    **dict.fromkeys(("Buffers", "Cached", "Active", "Inactive", "SwapTotal", "SwapFree"), 0),
    "Hugepagesize": 2048,
}
_OF_MACHINE = {
    "stat": (
        f"cpu  1 0 1 1 0 0 0 0 0 0\ncpu0 1 0 1 1 0 0 0 0 0 0\nbtime {EPOCH_NS // SECOND_NS}\n"
    ),
    "meminfo": "".join(f"{name}: {size} kB\n" for name, size in _MEMORY_KB.items()),
    "cpuinfo": "processor\t: 0\nmodel name\t: simulated\ncpu MHz\t\t: 1000.000\ncpu cores\t: 1\n\n",
    "loadavg": "0.00 0.00 0.00 1/1 1\n",
    "version": f"Linux version {RELEASE} (simulated) {VERSION}\n",
    "filesystems": "nodev\ttmpfs\nnodev\tproc\n\text4\n",
}
_SETTINGS: dict[str, object] = {
    "fs/aio-max-nr": 65536,
    "fs/aio-nr": 0,
    "fs/file-max": 1048576,
    "fs/file-nr": "1024\t0\t1048576",
    "fs/inotify/max_user_instances": 128,
    "fs/inotify/max_user_watches": 65536,
    "fs/nr_open": 1048576,
    "fs/pipe-max-size": 1048576,
    "kernel/cap_last_cap": 40,
    "kernel/core_pattern": "core",
    "kernel/core_uses_pid": 0,
    "kernel/ngroups_max": 65536,
    "kernel/osrelease": RELEASE,
    "kernel/ostype": "Linux",
    "kernel/overflowgid": 65534,
    "kernel/overflowuid": 65534,
    "kernel/pid_max": 4194304,
    "kernel/random/entropy_avail": 256,
    "kernel/random/poolsize": 256,
    "kernel/sem": "32000\t1024000000\t500\t32000",
    "kernel/shmall": (1 << 64) - (1 << 24) - 1,
    "kernel/shmmax": (1 << 64) - (1 << 24) - 1,
    "kernel/threads-max": 65536,
    "kernel/version": VERSION,
    "net/core/rmem_default": 212992,
    "net/core/rmem_max": 4194304,
    "net/core/somaxconn": 4096,
    "net/core/wmem_default": 212992,
    "net/core/wmem_max": 4194304,
    "net/ipv4/ip_local_port_range": "32768\t60767",
    "net/ipv4/tcp_fin_timeout": 60,
    "net/ipv4/tcp_keepalive_intvl": 75,
    "net/ipv4/tcp_keepalive_probes": 9,
    "net/ipv4/tcp_keepalive_time": 7200,
    "net/ipv4/tcp_max_syn_backlog": 4096,
    "net/ipv4/tcp_rmem": "4096\t131072\t6291456",
    "net/ipv4/tcp_wmem": "4096\t16384\t4194304",
    "net/ipv6/bindv6only": 0,
    "net/ipv6/conf/all/disable_ipv6": 0,
    "vm/max_map_count": 262144,
    "vm/mmap_min_addr": 65536,
    "vm/nr_hugepages": 0,
    "vm/overcommit_memory": 0,
    "vm/overcommit_ratio": 50,
    "vm/swappiness": 60,
}
_REAL_IN_STATUS = re.compile(
    r"^(?:Name|Umask|Tgid|Pid|PPid|Threads|Sig[PBIC]..|ShdPnd|Cap...):.*\n", re.MULTILINE
)
_SIZES = {"VmPeak": 100000, "VmSize": 100000, "VmHWM": 4000, "VmRSS": 4000}

Mounts = Mapping[str, tuple[int, str]]
"""Folder -> the number of its device as guests see it, and the kind of its file system."""


def is_real(name: str) -> bool:
    """Return whether guests get the kernel's file; `name` is its path in /proc."""
    return bool(_REAL.match(name))


def content(name: str, thread: Thread, uptime_ns: int, mounts: Mounts) -> str | None:
    """Return the text of a file that the kernel has and that is not real; None: there is none."""
    folder, _, last = name.rpartition("/")
    if name.startswith("sys/"):
        return _setting(name.removeprefix("sys/"), thread.node)
    if last in ("mounts", "mountinfo"):
        return _mounts(mounts, long=last == "mountinfo")
    if name == "uptime":
        return "{0:.2f} {0:.2f}\n".format(uptime_ns / SECOND_NS)
    if re.fullmatch(r"\d+(/task/\d+)?", folder):
        return _of_process(Path("/proc", folder), last, thread)
    if re.fullmatch(r"\d+/fdinfo", folder):
        return "".join(Path("/proc", name).read_text().splitlines(keepends=True)[:2])
    if name.endswith("/attr/current"):  # `ss -p` crashes if it is empty
        return "unconfined\n"
    return _OF_MACHINE.get(name)


def new_uuid(draws: Random) -> str:
    """Return a UUID as the kernel prints it."""
    return f"{UUID(bytes=draws.randbytes(16), version=4)}\n"


def _setting(name: str, node: GuestNode) -> str | None:
    if name == "kernel/random/uuid":
        return new_uuid(node.entropy)
    if name == "kernel/random/boot_id":
        return new_uuid(Random(f"{node.seed}/boot/{node.name}/{node.boots}"))  # noqa: S311 - repeats
    value = node.host_name if name == "kernel/hostname" else _SETTINGS.get(name)
    return None if value is None else f"{value}\n"


def _mounts(mounts: Mounts, *, long: bool) -> str:
    lines = []
    for folder, (device, kind) in mounts.items():
        source = f"/dev/disk{device}" if kind == "ext4" else kind
        options = f"{'ro' if folder == '/' else 'rw'},noatime"
        lines.append(
            f"{device} 1 0:{device} / {folder} {options} - {kind} {source} {options[:2]}\n"
            if long
            else f"{source} {folder} {kind} {options} 0 0\n"
        )
    return "".join(lines)


def _of_process(folder: Path, name: str, reader: Thread) -> str | None:
    if name not in ("stat", "status"):
        return {"statm": "25000 1000 0 0 0 0 0\n", "oom_score_adj": "0\n"}.get(name)
    head, _, tail = (folder / "stat").read_text(errors="replace").rpartition(")")
    state, *fields = tail.split()
    if state != "Z":  # to the kernel it is stopped by a tracer
        state = "R" if folder.name == str(reader.tid) else "S"
        process = reader.node.processes.get(int(folder.parts[2]))
        state = "T" if process and process.stopped else state
    if name == "stat":
        ids, threads = " ".join(fields[:3]), fields[16]
        return (
            f"{head}) {state} {ids} 0 -1 0 0 0 0 0 0 0 0 0 20 0 {threads} 0 0 100000000 1000 0 0 0 "
            "140737488347136 0 0 0 0 0 0 0 0 0 17 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n"
        )
    status = (folder / "status").read_text(errors="replace")
    lines = _REAL_IN_STATUS.findall(status)
    word = {"Z": "zombie", "R": "running", "S": "sleeping", "T": "stopped"}[state]
    lines.insert(1, f"State:\t{state} ({word})\n")
    for kind in ("Uid", "Gid"):  # a user of a node stands for ours, see `linux.stand_for`
        ours = (folder / f"{kind.lower()}_map").read_text().split()[0]
        numbers = status.partition(f"\n{kind}:")[2].split()[:4]
        lines.append("\t".join([f"{kind}:", *(ours if it == "0" else it for it in numbers)]) + "\n")
    lines += [f"{size}:\t{kilobytes} kB\n" for size, kilobytes in _SIZES.items()]
    return "".join([*lines, "TracerPid:\t0\nCpus_allowed_list:\t0\n"])
