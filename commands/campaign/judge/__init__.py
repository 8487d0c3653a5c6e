"""The verdict on all runs (*attempts*) of a search: what they prove, lack and say of a fix. Pure.

===============  ===================================================================================
`run_record`     what is remembered of an attempt, and the outcome with which it has ended
`second_tries`   which attempts are tried once more
`goals`          what a search wants to have tried, and when earlier nights did
`verdict`        `judge`, which turns goals and outcomes into a verdict
`fixes`          whether a repeat of a failed run shows that its bug is gone
`checked_disks`  the verdict on crash states that were checked without a test run
`fact_sums`      adds up the facts of attempts
===============  ===================================================================================
"""
