"""A worker of Minion on PostgreSQL, which retries the jobs of a missing worker."""

from pathlib import Path

import reprise

HERE = Path(__file__).parent
APPLICATION = ["perl", HERE / "billing.pl"]
MIGRATE = "app->minion->backend->pg->db->query('CREATE TABLE invoices (id bigint PRIMARY KEY)')"


def database_url(node: reprise.Node) -> str:
    """Return the address of the database."""
    return f"postgresql://postgres@{node.services['db'][0].address}/template1"


class Minion(reprise.System):
    """The worker is the main node."""

    services = {"db": "postgresql"}
    settle_s = 10  # missing_after, the next repair, the backoff and the waits for a job

    def environment(self, node: reprise.Node) -> dict[str, str]:
        return {"DATABASE_URL": database_url(node), "MOJO_MODE": "production"}

    def prepare(self, node: reprise.Node) -> None:
        node.run([*APPLICATION, "eval", MIGRATE])

    def command(self, node: reprise.Node) -> list[str | Path]:
        intervals = ["--heartbeat-interval=1", "--repair-interval=2", "--dequeue-timeout=1"]
        return [*APPLICATION, "minion", "worker", "--jobs=32", *intervals]

    def client(self, node: reprise.Node) -> list[str | Path]:
        return ["perl", HERE / "client.pl", database_url(node)]
