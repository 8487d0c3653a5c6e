"""The application on SAQ, which promises nothing about outages of Redis (its issue 286)."""

import library_system

import reprise


class SparedRedis(reprise.Service):
    port = 6379
    faults = ()

    def command(self, node):
        durable = ["--appendonly", "yes", "--appendfsync", "always"]
        return ["redis-server", "--protected-mode", "no", *durable]


class OnSaq(library_system.Orders):
    services = {"db": SparedRedis, "worker": library_system.Worker}
    options = {"library": ("saq",), "bug": ("yes", "no")}
    faults = ("kill", "power", "pause")
