"""Kinto under Gunicorn on PostgreSQL: records stay, and If-Match prevents lost updates."""

from base64 import b64encode
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path
from typing import ClassVar

from reprise import HttpClient, Node, System, decoding

INI = str(Path(__file__).with_name("kinto.ini"))
LOGIN = {"Authorization": "Basic " + b64encode(b"admin:throwaway").decode()}
BUCKET = "/v1/buckets/app"
KEYS = f"{BUCKET}/collections/keys/records"
ELEMENTS = f"{BUCKET}/collections/elements/records"


class Client(HttpClient):
    """Keeps each key and each element as a record."""

    def record(self, key: str) -> tuple[int | None, dict[str, str]]:
        reply = self.get(f"{KEYS}/{key}", answers={404: None})
        if reply is None:
            return None, {"If-None-Match": "*"}
        with decoding(reply):
            return reply["data"]["value"], {"If-Match": f'"{reply["data"]["last_modified"]}"'}

    def read(self, key: str) -> int | None:
        return self.record(key)[0]

    def write(self, key: str, value: int) -> None:
        self.request("PUT", f"{KEYS}/{key}", {"data": {"value": value}})

    def cas(self, key: str, old: int | None, new: int) -> bool:
        value, unchanged = self.record(key)
        if value != old:
            return False
        self.request("PUT", f"{KEYS}/{key}", {"data": {"value": new}}, headers=unchanged)
        return True

    def delete(self, key: str) -> None:
        self.request("DELETE", f"{KEYS}/{key}", None, answers={404: None})

    def add(self, element: int) -> None:
        self.post(ELEMENTS, {"data": {"element": element}})

    def elements(self) -> list[int]:
        found, params = [], {"_sort": "element", "_limit": 1000}
        while True:
            reply = self.get(ELEMENTS, params=params)
            with decoding(reply):
                page = [record["element"] for record in reply["data"]]
            found += page
            if len(page) < params["_limit"]:
                return found
            params["gt_element"] = page[-1]


class Kinto(System):
    """Three workers, with storage, cache and permissions in one database."""

    port = 8888
    timeout_s = 5  # on a busy machine, some requests take more than 2 s without any fault
    services: ClassVar = {"db": "postgresql"}
    version = ("kinto", "version")

    def environment(self, node: Node) -> dict[str, str]:
        url = f"postgresql://postgres@{node.services['db'][0].address}/template1"
        return {f"KINTO_{backend}_URL": url for backend in ("STORAGE", "CACHE", "PERMISSION")}

    def prepare(self, node: Node) -> None:
        node.run(["kinto", "migrate", "--ini", INI])

    def command(self, node: Node) -> list[str]:
        address = f"{node.address}:{node.port}"
        return ["gunicorn", "--paste", INI, "--bind", address, "--workers=3", "--no-control-socket"]

    def ready(self, node: Node) -> None:
        with closing(HttpClient(node)) as http:
            http.get("/v1/__heartbeat__")

    def setup(self, nodes: Sequence[Node]) -> None:
        with closing(HttpClient(nodes[0])) as http:
            http.request("PUT", "/v1/accounts/admin", {"data": {"password": "throwaway"}})
            for path in (BUCKET, KEYS.removesuffix("/records"), ELEMENTS.removesuffix("/records")):
                http.request("PUT", path, {}, headers=LOGIN)

    def client(self, node: Node) -> Client:
        return Client(node, headers=LOGIN)
