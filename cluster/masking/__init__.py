"""Keeps secrets out of what a run stores, see docs/nightly.md#secrets-in-stored-runs.

====================  ======================================================================
`recognition`         which values are passwords, and which are plainly harmless
`standard_variables`  the harmless variables of shells, tools and CI runners
`variables`           which values of a shell or of a file of variables are masked
`mask`                finds them in text and bytes, however they are spelt
`active_masks`        the masks of the run under way
`records`             masks the findings, the history and the trace of that run
====================  ======================================================================

Code that decides gets real text, so that no verdict depends on the user's shell. Text is masked
when it is stored or shown: the records of a run once they are checked, and the logs and disks that
programs write themselves when the nodes have ended (`cluster.worlds.masked_folder`).

Code that cuts text short, or reduces it to a signature, prepares it for showing. It masks first,
because nobody could find what is left of a secret afterwards.
"""
