"""The same system for bb0d2ea6: its database is not in UTF-8, and a slow shutdown fails a run."""

import os

import system

os.environ["PGCLIENTENCODING"] = "utf8"


class Billing(system.Billing):
    may_exit = True

    def environment(self, node):
        return {**super().environment(node), "PGCLIENTENCODING": "utf8"}
