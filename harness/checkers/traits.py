"""`Traits`: what a checker declares about itself, so that no other code has to know it by its name.

They say how grave its violations are, whether it can judge an unfinished history, and which *ticks*
it has: the lines with a check mark that a pass prints, filled in from the *facts* (named counts) of
the run. Results store the traits of each checker, and `harness.checkers.stored_traits` reads them
back.
"""

from typing import Final, Literal, NamedTuple, get_args

import msgspec

PromiseKind = Literal["data", "nodes", "recovery", "progress", "none"]
"""The kinds of promise, the gravest first. The causes of a run have this order.

* ``data``: clients see no wrong data, and lose none.
* ``nodes``: nothing goes wrong inside a node, such as a panic or a broken rule of Raft.
* ``recovery``: each node comes back after a fault.
* ``progress``: the system serves its clients again.
* ``none``: the checker counts, or asks whether the run has tested anything.
"""
PROMISES: Final[tuple[PromiseKind, ...]] = get_args(PromiseKind)


class Tick(NamedTuple):
    """A line in the output of a pass: what has held, and the facts that show it.

    ``{fact}`` stands for the value of a fact, ``{fact:noun}`` or ``{fact:noun/plural}`` for a
    number with its noun, ``{fact:*}`` for the first key of a table. If the `evidence` begins with
    zero, the guarantee was not exercised.
    """

    words: str
    evidence: str
    is_optional: bool = False
    """Whether runs that lack its facts have not promised it."""
    caveat: str = ""
    """Follows the evidence, unless its facts are zero."""
    invariant: str = ""
    """The one rule that it stands for, if its checker judges each of several by itself."""
    needs: tuple[tuple[str, str], ...] = ()
    """A fact, and what a guarantee that was not exercised lacks unless that fact is zero."""
    doubts: tuple[str, ...] = ()
    """Each takes the place of tick and evidence, unless its first fact is zero."""
    counter: str = ""
    """The fact that counts how often it was checked. A repeat of a failure is evidence of a fix
    only if that is above zero.
    """


class Traits(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The attribute ``traits`` of a checker. One without it has the defaults."""

    promise: PromiseKind = "data"
    """The category of its findings, which decides the order in which causes are listed."""
    judges_part: bool = False
    """Whether a violation that it finds in the beginning of a history is one whatever follows. It
    is then also asked during a run, and about one that was cut off: see `Run.is_cut_off`.
    """
    time_may_settle: bool = True
    """Whether a longer run could settle its unknown. If not, that keeps a search from passing."""
    scope: Literal["its workload", "each workload", "the run"] = "its workload"
    """What it judges in a run of several workloads."""
    first_explains_rest: bool = False
    """Whether its later findings follow from its first, and so have the same cause."""
    explains_unknown: bool = False
    """Whether its unknown is why other checkers have nothing to judge, and so comes first."""
    presumes: str = ""
    """A condition in `harness.records.failure_cause.PRESUMED` that a shrunk history must meet."""
    ticks: tuple[Tick, ...] = ()
    is_about_crashes: bool = False
    """Whether its tick should say through how many crashes it has held."""
    is_main: bool = False
    """Whether its ticks are among those of a replicated store that come first."""
    rests_on_data: bool = False
    """Whether its ticks hold only if no checker of data has a finding, not even an accepted one."""
    after_restore: Literal["keeps the backup", "begins anew", "goes on"] = "keeps the backup"
    """What a checker of data does when a backup is restored: it demands the writes in that, or none
    of the earlier ones, or it judges nothing that a restore takes back.
    """
    kept_by_restore: tuple[str, ...] = ()
    """The operations that stay done for it, such as a delivery that may be repeated."""


DEFAULT_TRAITS: Final = Traits()


def traits_of(checker: object) -> Traits:
    """Return the traits of any checker."""
    traits = getattr(checker, "traits", None)
    return traits if isinstance(traits, Traits) else DEFAULT_TRAITS
