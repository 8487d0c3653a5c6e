"""Turn what was stored in format 1 into today's form. No other code knows of old forms.

Every release before 0.3.0 wrote format 1, while its shape kept changing. So each function here
looks at what its data has, adds what is missing, and leaves the rest alone. It gets plain JSON or
TOML data before that is decoded into types, and returns a copy: files are never rewritten.

Where it needs a table of an old release, it has its own copy. One step needs today's records, which
import this package, and so stands among them: `harness.records.journal_migration`.
"""
