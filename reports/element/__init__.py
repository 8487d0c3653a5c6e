"""The story of one element, job or key of a system, for the card of a finding.

`subject` chooses what to follow, and `needle` finds it in bytes. `in_history`, `in_logs` and
`in_activity` each search one record of the run, and `steps` bounds what they find. `telling` puts
the story together, with the crashes of `crashes`; `short_form` shortens it for the terminal.
"""
