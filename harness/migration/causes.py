"""Rebuild the *signature* that identifies a bug, where files of format 1 (before release 0.3.0)
have it only as text. Pure.

A signature is the checker, the broken rule (``anomaly``), the error's message and the function in
which it arose. The result always reads as its text did. But if a user's rule has brackets in its
name, the parts may be divided otherwise than in the signature that its checker makes.
"""

import re
from typing import Final

from reprise.harness.checkers.invariant_names import CODES

_TEXT: Final = re.compile(r"(.*?): (.*?)(?: \((.+)\))?(?:, after ([^\s()]+))?", re.DOTALL)


def signature_from_text(text: str) -> dict[str, str]:
    """Return the signature for ``CHECKER: RULE (MESSAGE), after CRASH_POINT``."""
    if not (parts := _TEXT.fullmatch(text)):
        return signature_from_entry(text)
    checker, anomaly, message, code_point = parts.groups("")
    return _signature(checker, anomaly, code_point, message)


def signature_from_words(text: str) -> dict[str, str]:
    """Return the same for the text that output shows, which names the rule instead of its code."""
    signature = signature_from_text(text)
    return {**signature, "anomaly": CODES.get(signature["anomaly"], signature["anomaly"])}


def signature_from_entry(text: str) -> dict[str, str]:
    """Return the signature of the cause that this line of ``explore --accept`` accepts."""
    crash, _, message = text.partition("; message: ")
    return _signature("reprise explore", crash, "", message)


def _signature(checker: str, anomaly: str, code_point: str, message: str) -> dict[str, str]:
    return {
        "checker": checker,
        "anomaly": anomaly,
        "code_point": code_point,
        "message": message,
        "place": "",
    }
