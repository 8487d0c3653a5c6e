"""Parts of histories and traces of a store with three nodes. Times are in seconds."""

from msgspec.structs import replace

from reprise.cluster.trace import Fault, Stopped
from reprise.cluster.worlds.system.node import started
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.run.node_agreement import differences
from reprise.harness.history.operation import NEMESIS, Operation

NODES = ("n1", "n2", "n3")
SECOND = 1_000_000_000
SAME = {"a": 1, "b": 2}


def run_of(history=(), trace=()):
    return Run(nodes=NODES, history=[*history], trace=[*trace], options={}, final_state={})


def call(at_s, f, value, outcome="ok", node="n1", *, takes_s=0):
    """The invocation of an operation, and its completion."""
    invoked = Operation(process=NODES.index(node), f=f, value=value, time_ns=at_s * SECOND)
    return [invoked, replace(invoked, type=outcome, node=node, time_ns=(at_s + takes_s) * SECOND)]


def appended(at_s):
    return call(at_s, "append/txn", [["append", 1, 1]])


def refusals(begin_s, end_s, nodes=("n1", "n2"), f="write"):
    """Each second, each of the nodes refuses a write."""
    calls = [(at_s, node) for at_s in range(begin_s, end_s) for node in nodes]
    return [event for at_s, node in calls for event in call(at_s, f, ["a", 1], "fail", node)]


def compared(at_s, states=(SAME, SAME, SAME), **more):
    found = differences(dict(zip(NODES, states, strict=False)))
    return {**found, "silent": {}, "at_ns": at_s * SECOND, "waited_ns": 30 * SECOND, **more}


def episode(*comparisons, installers=()):
    installs = [{"node": node, "bytes": 0} for node in installers]
    value = {"compared": [*comparisons], "installs": installs}
    return Operation(process=NEMESIS, type="info", f="episode", value=value)


def fault(at_s, action, target="n3"):
    node = target if target in NODES else ""
    return Fault(at_ns=at_s * SECOND, node=node, incarnation=0, action=action, target=target)


def stop(at_s, node="n3", cause="kill", message="", exit_code=1):
    where = {"at_ns": at_s * SECOND, "node": node, "incarnation": 2}
    return Stopped(cause=cause, exit_code=exit_code, message=message, **where)


def start(at_s, node="n3"):
    return replace(started(node, 2), at_ns=at_s * SECOND)
