"""The memory of nights that have shown given symptoms, made without a run."""

from msgspec.structs import replace

from reprise.harness.checkers.signature import Cause
from reprise.harness.records.night_blame import TracedCause, Tracing
from reprise.harness.records.night_bugs import bugs_after_night
from reprise.harness.records.night_causes import CauseMemory
from reprise.harness.records.night_evidence import (
    Commit,
    Observation,
    Sample,
    SeenCause,
    TestedProgram,
)

ENTRIES = {"one": "valid", "two": "valid"}


def cause(name):
    return Cause("set", name)


class Nights:
    """A plan with two entries. A symptom is named like ``one:lost``."""

    def __init__(self):
        self.memory, self.has_git = CauseMemory(), True

    def __call__(self, commit, *runs, clean=(), origins=None, lost=(), accepted=()):
        """Add a night whose `runs` show these symptoms. The reproducers of `clean` pass."""
        day = len(self.memory.nights) + 1
        seen = {entry: {} for entry in ENTRIES}
        for number, run in enumerate(runs):
            symptoms = [symptom.split(":") for symptom in run.split()]
            for entry, name in symptoms:
                beside = tuple(cause(other) for _, other in symptoms if other != name)
                sighting = SeenCause(
                    cause=cause(name), run=f"set/{day}-{number}", world="sim", beside=beside
                )
                is_accepted = f"{entry}:{name}" in accepted
                seen[entry].setdefault(name, replace(sighting, is_accepted=is_accepted))
        observations = [
            Observation(
                entry=entry,
                commit=Commit(commit if self.has_git else ""),
                program=TestedProgram({"server": commit}),
                accept=(),
                seen=tuple(seen[entry].values()),
                reproduced={
                    known.signature: Sample(
                        source=known.example.run, runs=99, clean=99, first_seed=day, last_seed=day
                    )
                    for known in self.memory.of_entry(entry)
                    if f"{entry}:{known.example.cause.anomaly}" in clean
                },
            )
            for entry in ENTRIES
        ]
        traced = [
            TracedCause(
                entry=symptom.split(":")[0],
                signature=cause(symptom.split(":")[1]).words,
                origin=origin,
                has_lost_blame=symptom in lost,
            )
            for symptom, origin in (origins or {}).items()
        ]
        tracing = Tracing(causes=tuple(traced))
        self.memory = bugs_after_night(self.memory, f"{day:02}", ENTRIES, observations, tracing)
        return self.bugs()

    def bugs(self):
        """Return ``state lead symptom ...`` for each bug, the oldest first."""
        return [
            " ".join([bug.state, *map(self._words, self.memory.symptoms_of(bug))])
            for bug in self.memory.bugs
        ]

    def names(self):
        return [bug.name for bug in self.memory.bugs]

    @staticmethod
    def _words(known):
        return f"{known.entry}:{known.example.cause.anomaly}"
