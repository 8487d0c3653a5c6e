"""Checks that every key which once took a write takes one again after the last fault.

Reads of such a key may go on, and so may all writes of other keys, so that no other checker sees
it: a lock that a crash left behind is enough. The operation ``write-again`` tries
(`workloads.stuck_keys`), and records the keys that are stuck.
"""

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import finding
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.operation import WRITE_AGAIN


class StuckKeys:
    """Reports keys that take no write while another does, and a system that takes none."""

    name = "keys"
    traits = Traits(promise="progress", judges_part=True, time_may_settle=False, scope="the run")

    def check(self, run: Run) -> Verdict:
        """See `Checker`; fact ``keys_written_again``."""
        done = [
            operation
            for operation in run.history
            if operation.f == WRITE_AGAIN and operation.type == "ok"
        ]
        evidence = [
            finding(
                self.name,
                "keys-take-writes",
                f"the key {key} took no write at any node for {last.value['waited_s']:.0f} s after "
                f"the last fault, although another key did; the last error: {error}",
                key=key,
                time_ns=last.time_ns,
            )
            for last in done
            if not last.value["refused"]
            for key, error in last.value["stuck"]
        ]
        facts = {"keys_written_again": sum(last.value["written"] for last in done)}
        for last in done:
            if last.value["stuck"] and last.value["refused"]:
                what = (
                    f"no node took a write for {last.value['waited_s']:.0f} s after the last "
                    f"fault; the last error: {last.value['refused']}"
                )
                evidence.append(finding(self.name, "takes-writes", what, time_ns=last.time_ns))
        return Verdict(valid=not evidence, facts=facts, evidence=evidence)
