"""A front, a store and a worker that may apply a job twice: ``-o mistake``."""

from parts import Client, Store, command_of

from reprise import Service, System


class Worker(Service):
    """It has no port."""

    def command(self, node):
        return command_of("worker", self, node)


class WithWorker(System):
    """Its own node is the front."""

    port = 7000
    faults = ("kill",)
    services = {"store": Store, "worker": Worker}  # noqa: RUF012 - as users write it
    options = {"mistake": ("none", "applies again")}  # noqa: RUF012 - as users write it

    def command(self, node):
        return command_of("front", self, node)

    async def client(self, node):
        return await Client.at(node)
