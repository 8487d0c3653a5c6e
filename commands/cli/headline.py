"""The first line of every verdict."""

from reprise.harness.checkers.checker import Valid, verdict_word


def headline(valid: Valid, subject: str, *parts: str, is_thin: bool = False) -> str:
    """Return ``VALID  subject: one part, another``."""
    verdict = verdict_word(valid).upper() + (" but thin" if is_thin else "")
    return f"{verdict}  {': '.join(filter(None, [subject, ', '.join(parts)]))}"
