"""One node of `mirrors`: a set in a log, sealed after each start."""

# ruff: noqa: PTH123, SIM115 - it starts often, and the log stays open
import os
import socket
import sys

log = open("log", "a+")
log.seek(0)
elements, sealed = set(log.read().replace("\0", " ").split()), True
listener = socket.create_server((sys.argv[1], 7000), backlog=100)
while True:
    with listener.accept()[0] as connection:
        try:
            word, *new = connection.makefile().readline().split() or [""]
            sealed = sealed and word != "unseal"
            print(*new, file=log, flush=True)
            os.fsync(log.fileno())
            elements.update(new)
            answer = ["ok", *(elements if word in ("all", "copy") else ())]
            connection.sendall(b"sealed" if sealed and word == "all" else " ".join(answer).encode())
        except OSError:
            pass
