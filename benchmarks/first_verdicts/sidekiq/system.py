"""A worker of Sidekiq on Redis, with the retries of the open-source edition."""

from pathlib import Path

import reprise

HERE = Path(__file__).parent


class Sidekiq(reprise.System):
    """The worker is the main node."""

    services = {"db": "redis"}
    settle_s = 12  # a first retry takes 1 s, up to 9 s of jitter and a poll; there is no lease

    def environment(self, node: reprise.Node) -> dict[str, str]:
        return {"REDIS_URL": f"redis://{node.services['db'][0].address}"}

    def command(self, node: reprise.Node) -> list[str | Path]:
        options = ["--environment", "production", "--concurrency", "2", "--timeout", "3"]
        return ["sidekiq", "--require", HERE / "billing.rb", *options]

    def client(self, node: reprise.Node) -> list[str | Path]:
        return ["ruby", HERE / "client.rb", node.services["db"][0].address]
