"""Checks registers whose reads may be stale, but whose acknowledged writes must stay.

The operations are those of the workload ``register``. Writes, compare-and-sets and each node's last
read of a key after the faults must be linearizable. Every other read may return any value that was
written to its key before the read ended, or none.
"""

from collections.abc import Iterator
from typing import Any

from msgspec.structs import replace

from reprise.harness.check.run_checker import Linearizability
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import capped, finding, untested
from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.history.paired import Paired, paired, shown


class DurableRegisters:
    """Checks that no write is lost; see the module."""

    name = "registers"
    traits = Traits(
        judges_part=True,
        ticks=(
            Tick(
                "no write was lost; reads may be stale",
                "{registers_read_in_the_end:key}",
                counter="registers_read_in_the_end",
            ),
        ),
    )

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the facts of linearizability, and ``registers_read_in_the_end``."""
        operations = paired(run.history)
        reads = [operation for operation in operations if operation.f == "read" and operation.ok]
        healed = max(
            (at for at, operation in enumerate(run.history) if operation.f == CATCH_UP), default=-1
        )
        last = {
            (run.history[read.returned].node, read.result[0]): read.returned
            for read in reads
            if read.called > healed and not run.is_cut_off
        }
        history, fresh = [*run.history], {*last.values()}
        for read in reads:
            if read.returned not in fresh:  # as a failed one it says nothing, and positions stay
                history[read.returned] = replace(history[read.returned], type="fail")
        verdict = Linearizability("register").check(replace(run, history=history))
        facts = {**verdict.facts, "registers_read_in_the_end": len({key for _, key in last})}
        evidence = [{**found, "checker": self.name} for found in verdict.evidence]
        if invented := [*self._invented(operations, reads)]:
            evidence = capped(invented + evidence if verdict.valid is False else invented)
            return Verdict(valid=False, facts=facts, evidence=evidence)
        if verdict.valid is True and not last:
            return untested(self.name, facts, "no key was read after the last fault")
        return Verdict(valid=verdict.valid, facts=facts, evidence=evidence)

    def _invented(self, operations: list[Paired], reads: list[Paired]) -> Iterator[dict[str, Any]]:
        written: dict[tuple[Any, Any], int] = {}
        for operation in operations:
            if operation.f in ("write", "cas") and operation.possible:
                key, value = operation.argument
                written.setdefault(
                    (key, value[1] if operation.f == "cas" else value), operation.called
                )
        for read in reads:
            key, value = read.result
            if value is not None and written.get((key, value), read.returned) >= read.returned:
                what = f"a read of {key} returned {value!r}, which no client had written there"
                yield finding(self.name, "value-invented", what, **shown(read))
