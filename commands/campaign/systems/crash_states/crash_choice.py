"""Choose the moment at which to crash all nodes of a recorded run.

A recording has too many moments to try, so they are sorted into *kinds*, by the file operations
around them. Each kind is tried in several *variants*, such as a kill or a power loss. `CrashChoice`
picks one crash for a kind and a variant: the most promising first, and random ones later. Pure.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from reprise.commands.campaign.systems.crash_states.crash_variants import (
    ZEROS,
    CrashVariant,
    variants_for,
)
from reprise.commands.campaign.systems.crash_states.moments import (
    CrashMoment,
    before_renames,
    moments_by_kind,
)
from reprise.commands.campaign.systems.crash_states.recording import ClusterRecording
from reprise.commands.campaign.systems.crash_states.states import PlannedCrash, crash_at
from reprise.harness.records.cluster_states import CONTINUED_RUN, UPGRADE_AFTER_CRASH


class CrashChoice:
    """Chooses crashes. `kinds` has the moments of `recording`, or of `only_stage`, by their kind,
    the rare kinds first.
    """

    def __init__(self, recording: ClusterRecording, only_stage: str, *, power: bool) -> None:
        self._recording, self._has_power = recording, power
        self._draw = Random(recording.scenario.seed)  # noqa: S311 - it must repeat
        moments = moments_by_kind(recording, only_stage)
        self.kinds = {str(kind): own for kind, own in moments.items()}
        self._before_renames = [*map(str, before_renames(moments))]
        self._kills = {
            kind: [
                moment
                for moment in own
                if recording.kill_time(moment.node, moment.last) is not None
            ]
            for kind, own in self.kinds.items()
        }
        self._stages_of_old_versions = {
            stage.name
            for stage in recording.stages
            if (next_version := recording.version_after_crash(stage.begin_ns))
            and next_version == recording.version_after_crash(stage.end_ns)
        }
        self._firsts: dict[str, CrashMoment] = {}

    @property
    def lacks_kills(self) -> bool:
        """Whether a kind has no moment at which the mapped files are known."""
        return not all(self._kills.values())

    def variants(self, kind: str) -> tuple[CrashVariant, ...]:
        """Return the variants in which `kind` can be tried."""
        zeros = self._recording.scenario.zeros
        kills, upgrades = bool(self._kills[kind]), bool(self._before_an_upgrade(kind))
        return variants_for(kills=kills, power=self._has_power, zeros=zeros, upgrades=upgrades)

    def early_rank(self, kind: str, variant: CrashVariant) -> int | None:
        """Return the rank among the kills of a dear crash that does not wait; None for any other.

        A crash before a rename leaves a temporary file, and only a continued run meets that again.
        Such runs take turns with the kills, since some stores have a dozen kinds of rename.
        """
        if variant.name != CONTINUED_RUN or kind not in self._before_renames:
            return None
        return round(variant.cost) * self._before_renames.index(kind)

    def first(self, kind: str, variant: CrashVariant) -> PlannedCrash:
        """Return the most promising crash.

        An early one has the least data, and the shortest reproducer. But a recovery can harm only
        the files of earlier work, such as the last snapshot, so a continued run begins late. So
        does the next version, which should meet all that the old one may store.
        """
        moments = self._kills[kind] or self.kinds[kind]
        if variant.name == CONTINUED_RUN:
            moment = self._in_stage(moments, -1)
        elif variant.name == UPGRADE_AFTER_CRASH:
            moment = self._in_stage(self._before_an_upgrade(kind), -1)
        else:
            moment = self._firsts.setdefault(kind, self._in_stage(moments, 0))
        return crash_at(
            self._recording, moment, kind, variant, 0 if variant == ZEROS else self._number()
        )

    def any(self, kind: str, variant: CrashVariant) -> PlannedCrash:
        """Return a crash at any moment of `kind`."""
        moments = (self._kills if variant.loss == "kill" else self.kinds)[kind]
        moments = self._before_an_upgrade(kind) if variant.name == UPGRADE_AFTER_CRASH else moments
        return crash_at(self._recording, self._draw.choice(moments), kind, variant, self._number())

    def _before_an_upgrade(self, kind: str) -> list[CrashMoment]:
        """Return the moments of stages that have begun and ended with one older version."""
        stages = self._stages_of_old_versions
        return [
            moment for moment in self._kills[kind] or self.kinds[kind] if moment.stage in stages
        ]

    def _in_stage(self, moments: Sequence[CrashMoment], index: int) -> CrashMoment:
        """Draw a moment of the stage that has this `index` among theirs."""
        own = {moment.stage for moment in moments}
        stage = [stage.name for stage in self._recording.stages if stage.name in own][index]
        return self._draw.choice([moment for moment in moments if moment.stage == stage])

    def _number(self) -> int:
        return self._draw.randrange(1 << 30)
