"""The store of this folder under a parent, which has three further children and replaces them."""

import sys

import system as fragile

PARENT = """
import os, sys, time

def start(*words):
    if pid := os.fork():
        time.sleep(0.05)
        return pid
    os.execv(sys.executable, words)

def start_idle(role):
    return start(role, "-S", "-c", "import time; time.sleep(99)")

start(*sys.argv[1:-1])
roles = {start_idle(role): role for role in ("mailer", "indexer", "cleaner")}
while role := roles.get(os.wait()[0]):
    roles[start_idle(role)] = role
"""


class Family(fragile.Fragile):
    """The server is the first child."""

    def command(self, node):
        # With the server's command as its last words, the parent would be taken for a wrapper.
        return [sys.executable, "-S", "-c", PARENT, *super().command(node), "end"]
