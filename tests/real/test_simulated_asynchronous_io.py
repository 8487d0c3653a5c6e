"""Linux's asynchronous I/O in the simulator: beside Linux, and across a power loss."""

from __future__ import annotations

import pytest
from beside_linux import TOOLS, on_both
from simulator_lab import output, python, simulated, start

pytestmark = [pytest.mark.slow, pytest.mark.real]

CALLS = """
import struct
READ, WRITE, FSYNC, FDATASYNC, READ_VECTOR, WRITE_VECTOR = 0, 1, 2, 3, 7, 8
kept = []
def call(number, *arguments):
    wide = [ctypes.c_long(one) if isinstance(one, int) else one for one in arguments]
    return checked(libc.syscall(number, *wide))
def address(data):
    kept.append(ctypes.create_string_buffer(data, len(data)))
    return ctypes.addressof(kept[-1])
def setup(events=8, initial=0):
    call(206, events, ctypes.byref(made_context := ctypes.c_long(initial)))
    return made_context.value
def block(operation, file, buffer=0, size=0, offset=0, *, data=0, flags=0, eventfd=None):
    fields = (data, 0, flags, operation, 0, file, buffer, size, offset, 0, eventfd is not None)
    return address(struct.pack("QIiHhIqqqQII", *fields, eventfd or 0))
def submit(context, *blocks):
    return call(209, context, len(blocks), (ctypes.c_long * len(blocks))(*blocks))
def fetch(context, least=1, wait_ns=None):
    events, timeout = (ctypes.c_long * 32)(), wait_ns is not None and struct.pack("qq", 0, wait_ns)
    count = call(208, context, least, 8, events, timeout or None)
    return sorted((events[4 * at], events[4 * at + 2]) for at in range(count))
context, file = setup(), made("file")
"""
CASES = {
    "reads, writes and syncs": """
told = os.eventfd(0)
vector = address(struct.pack("4q", address(b"ab"), 2, address(b"cde"), 3))
print(submit(context, block(WRITE, file, address(b"XY"), 2, 1, data=1, flags=os.RWF_DSYNC),
    block(WRITE_VECTOR, file, vector, 2, 7, data=2), block(WRITE, file, vector, 0, data=3),
    block(FDATASYNC, file, data=4), block(FSYNC, file, data=5, eventfd=told)))
print(os.eventfd_read(told), fetch(context, 5), os.lseek(file, 0, 1))
into = address(b"." * 16)
submit(context, block(READ, file, into, 16), block(READ, file, into, 4, 99, data=1))
print(fetch(context, 2), ctypes.string_at(into, 16))
submit(context, block(READ_VECTOR, file, address(struct.pack("4q", into, 1, into + 3, 9)), 2, 8))
print(fetch(context), ctypes.string_at(into, 16), fetch(context, 0), fetch(context, 1, 10**6))
memory = os.memfd_create("elsewhere")
submit(context, block(WRITE, memory, into, 3))
print(fetch(context), os.pread(memory, 9, 0))
""",
    "errors": """
attempt(setup, 0), attempt(setup, 8, 1), attempt(call, 206, 8, 0)
reading, text = os.open("file", os.O_RDONLY), address(b"text")
for wrong in (block(WRITE, 99, text, 4), block(WRITE, reading, text, 4), block(44, file), 0,
        block(WRITE, file, text, 4, -5), block(FSYNC, file, text), block(FSYNC, os.pipe()[0]),
        block(FSYNC, file, eventfd=99), block(FSYNC, file, eventfd=file)):
    attempt(submit, context, wrong)
print(submit(context, block(FSYNC, file), block(44, file)), submit(context))
attempt(fetch, context, 9), attempt(call, 210, context, block(FSYNC, file), text)
attempt(call, 207, context), attempt(call, 207, context), attempt(fetch, context)
attempt(submit, context, block(FSYNC, file))
""",
    "a signal": """
import signal
signal.signal(signal.SIGALRM, lambda *_: None)
signal.setitimer(signal.ITIMER_REAL, 0.01, 0.01)
attempt(fetch, context)
signal.setitimer(signal.ITIMER_REAL, 0)
""",
}


@pytest.mark.parametrize("case", CASES)
def test_asynchronous_io_gives_what_linux_gives(case: str, tmp_path) -> None:
    """The cases are from io_setup(2), io_submit(2), io_getevents(2) and io_destroy(2)."""
    linux, simulation = on_both(CALLS + CASES[case], tmp_path)

    assert simulation == linux


async def left_by_a_power_loss(hosts, requests: str, waits: bool) -> str:
    host = hosts.hosts["n1"]
    code = f"os.fsync(file); new = address(b'CON'); count = submit(context, {requests})\n"
    code += "fetch(context, count)\n" * waits + "os._exit(0)"
    await output(host, python(TOOLS + CALLS + code))
    await start(host, ["sleep", "60"])
    await host.lose_power()
    return await output(host, ["cat", "file"])


@pytest.mark.parametrize(
    ("requests", "waits", "content"),
    [
        ("block(WRITE, file, new, 3)", True, "content"),
        ("block(WRITE, file, new, 3, flags=os.RWF_DSYNC)", True, "CONtent"),
        ("block(WRITE, file, new, 3), block(FDATASYNC, file)", True, "CONtent"),
        ("block(WRITE, file, new, 3), block(FDATASYNC, file)", False, "content"),
        ("block(FDATASYNC, file), block(WRITE, file, new, 3)", True, "content"),
    ],
    ids=["no sync", "a write that syncs", "a sync", "a sync that is not awaited", "an early sync"],
)
def test_only_what_a_finished_request_has_synced_is_durable(requests, waits, content) -> None:
    """To submit a sync is not enough, and it does not cover a later write."""
    assert simulated(left_by_a_power_loss, requests, waits) == content
