"""A job queue on Redis: shop.py web|worker ADDRESS REDIS_ADDRESS DESIGN yes|no

With "yes" the design has its defect, with "no" it is the correct twin.
"""

import os
import signal
import socket
import sys
import time
from _thread import start_new_thread

role, address, redis_address, design, bug = sys.argv[1:]
bug = bug == "yes"
WORK_S = 0.03


class Redis:
    def __init__(self, timeout=3):
        self.socket = socket.socket()
        self.socket.settimeout(3)
        self.socket.connect((redis_address, 6379))
        self.socket.settimeout(timeout)
        self.lines = self.socket.makefile("rb")

    def __call__(self, *words):
        parts = "".join(f"${len(str(word))}\r\n{word}\r\n" for word in words)
        self.socket.sendall(f"*{len(words)}\r\n{parts}".encode())
        return self.reply()

    def reply(self):
        line = self.lines.readline().decode()
        if not line.endswith("\n") or line[0] == "-":
            raise OSError(line or "connection closed")
        kind, rest = line[0], line[1:-2]
        if kind in "$*" and rest == "-1":
            return None
        if kind == "*":
            return [self.reply() for _ in range(int(rest))]
        if kind == "$":
            text = self.lines.read(int(rest) + 2)
            if len(text) < int(rest) + 2:
                raise OSError("connection closed")
            return text[:-2].decode()
        return int(rest) if kind == ":" else rest


def submit(job):
    if design == "commit-retry":  # the effect is the request's own transaction
        for _ in range(50):
            try:
                return Redis()("HINCRBY" if bug else "HSET", "done", job, 1)
            except OSError:
                time.sleep(0.2)
        raise OSError("no database")
    redis = Redis()
    redis("RPUSH", "waiting", job)
    if design == "no-relisten":
        redis("PUBLISH", "wake", "up")
    return None


def effects():
    pairs = Redis()("HGETALL", "done")
    return [
        int(job)
        for job, times in zip(pairs[::2], pairs[1::2], strict=False)
        for _ in range(int(times))
    ]


def answer(connection):
    try:
        for line in connection.makefile():
            result = submit(int(line)) if line.strip() else effects()
            connection.sendall(f"{result if isinstance(result, list) else []}\n".encode())
    except OSError:
        pass
    connection.close()


def web():
    server = socket.create_server((address, 8000), backlog=100)
    while True:
        start_new_thread(answer, (server.accept()[0],))


def do(redis, job):
    time.sleep(WORK_S)
    redis("HSET", "done", job, 1)


stopping = []


def close_commits():
    """The defect: at SIGTERM it stores the offset of all that it has fetched."""
    signal.signal(signal.SIGTERM, lambda *_: stopping.append(1))
    redis = Redis()
    offset = int(redis("GET", "offset") or 0)
    while not stopping:
        time.sleep(0.2)
        batch = redis("LRANGE", "waiting", offset, offset + 49)
        fetched = offset + len(batch)
        for job in batch:
            if stopping:
                break
            do(redis, job)
            offset += 1
        if batch:
            redis("SET", "offset", fetched if bug else offset)


def half_open():
    """The defect: it waits for a job without any timeout."""
    redis = Redis(timeout=None if bug else 3)
    while True:
        for job in redis("LRANGE", "taken", 0, -1):
            do(redis, job)
            redis("LREM", "taken", 1, job)
        redis("BLMOVE", "waiting", "taken", "LEFT", "RIGHT", 0 if bug else 1)


listener = []


def no_relisten():
    """The defect: after a lost connection it never subscribes again, and only polls every 20 s."""
    redis = Redis()
    if not listener or not bug:
        fresh = Redis(timeout=None)
        fresh("SUBSCRIBE", "wake")
        listener[:] = [fresh.socket]
    while True:
        while jobs := redis("LRANGE", "waiting", 0, 99):
            for job in jobs:
                redis("HSET", "done", job, 1)
                redis("LREM", "waiting", 1, job)
        try:
            listener[0].settimeout(1)
            if not listener[0].recv(65536):
                raise ConnectionError
        except TimeoutError:
            pass
        except OSError:
            if not bug:
                raise
            time.sleep(20)


FINISH = """
if redis.call('LREM', 'waiting', 1, ARGV[1]) == 1 or ARGV[2] == 'True' then
    redis.call('HINCRBY', 'done', ARGV[1], 1)
end"""


def stale_lease():
    """The defect: it completes a job that another worker has completed after its lease ran out."""
    redis = Redis(timeout=30)
    while True:
        time.sleep(0.1)
        for job in redis("LRANGE", "waiting", 0, 19):
            is_leased = redis("SET", f"lease:{job}", 1, "NX", "PX", 2000)
            if is_leased and redis("LPOS", "waiting", job) is not None:
                time.sleep(WORK_S)
                redis("EVAL", FINISH, 0, job, bug)


def child_killed():
    """The defect: it acknowledges a job whose process was killed, as by a lack of memory."""
    signal.signal(signal.SIGTERM, lambda *_: stopping.append(1))
    redis = Redis()
    while not stopping:
        time.sleep(0.1)
        for job in redis("LRANGE", "waiting", 0, 4):
            if not (child := os.fork()):
                try:
                    do(Redis(), job)
                except OSError:
                    os._exit(1)
                os._exit(0)
            status = os.waitpid(child, 0)[1]
            if status == 0 or (bug and os.WIFSIGNALED(status)):
                redis("LREM", "waiting", 1, job)


if role == "web":
    web()
while not stopping:
    try:
        globals()[design.replace("-", "_")]()
    except OSError as error:
        print("no database:", error)
        time.sleep(0.3)
