"""Keeps secrets out of what a run stores, see docs/nightly.md#secrets-in-stored-runs.

====================  ======================================================================
`recognition`         which values are passwords, and which are plainly harmless
`standard_variables`  the harmless variables of shells, tools and CI runners
`variables`           which values of a shell or of a file of variables are masked
`mask`                finds them in text and bytes, however they are spelt
`active_masks`        the masks of the run under way, for the code that reads output
====================  ======================================================================

Output is masked where it is read, before it is shortened and becomes an event or a finding. So a
stored run and its replay have the same causes. Programs write their logs and disks themselves;
`cluster.worlds.masked_folder` masks those when the nodes have ended.
"""
