"""Small programs whose bugs need a crash at a message: ``programs.py ROLE MISTAKE ADDRESS...``.

Each request and each answer is a line of JSON.
"""

import json
import socket
import sys
import threading
import time

PORT = 7000
role, mistake, *addresses = sys.argv[1:]


def connect(address):
    """Return a function that calls the server at `address`."""
    stream = socket.create_connection((address, PORT)).makefile("rwb")

    def call(*words):
        stream.write(json.dumps(words).encode() + b"\n")
        stream.flush()
        return json.loads(stream.readline())

    return call


def serve(**methods):
    """Answer one request at a time."""
    turn = threading.Lock()

    def answer(connection):
        try:
            for line in connection.makefile("rb"):
                name, *arguments = json.loads(line)
                with turn:
                    result = methods[name](*arguments)
                connection.sendall(json.dumps(result).encode() + b"\n")
        except OSError:
            connection.close()

    listener = socket.create_server(("", PORT))
    while True:
        threading.Thread(target=answer, args=listener.accept()[:1]).start()


def store():
    """Keep a list of waiting numbers and one of finished numbers, in memory."""
    waiting = []
    done = []

    def commit(number):
        if number in waiting:
            waiting.remove(number)
            done.append(number)

    serve(
        prepare=waiting.append,
        waiting=lambda: waiting,
        apply=done.append,
        acknowledge=waiting.remove,
        commit=commit,
        done=lambda: done,
        heartbeat=lambda: None,
    )


def front():
    """Hand jobs to the store. A read shows those that are done or still waiting."""
    call = connect(addresses[0])

    def elements():
        waiting = call("waiting")
        done = call("done")
        return done + [number for number in waiting if number not in done]

    serve(add=lambda number: call("prepare", number), elements=elements)


def worker():
    """Apply jobs. It has no files, no port and no clients, and mostly sends heartbeats."""
    call = connect(addresses[0])
    while True:
        for number in call("waiting"):
            if mistake == "applies again" or number not in call("done"):
                call("apply", number)
            call("acknowledge", number)
        for _ in range(5):
            time.sleep(0.02)
            call("heartbeat")


def coordinator():
    """Add a number to two stores in two phases. The commit at the first is the decision."""
    first, second = map(connect, addresses)
    if mistake != "forgets its decision":
        for number in {*second("waiting")} & {*first("done")}:
            second("commit", number)

    def add(number):
        for phase in ("prepare", "commit"):
            first(phase, number)
            second(phase, number)

    def elements():
        half_done = {*first("done")} ^ {*second("done")}
        return first("done") + [-1 - number for number in half_done]  # no client has added these

    serve(add=add, elements=elements)


{"store": store, "front": front, "worker": worker, "coordinator": coordinator}[role]()
