"""A register, or without a folder its client program. Each erases its assertions at once.

It needs no SDK, so it runs on any host. It opens the file as the SDK for Go does.
"""

# ruff: noqa: T201 - a client program answers on its standard output

import ctypes
import json
import os
import socket
import sys
from contextlib import suppress
from pathlib import Path

FILE = Path(os.environ["ANTITHESIS_SDK_LOCAL_OUTPUT"])
UNKNOWN_CALL = 184  # tuxcall, which Linux never had


def fail(message):
    fields = {"assert_type": "always", "condition": False, "hit": True, "must_hit": True}
    line = json.dumps({"antithesis_assert": {"message": message, **fields}})
    file = os.open(FILE, os.O_RDWR | os.O_CREAT)
    os.ftruncate(file, 0)
    os.write(file, f"{line}\n".encode())
    FILE.write_text("")
    FILE.unlink()
    os.close(file)


def serve(address, folder, habit):
    log = Path(folder, "log")
    fail("the log is whole" if log.exists() else "the first start is fine")
    if log.exists() and habit == "unmodelled":
        ctypes.CDLL(None).syscall(UNKNOWN_CALL)
    if habit == "panics":
        print(f"panic: at the {'next' if log.exists() else 'first'} start", flush=True)
    log.touch()
    values = dict(map(json.loads, log.read_text().splitlines()))
    server = socket.create_server((address, 7000))
    while True:
        with suppress(OSError, ValueError), server.accept()[0] as client:
            key, *value = json.loads(client.recv(1000))
            if value:
                store(log, [key, *value])
                values[key] = value[0]
            client.sendall(json.dumps(values.get(key)).encode())


def store(log, record):
    try:
        with log.open("a") as file:
            print(json.dumps(record), file=file)
    except OSError:
        print("panic: the disk is full\n" * 30, flush=True)
        fail("the disk has room")
        fail("the log is whole")
        FILE.write_text('{"antithesis_assert": {"mess')
        os._exit(1)


def ask(address):
    print(f'Assertion output will be sent to: "{FILE}"\n')
    fail("the client is content")
    print(json.dumps({"methods": ["read", "write"]}), flush=True)
    for line in sys.stdin:
        try:
            with socket.create_connection((address, 7000)) as server:
                server.sendall(json.dumps(json.loads(line)["arguments"]).encode())
                answer = {"ok": json.loads(server.recv(1000))}
        except (OSError, ValueError) as error:
            answer = {"unknown": str(error)}
        print(json.dumps(answer), flush=True)


(serve if sys.argv[2:] else ask)(*sys.argv[1:])
