"""The search of a system works through a list of faults, across its seeds and jobs."""

import tomllib
from math import inf
from pathlib import Path

import msgspec
import pytest

from reprise.cluster.trace import Fault, Stopped
from reprise.cluster.worlds.disks.mounted.crash_gate import CrashGate
from reprise.cluster.worlds.disks.mounted.device import Device, DeviceFault
from reprise.cluster.worlds.tape import Stream
from reprise.cluster.worlds.time_spent import LATE_EFFECTS, LOAD, RECOVERIES, SPENT, TimeSpent
from reprise.cluster.worlds.world import DiskCrash
from reprise.commands.campaign.judge.goals import Goal, Goals
from reprise.commands.campaign.judge.run_record import RunRecord
from reprise.commands.campaign.judge.verdict import judge
from reprise.commands.campaign.search.attempt_result import AttemptResult
from reprise.commands.campaign.search.mode import SearchMode
from reprise.commands.campaign.search.planner import Planner
from reprise.commands.campaign.search.sources.checklist import (
    AGES,
    MISSES_MAX,
    TRIES_MAX,
    Checklist,
)
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.commands.campaign.systems.faults import everyday_list, planned_faults_of
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.run.episode_effects import (
    EpisodeFacts,
    ExpectedEffect,
    crashed_at_its_site,
)
from reprise.harness.checkers.run.episode_facts import MESSAGES_TRIED, PLANNED_DONE
from reprise.harness.errors import UserMistake
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.planned_fault_names import AFTER_FIRST_START, fault_and_site, target_and_fault
from reprise.harness.scenario import Drawn, Scenario, dump_scenario
from reprise.nemesis.episodes import listed_faults
from reprise.nemesis.episodes.listed_faults import effect_of
from reprise.nemesis.episodes.planned_fault_steps import draw_planned_fault
from reprise.nemesis.episodes.planned_faults import PLANNED_FAULTS
from reprise.nemesis.episodes.planned_faults import FaultTemplate as ListedFault
from reprise.nemesis.episodes.steps import check_steps
from reprise.reports.accounts import thin_phrase

OUTBOX = str(Path(__file__).parents[3] / "examples/applications/outbox/system.py")
OF_OWN = {"clean stop", "kill", "long pause", "kill of one process", "crashes at messages"}
NEW = {"two idle restarts", "long outage"}
DRAW = Stream("entries", 0)
LOG, RENAME = "at write of log while serving", "at rename of snapshot while serving"
ALL_FAULTS = ("clean-stop", "kill-process", "pause", "cut", "clock-set", "disk-full", "disk-eio")


def planner(earlier=(), listed=None, cores=1, **fields):
    usual = {"workload": "jobs", "system": OUTBOX, "world": "local", "nodes": 1}
    mode = SearchMode(profiles=True, chosen=frozenset(fields), cores=cores)
    return Planner(Scenario(**usual | fields), None, mode, earlier, listed=listed)


def checklist_of(*entries, **more):
    return Checklist(lambda _: dict.fromkeys(entries, 1), is_repeatable=False, **more)


def facts_of(*entries, faults=(*ALL_FAULTS, "kill", "power"), **completion):
    """Return the facts of a run in whose episodes `faults` strike, and which have these fields in
    their `completion`.
    """
    history, trace = [], []
    for number, entry in enumerate(entries):
        done = {"counts": {}, "steps": [], "nodes": ["n1"], "struck": {"n1": "there"}, **completion}
        for at_ns, value in ((10 * number, {}), (10 * number + 9, done)):
            fields = {"f": "episode", "time_ns": at_ns, "value": {"entry": entry, **value}}
            history.append(Operation(process=NEMESIS, type="info", **fields))
        where = {"node": "n1", "incarnation": number, "at_ns": 10 * number + 5}
        trace += [
            Stopped(cause=fault, exit_code=-9, **where)
            if fault in ("kill", "power")
            else Fault(action=fault, target="n1>n2" if fault == "cut" else "n1", **where)
            for fault in faults
            if fault != "clean-stop"
        ]
        if "clean-stop" in faults:
            trace += [
                Fault(action="clean-stop", target="n1", **where),
                Stopped(cause="stop", exit_code=0, **where),
            ]
    run = Run(nodes=("n1",), history=history, trace=trace, options={}, final_state={})
    return EpisodeFacts(effect_of).check(run).facts


def record_of(facts, seed=0, *, valid=True):
    return RunRecord(seed, valid, "", facts, 0.0)


def finish(search, attempt, count=None, **completion):
    """Let the seed complete its first `count` entries."""
    facts = facts_of(*attempt.scenario.drawn.entries[:count], **completion)
    record = record_of(facts, attempt.scenario.seed)
    search.learn_from_seed(AttemptResult(attempt, record, []))
    return record


def listed(seen=None, **fields):
    search = planner(**fields)
    return [*search.searching.everyday_faults(search.scenario, seen or {})]


def in_order_of_the_list(scenario):
    """Return the entries of a seed, without the one that always comes first."""
    return [entry for entry in scenario.drawn.entries if not entry.endswith(AFTER_FIRST_START)]


def faults_by_service(**fields):
    return {target: {*faults} for target, faults in planner(**fields).checklist.table().items()}


def test_the_list_follows_from_the_description():
    """Own services and dependencies have different faults."""
    assert faults_by_service() == {
        "system": {*OF_OWN, *NEW, "burst", "power loss", AFTER_FIRST_START},
        "relay": {*OF_OWN, *NEW},
        "db": {"restart", "power loss", "partition", "lost replies"},
    }


def test_the_list_has_only_what_applies():
    """Containers show no messages, and named faults have no list."""
    assert faults_by_service(world="docker")["db"] == {"restart", "power loss", "partition"}
    assert not faults_by_service(nemesis=["kill"])


def test_a_cluster_has_entries_for_each_role(monkeypatch):
    """What hits all nodes, or any, is the service's."""
    monkeypatch.setattr("reprise.cluster.systems.etcd.Etcd.lacks_for_backups", lambda *_: "")
    of_roles = {*OF_OWN, "power loss", "partition"} - {"crashes at messages"}
    of_roles |= {"wiped disk", "backup and restore", "late request", "hung disk"}
    of_followers = {"missed writes", "snapshot transfer", "late snapshot"}
    operations = ("compact", "defragment", "hand_over")

    assert faults_by_service(system="etcd", workload="set", nodes=3) == {
        "system": {
            *(f"silence and a restart after the operation {name}" for name in operations),
            "silence and a restart after a change of members",
            "slow joiner",
            "election in a join",
            "kill of a joiner",
            "removal in a failover",
            "life of a new member",
            "member with a new name and address",
            "snapshot while a member is out",
            "late request of a client",
            "burst",
            "maintenance",
            "crashes at messages",
            "wrong clock",
            "two idle restarts",
            "restart after a clock was ahead",
            "restart while a minority is down",
            "restart while a member is out",
            AFTER_FIRST_START,
        },
        "system follower": {*of_roles, *of_followers, "replay"},
        "system leader": {*of_roles, "replay", "restore to new nodes"},
    }


def test_each_place_that_was_seen_gets_its_faults_and_the_rare_one_first():
    """A disk fails once for each kind of file, where that is the easiest."""
    places = {LOG: 900, RENAME: 3, "at fsync of log while starting": 2}
    places |= {"at write of log while starting": 2, "of child 2 while busy": 1}

    names = listed({"system": places}, system="redis", workload="set")

    faults = [target_and_fault(name)[1] for name in names]
    assert {fault for fault in faults if fault_and_site(fault)[1]} == {
        *(f"{how} {site}" for how in ("kill", "power loss") for site in places if "at " in site),
        f"full disk {LOG}",
        "failing disk at fsync of log while starting",
        "kill of child 2 while busy",
        "kill of child 2 while idle",
    }
    assert faults.index(f"power loss {RENAME}") < faults.index(f"kill {LOG}")


def test_disks_fail_only_where_the_system_allows_it_and_dependencies_keep_their_files():
    """The outbox has the default faults."""
    new = {*listed({"relay": {LOG: 9}, "db": {LOG: 9}})} - {*listed()}

    assert new == {f"relay: kill {LOG}", f"relay: power loss {LOG}"}


def test_many_files_do_not_keep_the_other_faults_waiting():
    """Each further place comes later."""
    places = {f"at write of {name}.db while serving": 5 for name in "abcdefghijklmnopqrstuvwxyz"}

    names = listed({"system": places}, system="redis", workload="set")

    assert names.index("system: power loss") < len(names) / 3


@pytest.mark.parametrize("operations", [("create", "write"), ("mkdir", "rmdir")])
def test_files_with_random_names_are_one_kind(operations):
    """Otherwise the list would never end, and no entry would come to its place."""
    names = ("tmpabcdefgh", "tmpq_x*kkly", "tmpzzyyxxww")
    places = {f"at {op} of {name} while serving": 1 for name in names for op in operations}
    places |= {f"at create of {name}.new while serving": 4 for name in ("index", "state", "views")}

    found = listed({"relay": places})

    files = {place.files for name in found if (place := fault_and_site(name)[1])}
    assert files == {"tmp?*", "index.new", "state.new", "views.new"}


@pytest.mark.parametrize(("system", "nodes"), [("redis", 1), ("etcd", 3)])
@pytest.mark.parametrize("is_repeat", [False, True])
def test_the_name_of_an_entry_is_all_that_its_seed_needs(system, nodes, is_repeat):
    """That holds for any name of a file, in each phase."""
    phases = ("serving", "starting", "catching up", "running compact")
    odd = "it's: a of b while c"
    places = {f"at {op} of {odd} while {phase}": 1 for phase in phases for op in ("write", "fsync")}
    places |= {"at fsync_dir of . while starting after a stop": 1, "of child 8 while busy": 1}
    fields = {"system": system, "workload": "set", "nodes": nodes}
    names = listed(dict.fromkeys(("system", "system follower"), places), **fields)
    drawn = Drawn(kind=PLANNED_FAULTS, entries=tuple(names))
    run = resolve(Scenario(world="local", nemesis=["episodes"], drawn=drawn, **fields))

    entries = planned_faults_of(run)

    assert [entry.name for entry in entries] == names
    assert any(odd in name for name in names)
    for entry in entries:
        steps = draw_planned_fault(entry, "n1", 20, Stream("entry", 1), is_repeat=is_repeat)
        check_steps({"steps": steps}, run.nodes)
        assert steps[-1] == "await-work"


def test_the_places_of_one_seed_are_entries_of_the_next():
    """They come before the faults that cost more."""
    search = planner(system="redis", workload="set")
    seeds = [search.next_attempt() for _ in range(2)]

    finish(search, seeds[1], 1, places_seen={"system": {RENAME: 1}})

    seeds = [search.next_attempt().scenario for _ in range(2)]
    assert f"system: kill {RENAME}" in seeds[1].drawn.entries[:3]


def test_after_its_list_an_application_gets_episodes_and_random_entries():
    """These come in other combinations than on the list, and all under a light load."""
    search, seeds = planner(), []
    for _ in range(20):
        seeds.append((attempt := search.next_attempt()).scenario)
        finish(search, attempt)

    repeats = [seed for seed in seeds if seed.drawn.is_repeat]
    assert len({plan.drawn.entries for plan in repeats}) == len(repeats) > 4
    assert sum(seed.kind == "episodes" for seed in seeds) > len(repeats)
    assert max(seed.rate for seed in seeds if seed.kind == PLANNED_FAULTS) <= 20


def test_the_next_search_goes_on_where_one_has_stopped_and_begins_anew_after_the_end():
    """So short nights cover a long list."""
    nights, progress = [], {}
    while progress or not nights:
        search = planner(listed=msgspec.json.decode(msgspec.json.encode(progress)))
        attempt = search.next_attempt()
        finish(search, attempt, 5, places_seen={"relay": {LOG: 1}})
        nights.append(attempt.scenario.drawn.entries[:5])
        progress = search.checklist.for_next_search()

    assert sorted(sum(nights, ())) == sorted(listed({"relay": {LOG: 1}}))
    assert search.checklist.table()["system"]["burst"] == "tried earlier"
    assert {*search.checklist.tried_now()} == {*nights[-1]}


def test_seeds_that_run_at_once_share_the_list_and_random_kinds_follow():
    """Each is a scenario that a file holds whole."""
    search = planner()

    seeds = [search.next_attempt().scenario for _ in range(6)]

    left = listed()
    for seed in seeds[:4]:
        assert left[0] in seed.drawn.entries
        assert sorted(in_order_of_the_list(seed), key=left.index) == in_order_of_the_list(seed)
        left = [entry for entry in left if entry not in seed.drawn.entries]
    assert not left
    assert [seed.kind for seed in seeds] == [*[PLANNED_FAULTS] * 4, "episodes", "episodes"]
    subject_of(OUTBOX).check(seeds[0])
    assert msgspec.convert(tomllib.loads(dump_scenario(seeds[0])), Scenario) == seeds[0]


def test_a_quick_entry_fills_the_room_that_a_long_one_leaves_in_a_seed():
    """It would otherwise wait for the end of the long one, or need a seed of its own."""
    search = planner()

    seeds = [search.next_attempt().scenario.drawn.entries for _ in range(4)]

    assert seeds[-1] == ("system: long outage",)
    assert listed()[-2:] == ["system: long outage", "system: kill"]


def test_what_a_seed_had_no_time_for_comes_next_also_after_an_interruption():
    """What it has completed does not come again."""
    search = planner()
    record = finish(search, search.next_attempt(), 2)

    for searching in (search, planner([record])):
        assert in_order_of_the_list(searching.next_attempt().scenario)[0] == listed()[2]


def test_simulated_seeds_do_not_depend_on_the_number_of_jobs():
    """The search waits for results before it hands out what is left over."""

    def seeds_with(jobs):
        search, running, seeds = planner(world="sim"), [], []
        while len(seeds) < 30:
            if len(running) < jobs and (attempt := search.next_attempt()):
                running.append(attempt)
                seeds.append(attempt.scenario)
            else:
                attempt = running.pop(0)
                seen = {"relay": {f"at write of {'f' * (attempt.number % 4)}x while serving": 1}}
                finish(search, attempt, 2, places_seen=seen)
        return seeds

    assert seeds_with(1) == seeds_with(4)


def test_kinds_of_message_are_carried_to_the_next_seed_behind_untried_entries():
    """The entry is done only when no kind is left."""
    checklist = checklist_of("a: messages", "b: kill")
    checklist.hand_out(0, ["a: messages"])

    checklist.learn(0, record_of(facts_of("a: messages", messages=["SET"], messages_left=1)))

    assert [*checklist.due(DRAW)] == ["b: kill", "a: messages"]
    assert checklist.hand_out(1, ["a: messages"]) == {"a: messages": ("SET",)}


def test_the_further_kinds_of_message_of_each_service_get_a_seed_of_their_own():
    """So they run side by side, and none pays for a third start and ending."""
    search, resumed = planner(), []
    for _ in range(20):
        drawn = (attempt := search.next_attempt()).scenario.drawn
        resumed += [drawn.entries] if drawn.messages_tried else []
        for entry in drawn.entries:
            is_left = entry.endswith(("messages", "replies")) and not drawn.messages_tried
            search.checklist.hand_out(attempt.number, [entry])
            left = {"messages": ["SET"], "messages_left": 1} if is_left else {}
            search.checklist.learn(attempt.number, record_of(facts_of(entry, **left)))

    assert len(resumed) > 1
    assert {len(entries) for entries in resumed} == {1}


@pytest.mark.parametrize(("faults", "state"), [(["kill"], "tried"), ([], "no effect")])
def test_an_entry_whose_last_kinds_of_message_do_not_recur_needs_no_further_seed(faults, state):
    """That seed would find nothing left to try."""
    checklist = checklist_of(entry := "db: lost replies")
    first = facts_of(entry, faults=faults, messages=["SET"], messages_left=1)
    last = facts_of(entry, faults=(), messages=["GET"], messages_left=0)

    for number, facts in enumerate((first, last)):
        checklist.hand_out(number, [entry])
        checklist.learn(number, record_of(facts))

    assert checklist.table() == {"db": {"lost replies": state}}
    assert not checklist.for_next_search()


def first_plans(search):
    """Return what seeds get before any of them has ended."""
    plans = []
    while len(plans) < 12 and (attempt := search.next_attempt()):
        plans.append(attempt.scenario.drawn)
    return plans


def test_on_several_cores_an_entry_at_messages_gets_all_its_kinds_at_once():
    """They would otherwise wait for the end of a long seed, while a core is idle."""
    plans = first_plans(planner(cores=2))

    at_messages = [
        plan
        for plan in plans
        if any(name.endswith(("messages", "replies")) for name in plan.entries)
    ]
    assert len(at_messages) > 1
    assert [plan.messages_tried for plan in at_messages] == [
        {entry: ()} for plan in at_messages for entry in plan.entries
    ]
    assert len(plans[0].entries) > 4


def test_other_runs_get_only_the_cores_that_the_list_of_an_application_leaves_free():
    """They would slow down the entries."""
    assert {plan.kind for plan in first_plans(planner(cores=2))} == {PLANNED_FAULTS}
    assert first_plans(planner(cores=32))[-1].kind != PLANNED_FAULTS


def test_the_number_of_cores_changes_no_simulated_seed():
    """A simulated search gives the same result on any machine."""
    assert first_plans(planner(cores=8, world="sim")) == first_plans(planner(world="sim"))


def test_the_kinds_of_message_of_all_episodes_of_an_entry_count_as_tried():
    """Its later turn has several."""
    history = [
        Operation(process=NEMESIS, type="info", f="episode", value={"entry": "a: messages", **done})
        for kind in ("SET", "GET")
        for done in ({}, {"counts": {}, "nodes": [], "messages": [kind]})
    ]
    run = Run(nodes=("n1",), history=history, trace=[], options={}, final_state={})

    assert EpisodeFacts(effect_of).check(run).facts[MESSAGES_TRIED] == {
        "a: messages": {"SET": 1, "GET": 1}
    }


def test_an_entry_that_is_never_judged_makes_room_in_the_end():
    """An accepted cause may mask each of its runs."""
    checklist = checklist_of("a: kill")
    for number in range(TRIES_MAX):
        assert checklist.due(DRAW)
        assert not checklist.is_repeating
        checklist.hand_out(number, ["a: kill"])
        checklist.learn(number, record_of(facts_of("a: kill"), valid="unknown"))

    assert checklist.due(DRAW)
    assert checklist.is_repeating
    assert checklist.table() == {"a": {"kill": "never completed"}}


@pytest.mark.parametrize("left_s", [20, 108, inf])
def test_the_faults_of_an_application_end_soon_after_the_time_limit(left_s):
    """The first seed leaves half of the budget for its ending."""
    search = planner()

    seeds = [search.next_attempt(left_s).scenario for _ in range(8)]

    assert seeds[0].time_limit_s < left_s / 2
    assert all(0 < seed.drawn.budget_s <= seed.time_limit_s + 5 for seed in seeds)


def test_entries_end_with_a_wait_for_work_and_strike_busy_and_idle_services():
    """A pause outlasts the settle_s that the user gave."""
    seed = planner(options={"settle_s": 9}).next_attempt().scenario
    drawn = {}
    for entry in everyday_list(resolve(seed, subject_of(OUTBOX).searching.system(seed)), {}):
        for number in range(12):
            steps = draw_planned_fault(
                entry, entry.target.scope.nodes[0], 20, Stream("entry", number)
            )
            check_steps({"steps": steps}, ("n1", "db-1", "relay-1"))
            assert steps[-1] == "await-work"
            drawn.setdefault(entry.name, set()).update(steps)

    assert {"await-busy", "hold-writes", "sleep 10000"} <= drawn["relay: long pause"]
    assert {"await-busy", "hold-writes"} <= drawn["db: power loss"]


@pytest.mark.parametrize(("system", "pauses"), [("two_workers.py", 2), ("shop_system.py", 1)])
def test_one_of_several_workers_is_paused_twice(system, pauses):
    """The work that has begun may be that of its peer."""
    known = Path(__file__).parents[3] / "benchmarks/everyday/known"
    drawn = Drawn(kind=PLANNED_FAULTS, entries=("worker: long pause",))
    fields = {"system": str(known / system), "nodes": 1}
    run = resolve(Scenario(workload="jobs", nemesis=["episodes"], drawn=drawn, **fields))

    steps = draw_planned_fault(planned_faults_of(run)[0], "worker-1", 20, Stream("entry", 1))

    assert steps.count("await-busy") == pauses


def test_an_entry_that_the_system_lacks_is_refused():
    """A stored seed would otherwise pass without its fault."""
    seed = planner().next_attempt().scenario
    renamed = msgspec.structs.replace(
        seed, drawn=Drawn(kind=PLANNED_FAULTS, entries=("mail: kill",))
    )

    with pytest.raises(UserMistake, match=r"drawn\.entries in the world local: 'mail: kill'"):
        subject_of(OUTBOX).check(renamed)


def test_a_pass_is_thin_until_the_list_is_done():
    """It says what took the time. An entry that was cut short is not done."""
    goals = Goals(wanted=[Goal("a: kill"), Goal("a: long pause", cost_s=3)])
    first = record_of({**facts_of("a: kill"), SPENT: {LOAD: 3, LATE_EFFECTS: 2}})
    cut = record_of(facts_of("a: long pause", is_cut_short=True))

    thin = judge(goals, [first, cut], 60).thin

    assert thin_phrase(thin) == "thin: 1 fault of the list still to try (--budget 5m should do)"
    assert thin["time"].startswith("40 % of the time went into the watch for late effects; ")
    assert not judge(goals, [first, record_of(facts_of("a: long pause"))], 60).thin


@pytest.mark.parametrize(
    ("fault", "happened", "state"),
    [
        ("burst", {"faults": (), "nodes": []}, "tried"),
        (f"full disk {LOG}", {"faults": ("disk-full", "kill")}, "tried"),
        (f"full disk {LOG}", {"faults": ("disk-eio", "kill")}, "no effect"),
        (f"kill {LOG}", {"faults": ("kill",)}, "tried"),
        (f"kill {LOG}", {"faults": ("kill",), "struck": {}}, "no effect"),
        (f"power loss {LOG}", {"faults": (), "nodes": [], "struck": {}}, "no effect"),
        ("maintenance", {"steps": ["maintain all a"], "counts": {"maintenance a": 2}}, "tried"),
        ("maintenance", {"steps": ["maintain all a"], "counts": {"maintenance b": 2}}, "no effect"),
        ("clean stop", {"faults": ("kill",)}, "no effect"),
        ("kill of child 2 while busy", {"faults": (), "nodes": []}, "no effect"),
        ("kill of child 2 while idle", {"faults": (), "nodes": []}, "nothing to strike"),
        ("kill of one process", {"faults": (), "nodes": []}, "nothing to strike"),
        ("crashes at messages", {"messages_left": 2}, "in part"),
        ("long pause", {"faults": (), "is_cut_short": True}, "not yet"),
    ],
)
def test_an_entry_is_tried_only_if_the_record_of_faults_has_its_effect(fault, happened, state):
    """Another fault of its episode does not do."""
    checklist = checklist_of(f"a: {fault}")
    for number in range(MISSES_MAX):
        checklist.hand_out(number, [f"a: {fault}"])
        checklist.learn(number, record_of(facts_of(f"a: {fault}", **happened)))

    assert checklist.table() == {"a": {fault: state}}


def test_a_fault_with_a_round_that_missed_is_tried_in_part_and_due_again():
    """A repeat in which each round strikes makes it tried."""
    entry, steps = f"a: kill {LOG}", ["await-crash 9", "await-crash 9"]
    checklist = checklist_of(entry)
    for number, (crashes, state) in enumerate([(1, "in part"), (2, "tried")]):
        checklist.hand_out(number, [entry])
        facts = facts_of(entry, steps=steps, counts={"crash points": crashes})
        checklist.learn(number, record_of(facts))

        assert checklist.table() == {"a": {f"kill {LOG}": state}}
        assert checklist.tried_now() == ([entry] if state == "tried" else [])
        assert checklist.has_open_faults is (state == "in part")


def test_a_fault_that_has_missed_a_round_twice_is_not_wanted_any_more():
    """More time would not help, so it makes no pass thin."""
    entry, steps = f"a: kill {LOG}", ["await-crash 9", "await-crash 9"]
    checklist = checklist_of(entry)
    for number in range(2):
        checklist.hand_out(number, [entry])
        checklist.learn(number, record_of(facts_of(entry, steps=steps, counts={"crash points": 1})))

    assert checklist.table() == {"a": {f"kill {LOG}": "in part"}}
    assert not checklist.wanted()


def test_a_fault_that_has_missed_once_comes_again_and_one_in_a_run_without_verdict_too():
    """The next seed may have other settings."""
    checklist = checklist_of("a: kill", "a: long pause")
    for number, (entry, faults) in enumerate([("a: kill", ()), ("a: long pause", ("pause",))]):
        checklist.hand_out(number, [entry])
        valid = "unknown" if faults else True
        checklist.learn(number, record_of(facts_of(entry, faults=faults), valid=valid))

    assert checklist.table() == {"a": {"kill": "not yet", "long pause": "not yet"}}
    assert len(checklist.due(DRAW)) == 2
    assert not checklist.is_repeating


def test_the_time_of_a_wait_is_not_counted_for_the_load():
    """The load goes on afterwards."""
    times_ns = iter([1_000_000, 8_000_000, 10_000_000])
    spent = TimeSpent(lambda: next(times_ns))
    with spent.on(RECOVERIES):
        pass

    totals = spent.totals_ms(0)

    assert (totals[LOAD], totals[RECOVERIES]) == (3, 7)


def test_each_node_leads_in_a_share_of_a_clusters_seeds():
    """That is a third of those with episodes."""
    search = planner(system="etcd", workload="set", nodes=3)

    seeds = [search.next_attempt().scenario for _ in range(12)]

    assert [seed.drawn.all_lead for seed in seeds if seed.kind == "episodes"][:3] == [
        False,
        False,
        True,
    ]


def test_a_low_time_limit_leaves_time_for_one_long_pause():
    """Otherwise no budget would complete the list."""
    search = planner(time_limit_s=5.0, options={"settle_s": 30})

    seeds = [search.next_attempt().scenario.drawn for _ in range(6)]

    pause = next(seed for seed in seeds if seed.entries[0].endswith("long pause"))
    assert pause.budget_s > 31


def test_a_search_that_goes_on_knows_the_simulated_seeds_before_it():
    """It may have to run one of them again, for its report."""
    search = planner(world="sim")
    attempt = search.next_attempt()
    record = msgspec.structs.replace(finish(search, attempt, 1), run="stored")

    assert planner([record], world="sim").attempt_of(record) == attempt


def test_a_clean_stop_is_a_fault_for_a_thin_pass_and_a_burst_is_none():
    """A seed that ends early may have had nothing else."""
    goals = Goals(kinds_of_fault=["kill"])

    facts = {"faults": {"clean-stop": 1}, "faults_struck": {"clean-stop": 1}}
    stopped = judge(goals, [record_of(facts)], 60)

    assert (stopped.valid, stopped.thin["missing"]) == (True, ["kill"])
    assert judge(goals, [record_of(facts_of("a: burst", faults=()))], 60).valid == "unknown"


def test_the_entries_of_a_failed_run_come_again_on_the_next_night():
    """They wait behind the untried ones, or an open bug would stop the list."""
    first = checklist_of("a: kill", "a: clean stop")
    first.hand_out(0, ["a: kill"])
    first.learn(0, record_of(facts_of("a: kill"), valid=False))

    second = checklist_of("a: kill", "a: clean stop", earlier=first.for_next_search())

    assert [*second.due(DRAW)] == ["a: clean stop", "a: kill"]


def test_misses_on_two_nights_do_not_make_the_second_thin():
    """More time is no remedy."""
    progress = {}
    for _ in range(MISSES_MAX):
        checklist = checklist_of("a: kill", "a: clean stop", earlier=progress)
        checklist.hand_out(0, ["a: kill"])
        checklist.learn(0, record_of(facts_of("a: kill", faults=())))
        progress = checklist.for_next_search()

    assert [*checklist.wanted()] == ["a: clean stop"]


def test_a_search_that_goes_on_takes_its_seeds_in_their_order():
    """With several jobs they end in another."""
    search = planner(system="etcd", workload="set", nodes=3)
    attempts = [search.next_attempt() for _ in range(9)]
    records = [finish(search, attempt) for attempt in reversed(attempts)]

    again = planner(records, system="etcd", workload="set", nodes=3)

    assert again.checklist.table() == search.checklist.table()


@pytest.mark.parametrize(
    ("kind", "own", "other"),
    [
        ("=*.json", "17.json", "index.json"),
        ("=snapshot-*", "snapshot-12", "snapshot-13.tmp"),
        ("=state.json", "state.json", "state.json.tmp"),
        ("=*.tmp", "0f8fad5b-d9cb-469f-a165-70867728950e.tmp", "a.tmp"),
        ("=tmp?*", "tmpab_cdxyz", "log"),
        ("=", "", "log"),
    ],
)
def test_an_entry_strikes_no_file_of_another_kind(kind, own, other):
    """That one would come first each time, and the entry would count as tried."""
    gate, device = CrashGate(), Device()
    gate.arm(DiskCrash("rename", kind))
    device.faults.append(DeviceFault("eio", kind))

    assert (device.fsync_fails(other), device.fsync_fails(own)) == (False, True)
    assert gate.meet("rename", own, other) is None
    assert gate.meet("rename", other, own)


def test_entries_of_earlier_nights_wait_behind_new_ones_and_the_oldest_comes_first():
    """That holds in a new round of the list too, and whatever build they were tried on."""
    ages = {"a: kill": 1, "a: clean stop": 3}
    checklist = checklist_of("a: kill", "a: clean stop", "a: long pause", earlier={AGES: ages})

    assert [*checklist.due(DRAW)] == ["a: long pause", "a: clean stop", "a: kill"]
    assert [*checklist.table()["a"].values()] == ["tried earlier", "tried earlier", "not yet"]


def test_a_night_that_has_ended_the_list_goes_on_with_the_oldest_entries():
    """Random repeats would leave some of them untried on this build for many nights."""
    done = {PLANNED_DONE: {"a: kill": 1, "a: clean stop": 1}}
    ages = {"a: kill": 1, "a: clean stop": 3}
    checklist = checklist_of("a: kill", "a: clean stop", earlier={**done, AGES: ages})

    assert [*checklist.due(DRAW)] == ["a: clean stop", "a: kill"]
    assert not checklist.is_repeating


AFTER_A_VOTE = ListedFault(
    name="kill after a vote",
    applies=lambda target: target.is_cluster,
    needs=("kill", "arm"),
    steps=lambda author: [f"arm-log {author.victim} kill voted", "await-crash 100"],
    effect=ExpectedEffect("kill", crashed_at_its_site),
    cost_s=0.1,
    roles="leader",
)


@pytest.mark.parametrize(("struck", "state"), [({"n1": "voted"}, "tried"), ({}, "not yet")])
def test_a_new_fault_needs_only_its_value(monkeypatch, struck, state):
    """It is listed, handed to a seed that can run, and counted if it has struck."""
    monkeypatch.setattr(listed_faults, "FAULTS", (AFTER_A_VOTE,))
    etcd = {"system": "etcd", "workload": "set", "nodes": 3}
    search = planner(listed={}, **etcd)

    attempt = next(
        attempt for attempt in iter(search.next_attempt, None) if attempt.scenario.drawn.entries
    )
    subject_of("etcd").check(attempt.scenario)
    finish(search, attempt, struck=struck)

    assert listed(**etcd) == ["system leader: kill after a vote"]
    assert search.checklist.table() == {"system leader": {"kill after a vote": state}}


def test_an_entry_that_no_fault_has_is_never_done():
    """A scenario may give an episode any name."""
    assert PLANNED_DONE not in facts_of("system: kil")
