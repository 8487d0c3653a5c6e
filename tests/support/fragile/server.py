"""A store with a log and checkpoints. Its argument ``mistake`` plants one bug in it."""

# ruff: noqa: PTH104, PTH110, PTH123 - pathlib takes long to import, and it starts often
import os
import select
import signal
import socket
import sys
import time

address, mistake = sys.argv[1:]
values = {}
"""Key -> the time of its newest write, and its value."""


def lines_of(path):
    if not os.path.exists(path):
        return []
    with open(path) as file:
        *lines, torn = file.read().split("\n")
    if torn.strip("\0") and mistake == "drops a torn log whole":
        return []
    return lines


def apply(line):
    key, stamp, value = line.split()
    if mistake != "newest timestamp wins" or int(stamp) >= values.get(key, (0,))[0]:
        values[key] = (int(stamp), value)


def sync_folder():
    folder = os.open(".", os.O_RDONLY)
    os.fsync(folder)
    os.close(folder)


def empty_log():
    os.ftruncate(log, 0)
    os.fsync(log)


def checkpoint():
    text = "".join(f"{key} {stamp} {value}\n" for key, (stamp, value) in values.items())
    name = "checkpoint" if mistake == "overwrites its checkpoint" else "checkpoint.new"
    file = os.open(name, os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
    try:
        os.write(file, text.encode())
        os.fsync(file)
    except OSError:
        if mistake != "checkpoint ignores errors":
            raise
    os.close(file)
    os.rename(name, "checkpoint")
    sync_folder()
    empty_log()


def append(line):
    try:
        os.write(log, f"{line}\n".encode())
    except OSError:
        if mistake != "ignores a full disk":
            raise
    try:
        os.fsync(log)
    except OSError:
        if mistake == "syncs again":
            os.fsync(log)
        elif mistake != "ignores a failed sync":
            raise


def recover():
    """A log is folded into the checkpoint. After a clean stop it is empty."""
    skips_log = mistake == "trusts an old clean stop" and os.path.exists("clean")
    logged = [] if skips_log else lines_of("log")
    for line in [*lines_of("checkpoint"), *(line for line in logged if "\0" not in line)]:
        apply(line)
    if mistake == "recovery empties the log first":
        empty_log()
    checkpoint()


def answer(word, *words):
    if word == "write":
        line = f"{words[0]} {time.time_ns()} {words[1]}"
        append(line)
        apply(line)
    elif word == "checkpoint":
        checkpoint()
    return values.get(words[0], (0, ""))[1] if word == "read" else ""


def serve():
    listener, (stop, wake) = (
        socket.create_server((address, 7000), backlog=100),
        os.pipe2(os.O_NONBLOCK),
    )
    signal.set_wakeup_fd(wake)
    signal.signal(signal.SIGTERM, lambda *_: None)
    clients = []
    while stop not in (ready := select.select([stop, listener, *clients], [], [])[0]):
        for connection in ready:
            try:
                if connection is listener:
                    clients.append(listener.accept()[0])
                elif request := connection.recv(1000).decode():
                    connection.sendall(f"{answer(*request.split())}\n".encode())
                else:
                    clients.remove(connection)
            except ConnectionError:
                clients.remove(connection)
    checkpoint()
    os.close(os.open("clean", os.O_CREAT))
    sync_folder()


log = os.open("log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
recover()
serve()  # any other error of the disk ends the process
