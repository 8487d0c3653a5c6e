"""Gitea on SQLite, with the issues of one repository."""

from base64 import b64encode
from collections.abc import Sequence
from contextlib import closing
from itertools import count

from reprise import HttpClient, Node, System, decoding

LOGIN = {"Authorization": "Basic " + b64encode(b"owner:throwaway").decode()}
ISSUES = "/api/v1/repos/owner/project/issues"
CONFIG = """RUN_USER = nobody
RUN_MODE = prod
WORK_PATH = {node.data}
[server]
HTTP_ADDR = {node.address}
HTTP_PORT = {node.port}
ROOT_URL = http://{node.address}:{node.port}/
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
SECRET_KEY = throwaway
INTERNAL_TOKEN = throwaway
[oauth2]
JWT_SECRET = throwawaythrowawaythrowawaythrowawaythrowaw
[cron.update_checker]
ENABLED = false
"""


class Client(HttpClient):
    """Creates and reads issues whose titles are numbers."""

    def create(self, title: int) -> int:
        issue = self.post(ISSUES, {"title": str(title)})
        with decoding(issue):
            return issue["number"]

    def title(self, number: int) -> int | None:
        issue = self.get(f"{ISSUES}/{number}", answers={404: None})
        with decoding(issue):
            return None if issue is None else int(issue["title"])

    def titles(self) -> list[int]:
        found = {}  # by id: a new issue shifts the pages
        for page in count(1):
            issues = self.get(ISSUES, params={"page": page, "limit": 50})
            if issues == []:
                break
            with decoding(issues):
                found |= {issue["id"]: int(issue["title"]) for issue in issues}
        return list(found.values())


def gitea(node: Node, *words: str) -> list[str]:
    """Return a command of Gitea with the node's configuration."""
    return ["gitea", "--config", str(node.folder / "app.ini"), *words]


class Gitea(System):
    """One server with the default settings of SQLite, and no traffic to the outside."""

    port = 3000
    timeout_s = 5  # on a busy machine, some requests take more than 2 s without any fault
    user = "nobody"  # Gitea refuses to run as root
    version = ("gitea", "--version")
    workloads = ("./issues.py",)

    def environment(self, node: Node) -> dict[str, str]:
        return {"USER": self.user, "HOME": str(node.data), "GITEA_WORK_DIR": str(node.data)}

    def prepare(self, node: Node) -> None:
        node.write("app.ini", CONFIG.format(node=node))
        node.run(gitea(node, "migrate"))
        owner = ["--username=owner", "--password=throwaway", "--email=owner@example.com"]
        node.run(gitea(node, "admin", "user", "create", "--admin", *owner))

    def command(self, node: Node) -> list[str]:
        return gitea(node, "web")

    def setup(self, nodes: Sequence[Node]) -> None:
        with closing(HttpClient(nodes[0], headers=LOGIN)) as http:
            http.post("/api/v1/user/repos", {"name": "project"})
            token = {"name": "issues", "scopes": ["write:issue"]}
            self.token = http.post("/api/v1/users/owner/tokens", token)["sha1"]

    def client(self, node: Node) -> Client:
        return Client(node, headers={"Authorization": f"token {self.token}"})
