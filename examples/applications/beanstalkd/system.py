"""beanstalkd with its binlog, and an fsync after every write. See ../README.md."""

import socket

from reprise import Node, System

DAY_S = 86_400


class Client:
    """The operations of delayed.py."""

    def __init__(self, node: Node) -> None:
        self._socket = socket.create_connection((node.address, node.port))
        self._replies = self._socket.makefile("rb")

    def schedule(self) -> None:
        self._put("x", DAY_S)

    def churn(self) -> None:
        job = self._put("x" * 900, 0)
        self._ask(f"delete {job}", "DELETED")

    def scheduled(self) -> int:
        size = int(self._ask("stats-tube default", "OK")) + len("\r\n")
        table = self._replies.read(size)
        if len(table) < size:
            raise ConnectionError("the reply was cut short")
        words = table.split()
        return int(words[words.index(b"current-jobs-delayed:") + 1])

    def close(self) -> None:
        self._replies.close()
        self._socket.close()

    def _put(self, body: str, delay_s: int) -> str:
        return self._ask(f"put 0 {delay_s} 60 {len(body)}\r\n{body}", "INSERTED")

    def _ask(self, request: str, success: str) -> str:
        """Return the last word of the reply."""
        self._socket.sendall(f"{request}\r\n".encode())
        reply = self._replies.readline().decode()
        if not (reply.startswith(success) and reply.endswith("\r\n")):
            raise ConnectionError(f"the reply was {reply!r}")
        return reply.split()[-1]


class Beanstalkd(System):
    """Small binlog files make it compact often. The bug needs no power loss."""

    port = 11300
    install = "apt-get install beanstalkd"
    version = ("beanstalkd", "-v")
    options = {"binlog_bytes": 4096}
    faults = ("kill",)
    workloads = ["./delayed.py"]

    def command(self, node: Node) -> list[str]:
        size = str(self.options["binlog_bytes"])
        return ["beanstalkd", "-l", node.address, "-b", str(node.data), "-f0", "-s", size]

    def client(self, node: Node) -> Client:
        return Client(node)
