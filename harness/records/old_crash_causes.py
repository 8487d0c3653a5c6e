"""The causes that earlier releases stored for ``explore``. They have no message. Pure."""

import re

from reprise.cluster.telling_line import telling_line, without_particulars


def hang_s_in(symptom: str) -> float:
    """Return how long a check was waited for, which only these words stored; 0 if it ended."""
    waited = re.fullmatch(r"no end within (\d+) s", symptom)
    return float(waited[1]) if waited else 0.0


def is_same_failure(old_symptom: str, old_log: str, symptom: str, log: str) -> bool:
    """Return whether a check that has ended has failed as the stored one did.

    The old message cannot be restored exactly, so a replay compares the logs from which messages
    are made.
    """
    then, now = (without_particulars(telling_line(text)) for text in (old_log, log))
    # Under pytest, a bare assert gave its values; its statement is in the traceback.
    statement = symptom.removeprefix("AssertionError: ")
    same_assert = statement.startswith("assert ") and f" {statement}\n" in old_log
    return then == now or same_assert or symptom == old_symptom
