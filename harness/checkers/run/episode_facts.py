"""The keys under which episodes (scripts of faults and waits) report what they have achieved.

The nemesis writes *fields* into the completion of an episode. Checkers sum them up as *facts*, the
named counts in a run's results, from which a search learns which of its planned faults have fired.
Results store these keys, so their values must not change.
"""

LAST_EPISODE = "last_episode_at_ns"
"""The fact for when the last episode began. That may be long after the time limit."""
OVERDUE = "runs whose faults ended early because work stood still"
"""One of the counts."""
PLANNED_FAULT = "entry"
"""The field that names an episode on the list of faults, see `harness.planned_fault_names`."""
PLANNED_BEGUN, PLANNED_DONE = "everyday_faults_begun", "everyday_faults_done"
PLANNED_FIRED, PLANNED_MISSED = "everyday_faults_struck", "everyday_faults_without_effect"
PLANNED_WITHOUT_TARGET = "everyday_faults_without_target"
"""The facts that count each planned fault. One that comes to its end is done if its fault has
fired, or if it found no process or message to aim at. Otherwise it has missed.
"""
PLANNED_IN_PART = "everyday_faults_done_in_part"
"""Those among the done ones of which a round had no effect. They are not due again, since a store
may never give that round its chance.
"""
MESSAGES_TRIED = "messages_tried"
"""The fact that has for each planned fault the kinds of message that have had their turn."""
SITES_SEEN = "places_seen"
"""The field and the fact that say how often each target came to each crash site."""
EVENTS_SEEN = "events_seen"
"""The same fact for the crash sites after Raft events, which any run may show."""
UNTIL_CRASH, IN_PLACE_OF_CRASH = "steps_until_crash", "steps_in_place_of_crash"
"""The fields and facts that have, for each crash that an exact episode has armed on a disk, how
often a node has done each operation on each kind of file meanwhile. The second is for a crash that
never came, although its files were used.
"""
INSTALLS = "installs"
"""The field that lists the snapshots which nodes have got from their peers, each with its size."""
INSTALLED, FILES_AWAITED = "snapshots installed", "files awaited"
FIRST_FILES_LOST = "nodes that lost files of their first start"
RESTORES, UPGRADED, DOWNGRADED = "restores tried", "nodes upgraded", "nodes downgraded"
NEW_NODES = "nodes that served under a new name and address"
COUNTS = (
    *(INSTALLED, FILES_AWAITED, FIRST_FILES_LOST, RESTORES, UPGRADED, DOWNGRADED),
    *(NEW_NODES, "crash points", "crashes at messages"),
)
"""The counts of an episode that can show the effect of a planned fault."""
