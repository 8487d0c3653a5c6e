"""``reprise explore``: check every crash state, the disks that a crash could leave, up to a bound.

=====================  =============================================================================
`checked_states`       pure: tries each image once, and keeps the failures
`causes`               pure: reduces failures to the fewest lost operations, and groups them
`callers`              pure: which line of a stack is named
`cause_stories`        pure: a cause in words, with the operations around it
`program`              all of that for any program: ``explore --run``
`operation_crashes`    for a `single_node` of a system
=====================  =============================================================================

The explorations of the reference cluster are in `commands.campaign.reference.explore`.
"""
