"""`Finding`: one violation that a checker reports, or its reason for the verdict unknown.

It is a dict with typed attributes, stored in the ``evidence`` of a run's results. Some fields make
up its *signature*, by which the findings of one bug are grouped into a *cause*.
`harness.checkers.evidence.finding` builds one.
"""

# ruff: noqa: RUF012 - `TypedRecord` copies a default whenever it returns it
from typing import Any, Final

from reprise.harness.typed_record import TypedRecord

STIMULUS: Final = "stimulus"
"""The `Finding.invariant` of a run that has not tested what it was meant to."""


class Finding(TypedRecord):
    """The fields that Reprise acts on. Pages list any further ones as they are."""

    checker: str = ""
    what: str = ""
    """The finding as text, for people; its first line can stand alone."""
    summary: str = ""
    """A sentence that is shown in place of that line."""
    meaning: str = ""
    """The guarantee or property that it has broken, such as ``synced writes must survive``."""
    guarantee: str = ""
    """The text of the tick that it takes away, unless that is its checker's only one."""
    advice: str = ""
    """Of a wait in vain: the option with which Reprise waits longer. For a node that does not
    recover it is shown only if that was still getting on, see `reports.node_past`.
    """
    logged: str = ""
    """The line of a log, if `what` has only its gist."""

    # With `checker` these make the signature, see `harness.checkers.signature`.
    invariant: str = ""
    """The rule that was broken."""
    signed_as: str = ""
    """What the signature has in place of `invariant`, where that would split one cause."""
    message: str = ""
    """What tells two violations of the rule apart: a word such as ``lost``, or the program's own
    error line without its particulars.
    """
    signed_message: str = ""
    """What the signature has in place of `message`: the root of a chain of errors without random
    tokens, or the assert of a rule.
    """
    signed_place: str = ""
    """The function of the program in which that error arose, or in which a node `is_stuck`."""

    is_consequence: bool = False
    """Whether it merely follows from another finding, see `harness.checkers.consequences`."""
    follows: str = ""
    """Of a consequence, if its checker can tell: the stored signature of its cause."""
    is_latent: bool = False
    """Whether it has done no harm in its run, as a missing fsync without a power loss."""
    is_accepted: bool = False
    """Whether it does not fail the run, see `harness.checkers.acceptance`."""
    stays_down: bool = False
    """Whether its node did not serve at the end of the run."""
    is_stuck: bool = False
    """Whether a node was stuck on a dead connection, see `harness.records.stuck_nodes`."""
    blocks_pass: bool = False
    """Of an unknown verdict: whether the program, its client or a defect gave the reason. A second
    try would only hide that.
    """
    unchecked: str = ""
    """Of a violation: what else its checker could not decide. If the violation is accepted, the run
    is unknown for this reason, and `blocks_pass` applies.
    """
    hides: str = ""
    """Why other causes of its rule could not show. This forbids a pass if it is
    accepted and they are not.
    """

    workload: str = ""
    """In a run of several workloads: the one that it is about."""
    store: str = ""
    """The same in a run of several stores."""
    event: str = ""
    """The kind of the trace event that shows it, which has the next four fields."""
    node: str = ""
    group: int = 0
    index: int | None = None
    """The index of an entry in the Raft log."""
    time_ns: int | None = None
    other_nodes: list[str] = []
    """The nodes with another state than `node`, if either side may be the wrong one."""
    row: str = ""
    """Of an applied registration: the row of the registry that it is about."""
    crash_point: str = ""
    """Where or how the node had last crashed."""
    operations: list[int | dict[str, Any]] = []
    """The operations that show it: their indexes in the history, or their fields."""
