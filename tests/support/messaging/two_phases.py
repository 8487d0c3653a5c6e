"""A coordinator that commits at two stores, and may leave that half done: ``-o mistake``."""

from parts import Client, Store, command_of

from reprise import System


class Stores(Store):
    """The participants."""

    nodes = 2


class TwoPhases(System):
    """Its own node is the coordinator."""

    port = 7000
    faults = ("kill",)
    services = {"store": Stores}  # noqa: RUF012 - as users write it
    options = {"mistake": ("none", "forgets its decision")}  # noqa: RUF012 - as users write it

    def command(self, node):
        return command_of("coordinator", self, node)

    async def client(self, node):
        return await Client.at(node)
