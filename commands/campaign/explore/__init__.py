"""Exploration of crashes: every case up to a bound.

=====================  =============================================================================
`checked_states`       pure: tries each image once, and keeps the failures
`causes`               pure: reduces failures to the fewest lost operations, and groups them
`callers`              pure: which line of a stack is named
`cause_stories`        pure: a cause in words, with the operations around it
`program`              all of that for any program: ``explore --run``
`operation_crashes`    for a `single_node` of a system
`disk_images`          for a node of the reference cluster, with its `promises`
`crash_pairs`          all schedules of two crashes of the reference cluster
=====================  =============================================================================
"""
