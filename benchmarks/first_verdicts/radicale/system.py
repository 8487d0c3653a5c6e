"""Radicale on its files: contacts stay, and If-Match prevents lost updates."""

import re
from collections.abc import Sequence
from contextlib import closing, suppress
from pathlib import Path

import httpx

from reprise import Fail, Missing, Node, System, decoding

Headers = dict[str, str]
USERS = Path(__file__).with_name("users")
TLS = httpx.create_ssl_context()  # unused, but each client would take 0.1 s to make its own
ADDRESS_BOOK = """<mkcol xmlns="DAV:" xmlns:C="urn:ietf:params:xml:ns:carddav">
<set><prop><resourcetype><collection/><C:addressbook/></resourcetype></prop></set></mkcol>"""
CARD = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:{0}\r\nFN:{0}\r\nN:{0};;;;\r\nNOTE:{1}\r\nEND:VCARD\r\n"


def notes(reply: httpx.Response) -> list[int]:
    """Return the number in the note of each card."""
    return [int(note) for note in re.findall(r"^NOTE:(.*)$", reply.text, re.MULTILINE)]


class Client:
    """Uses httpx itself, because HttpClient sends only JSON and returns no ETag."""

    def __init__(self, node: Node) -> None:
        url = f"http://{node.address}:{node.port}/user/"
        login = ("user", "throwaway")
        self.http = httpx.Client(base_url=url, auth=login, timeout=60, trust_env=False, verify=TLS)

    def send(
        self, method: str, path: str, content: str = "", headers: Headers | None = None
    ) -> httpx.Response:
        try:
            reply = self.http.request(method, path, content=content, headers=headers)
        except (httpx.ConnectError, httpx.ConnectTimeout) as error:
            raise Fail(f"no connection: {error}") from error
        if reply.status_code == 404:
            raise Missing(f"404: {path}")
        if reply.is_client_error and reply.status_code != 408:
            raise Fail(f"{reply.status_code}: {reply.text}")
        return reply.raise_for_status()

    def put(self, book: str, name: str, note: int, headers: Headers | None = None) -> None:
        headers = {"Content-Type": "text/vcard", **(headers or {})}
        self.send("PUT", f"{book}/{name}.vcf", CARD.format(name, note), headers)

    def contact(self, key: str) -> tuple[int | None, Headers]:
        try:
            reply = self.send("GET", f"keys/{key}.vcf")
        except Missing:
            return None, {"If-None-Match": "*"}
        with decoding(reply.text):
            (note,) = notes(reply)
            return note, {"If-Match": reply.headers["ETag"]}

    def read(self, key: str) -> int | None:
        return self.contact(key)[0]

    def write(self, key: str, value: int) -> None:
        self.put("keys", key, value)

    def cas(self, key: str, old: int | None, new: int) -> bool:
        value, unchanged = self.contact(key)
        if value != old:
            return False
        self.put("keys", key, new, unchanged)
        return True

    def delete(self, key: str) -> None:
        with suppress(Missing):
            self.send("DELETE", f"keys/{key}.vcf")

    def add(self, element: int) -> None:
        self.put("elements", str(element), element)

    def elements(self) -> list[int]:
        reply = self.send("GET", "elements/")
        with decoding(reply.text):
            return notes(reply)

    def close(self) -> None:
        self.http.close()


class Radicale(System):
    """The built-in server, with the default storage and one user."""

    port = 5232
    timeout_s = 5  # on a busy machine, some requests take more than 2 s without any fault
    version = ("radicale", "--version")

    def command(self, node: Node) -> list[str]:
        return [
            "radicale",
            "--config=",
            f"--server-hosts={node.address}:{node.port}",
            f"--storage-filesystem-folder={node.data}/collections",
            "--auth-type=htpasswd",
            f"--auth-htpasswd-filename={USERS}",
            "--auth-htpasswd-encryption=autodetect",
        ]

    def setup(self, nodes: Sequence[Node]) -> None:
        with closing(Client(nodes[0])) as client:
            for book in ("keys/", "elements/"):
                client.send("MKCOL", book, ADDRESS_BOOK)

    def client(self, node: Node) -> Client:
        return Client(node)
