"""Format the first line that a command prints about its result: the verdict, what was tested, and a
few details.
"""

from reprise.harness.checkers.checker import Valid, verdict_word


def headline(valid: Valid, subject: str, *parts: str, is_thin: bool = False) -> str:
    """Return ``VALID  subject: one part, another``."""
    verdict = verdict_word(valid).upper() + (" but thin" if is_thin else "")
    return f"{verdict}  {': '.join(filter(None, [subject, ', '.join(parts)]))}"
