"""Injects a wrong wall clock into any running process on x86-64, also a static one or one written
in Go.

Programs read the time with functions of the vDSO, which the kernel maps into each process. Here the
process's own copy is changed: code from ``wall_clock.s`` is written behind the functions, and each
function begins with a jump to it. Forked processes inherit that; programs that are executed later
must be changed too. The machine's clock is never set, and monotonic clocks stay right.
"""

from __future__ import annotations

import platform
import struct
import time
from collections.abc import Sequence
from functools import cache
from pathlib import Path

import msgspec

from reprise.cluster.worlds.errors import WorldFailed, WorldMissing

CODE = bytes.fromhex(
    "000000000000000000000000000000000000000000000000b8e40000000f0585c0754c85ff740583ff057543"
    "48690e00ca9a3b48034e084889c8482b05c7ffffff48f72dc8ffffff41b840420f0049f7f84801c8480305a5"
    "ffffff489941b800ca9a3b49f7f84889064889560831c0c3534889fbb8600000000f054885db741e31ff4889"
    "dee88effffff488b430831d2b9e803000048f7f14889430831c05bc3534889fb4883ec1031ff4889e6e866ff"
    "ffff488b04244883c4104885db74034889035bc3"
)
"""What `as` makes of ``wall_clock.s``."""
_FUNCTIONS = {"__vdso_clock_gettime": 0x18, "__vdso_gettimeofday": 0x70, "__vdso_time": 0xA0}
"""Function of the vDSO -> where its replacement begins in `CODE`."""
_DATA = struct.Struct("<3q")
_JUMP = struct.Struct("<Bi")
_AT_SYSINFO_EHDR = 33
_PT_LOAD, _PT_DYNAMIC = 1, 2
_DT_STRTAB, _DT_SYMTAB = 5, 6
_STOP_TIMEOUT_S = 2.0


class ClockError(msgspec.Struct, frozen=True):
    """A clock is off by `offset_ns`, and drifts by `drift_ppm` from `since_ns` (true time) on."""

    offset_ns: int
    drift_ppm: int
    since_ns: int


class _Layout(msgspec.Struct, frozen=True):
    """The vDSO of this kernel: its content, where `CODE` fits, and where each function begins."""

    image: bytes
    code_offset: int
    functions: dict[str, int]


def require_patchable() -> None:
    """Raise WorldMissing where the clocks of programs cannot be changed."""
    if platform.machine() not in ("x86_64", "AMD64"):
        raise WorldMissing(
            f"wrong wall clocks need an x86-64 processor, and this is {platform.machine()}; "
            "run without clock faults"
        )
    _layout()


def set_clock(pid: int, error: ClockError | None) -> None:
    """Set the wall clock of a stopped process wrong, or right (None). Raises WorldFailed.

    A process that has ended is left alone.
    """
    layout = _layout()
    try:
        address = _vdso_address(Path(f"/proc/{pid}/auxv").read_bytes())
        with Path(f"/proc/{pid}/mem").open("r+b", buffering=0) as memory:

            def write(at: int, data: bytes) -> None:
                memory.seek(address + at)
                memory.write(data)

            memory.seek(address)
            if memory.read(64) != layout.image[:64]:
                raise WorldFailed(
                    f"process {pid} is no 64-bit program: its clock cannot be changed"
                )
            if error is not None:
                data = _DATA.pack(error.offset_ns, error.since_ns, error.drift_ppm)
                write(layout.code_offset, data + CODE[_DATA.size :])
            for name, at in layout.functions.items():
                write(at, layout.image[at : at + _JUMP.size] if error is None else _jump(name))
    except (FileNotFoundError, ProcessLookupError):
        return
    except OSError as problem:
        if Path(f"/proc/{pid}").exists():
            raise WorldFailed(f"cannot change the clock of process {pid}: {problem}") from problem


def is_set(pid: int) -> bool:
    """Return whether the clock of a process is wrong already; also for one that has ended."""
    name, at = next(iter(_layout().functions.items()))
    try:
        address = _vdso_address(Path(f"/proc/{pid}/auxv").read_bytes())
        with Path(f"/proc/{pid}/mem").open("rb", buffering=0) as memory:
            memory.seek(address + at)
            return memory.read(_JUMP.size) in (_jump(name), b"")
    except (OSError, WorldFailed):
        return True


def wait_stopped(pids: Sequence[int]) -> bool:
    """Wait until no thread of `pids` runs, after SIGSTOP.

    Return False if one stands where `set_clock` writes a jump: let it go on, and try again.
    """
    deadline = time.monotonic() + _STOP_TIMEOUT_S
    for pid in pids:
        for thread in Path(f"/proc/{pid}/task").glob("*/syscall"):
            while (fields := _read_fields(thread)) == ["running"]:
                if time.monotonic() > deadline:
                    raise WorldFailed(f"process {pid} does not stop: its clock cannot be changed")
                time.sleep(0.0005)
            if fields and _is_in_jump(pid, int(fields[-1], 16)):
                return False
    return True


def _read_fields(file: Path) -> list[str]:
    try:
        return file.read_text().split()
    except OSError:
        return []


def _is_in_jump(pid: int, instruction: int) -> bool:
    """Return whether an instruction's address is within the bytes that a jump takes."""
    try:
        at = instruction - _vdso_address(Path(f"/proc/{pid}/auxv").read_bytes())
    except OSError:
        return False
    return any(begin < at < begin + _JUMP.size for begin in _layout().functions.values())


def _jump(function: str) -> bytes:
    """Return the instruction that jumps from the begin of `function` to its replacement."""
    layout = _layout()
    target = layout.code_offset + _FUNCTIONS[function]
    return _JUMP.pack(0xE9, target - layout.functions[function] - _JUMP.size)


def _vdso_address(auxiliary: bytes) -> int:
    """Return where the vDSO is, from the content of ``/proc/PID/auxv``. Raises WorldFailed."""
    for key, value in struct.iter_unpack("<2Q", auxiliary):
        if key == _AT_SYSINFO_EHDR:
            return int(value)
    raise WorldFailed("this kernel runs without vDSO: the clocks of programs cannot be changed")


@cache
def _layout() -> _Layout:
    """Read the vDSO of this process, which all 64-bit programs share. Raises WorldFailed."""
    address = _vdso_address(Path("/proc/self/auxv").read_bytes())
    maps = Path("/proc/self/maps").read_text().splitlines()
    span = next(line.split()[0] for line in maps if line.endswith("[vdso]"))
    begin, end = (int(part, 16) for part in span.split("-"))
    with Path("/proc/self/mem").open("rb", buffering=0) as memory:
        memory.seek(address)
        return find_functions(memory.read(end - begin))


def find_functions(image: bytes) -> _Layout:
    """Find the functions to replace in the ELF file `image`, and room for `CODE` behind its
    content.

    Raises WorldFailed.
    """
    (headers,) = struct.unpack_from("<Q", image, 32)
    (count,) = struct.unpack_from("<H", image, 56)
    dynamic = base = code_offset = 0
    for number in range(count):
        kind, _, offset, address, _, size = struct.unpack_from(
            "<IIQQQQ", image, headers + 56 * number
        )
        if kind == _PT_LOAD:
            base, code_offset = address - offset, (offset + size + 15) // 16 * 16
        elif kind == _PT_DYNAMIC:
            dynamic = offset
    tables = {}
    for key, value in struct.iter_unpack("<2Q", image[dynamic : dynamic + 16 * 32]):
        if key == 0:
            break
        tables[key] = value - base
    functions = {}
    for at in range(tables[_DT_SYMTAB], tables[_DT_STRTAB], 24):
        name_at, _, _, _, value = struct.unpack_from("<IBBHQ", image, at)
        begin = tables[_DT_STRTAB] + name_at
        name = image[begin : image.index(b"\0", begin)].decode()
        if name in _FUNCTIONS:
            functions[name] = value - base
    if len(functions) < len(_FUNCTIONS) or code_offset + len(CODE) > len(image):
        raise WorldFailed("this kernel's vDSO has another form: the clocks of programs stay right")
    return _Layout(image, code_offset, functions)
