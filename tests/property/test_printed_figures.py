"""Each figure of a verdict equals a naive count from the stored history and trace.

Scenarios are drawn for the reference cluster and for the system of ``reprise new``. The counts here
share no code with the checkers.
"""

import io
import re
from collections import Counter
from contextlib import chdir, redirect_stdout
from itertools import permutations

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from reprise.cluster.trace import Applied, Fault, Halted, HitPoint, Started, Stopped
from reprise.commands.cli import main
from reprise.harness.history.operation import NEMESIS
from reprise.harness.store import Store, open_run
from reprise.harness.toml_writer import dumps

pytestmark = pytest.mark.slow

MS = 1_000_000
NODES = st.sampled_from(["n1", "n2", "n3"])
CRASHES = {"kill", "power loss"}
STALL = "pause at a crash point"
CAN_MAKE = {
    "none": set(),
    "kill": {"kill"},
    "power": {"power loss"},
    "pause": {"pause"},
    "partition": {"partition"},
    "cut-clients": {"cut of the clients"},
    "drifting-clock": {"drifting clock"},
    "bad-link": {"bad link"},
    "disk": {"failing disk", "disk without space", "slow disk", "power loss"},
    "crash-replay": {*CRASHES, STALL, "failure of the store"},
    "arm": {"kill"},
}
"""Nemesis or exact fault -> the nouns that a run with it may list."""
SINGULAR = {
    "power losses": "power loss",
    "pauses at crash points": STALL,
    "cuts of the clients": "cut of the clients",
    "disks without space": "disk without space",
    "failures of the store": "failure of the store",
    "power loss": "power loss",
    "cut of the clients": "cut of the clients",
}
OF_ACTIONS = {
    "pause": "pause",
    "cut": "partition",
    "cut-clients": "cut of the clients",
    "degrade": "bad link",
    "disk-eio": "failing disk",
    "disk-full": "disk without space",
    "disk-slow": "slow disk",
}


@st.composite
def exact_faults(draw, kinds):
    faults = []
    for number, f in enumerate(draw(st.lists(st.sampled_from(kinds), min_size=1, max_size=3))):
        value = {} if f == "partition" else {"duration_ns": draw(st.sampled_from([50, 300])) * MS}
        if f == "drifting-clock":
            value["drift_ppm"] = 100_000
        if f == "arm":
            value = {"point": draw(st.sampled_from(["reg.after_set", "snap.trigger"]))}
        when = {"kind": "at", "time_s": 0.6 + 0.4 * number}
        faults.append({"f": f, "targets": [draw(NODES)], "value": value, "when": when})
    return {"faults": faults, "must_strike": False}


def faults_among(nemeses, exact):
    named = st.lists(st.sampled_from(nemeses), min_size=1, max_size=2, unique=True)
    return exact_faults(exact) | named.map(lambda names: {"nemesis": names})


EXACT = ["kill", "power", "pause", "drifting-clock"]
OF_THE_CLUSTER = faults_among(
    sorted(CAN_MAKE.keys() - {"none", "arm"}), [*EXACT, "partition", "cut-clients", "arm"]
)
OF_A_SYSTEM = faults_among([*EXACT, "cut-clients"], [*EXACT, "cut-clients"])


def run(folder, scenario):
    """Return what the scenario prints, as one line, and its run."""
    (folder / "drawn.toml").write_text(dumps(scenario))
    with chdir(folder), redirect_stdout(io.StringIO()) as printed:
        main(["run", "--scenario", "drawn.toml", "--quiet", "--verbose"])
    return " ".join(printed.getvalue().split()), open_run((folder / "store/latest").resolve())


def numbers(pattern, text):
    """Return the numbers at each N of `pattern`; a guarantee that was not exercised has none."""
    found = re.search(pattern.replace("N", r"([\d,]+)"), text)
    return [int(number.replace(",", "")) for number in found.groups()] if found else []


def listed_faults(text):
    line = re.search(r"faults: (.*?) (?:cluster|gaps|never|rests on|promise|disk|limit):", text)[1]
    listed = Counter()
    for count, noun, at_points in re.findall(r"(\d+) ([a-z ]+[a-z])(?: \((\d+) at [^)]*\))?", line):
        singular = SINGULAR.get(noun, noun.removesuffix("s"))
        listed.update({singular: int(count), f"{singular} at a point": int(at_points or 0)})
    assert listed or line == "no faults"
    return +listed


def counted_faults(stored):
    counts = Counter()
    for event in stored.read_trace():
        if type(event) is Stopped and event.cause in ("kill", "power"):
            counts["kill" if event.cause == "kill" else "power loss"] += 1
        elif type(event) is HitPoint:
            nouns = {"stall": STALL, "error": "failure of the store"}
            nouns |= {"kill": "kill at a point", "power": "power loss at a point"}
            counts[nouns[event.action]] += 1
        elif type(event) is Fault and event.action in OF_ACTIONS and event.target:
            counts[OF_ACTIONS[event.action]] += 1
    completions = [op for op in stored.read_history().operations if op.process == NEMESIS][1::2]
    counts["drifting clock"] = sum(len(op.value["nodes"]) for op in completions if op.f == "skew")
    # The cluster ends or halts at each error of its disk.
    errors = [op.value for op in completions if op.f == "disk-fault" and op.value["kind"] != "slow"]
    counts.subtract(
        OF_ACTIONS[f"disk-{error['kind']}"] for error in errors if error["exit"] is None
    )
    # No trace shows whether a slow disk was synced.
    counts["slow disk"] -= (
        stored.read_results().facts.get("faults_without_effect", {}).get("disk-slow", 0)
    )
    return +counts


def assert_faults_are_true(scenario, text, stored, also=()):
    listed = listed_faults(text)
    asked = scenario.get("nemesis") or [fault["f"] for fault in scenario["faults"]]
    possible = {noun for name in asked for noun in CAN_MAKE[name]}.union(also)

    assert listed == counted_faults(stored)
    assert {noun.removesuffix(" at a point") for noun in listed} <= possible
    in_record = sum(count for noun, count in listed.items() if "at a point" not in noun)
    assert len(stored.read_results().faults_struck) == in_record


def replays_after_kills(trace):
    """Return for each kill how many entries the next process has applied a second time."""
    applied = [event for event in trace if type(event) is Applied]
    counts = []
    for kill in (event for event in trace if type(event) is Stopped and event.cause == "kill"):
        own = [event for event in applied if event.node == kill.node]
        taken = [event for event in own if event.decision != "halt"]
        before = {event.index for event in taken if event.incarnation <= kill.incarnation}
        after = [event.index for event in own if event.incarnation == kill.incarnation + 1]
        counts.append(sum(index in before for index in after))
    return counts


def replayed_epochs(trace):
    """Return how many registrations were replayed without a change, by whether epochs are equal."""
    counts, begun, counted = Counter(), set(), set()
    halted = {(event.node, event.incarnation) for event in trace if type(event) is Halted}
    for event in trace:
        place = (event.node, getattr(event, "index", 0))
        if type(event) is Applied and (event.replay or place in begun):
            is_repeat = place in counted and (event.node, event.incarnation - 1) in halted
            if event.decision.startswith("noop") and event.epoch_entry >= 0 and not is_repeat:
                counts[event.epoch_entry == event.epoch_row] += 1
            counted.add(place)
        has_written = type(event) is HitPoint and re.match(r"reg\.(mid|after_[sr])", event.point)
        if type(event) is Applied or (has_written and event.action in ("kill", "power")):
            begun.add(place)
    return counts


def writes_at_risk(stored):
    """Return how many writes came before a crash, and before two of three nodes lost power."""
    trace, history = stored.read_trace(), stored.read_history().operations
    acknowledged = [
        op.time_ns for op in history if op.type == "ok" and op.f in ("write", "register")
    ]
    outages = []
    for crash in (e for e in trace if type(e) is Stopped and e.cause in ("kill", "power")):
        starts = [e for e in trace if type(e) is Started and e.node == crash.node]
        # By its place, not its time: a simulated node's clock runs ahead while it starts.
        ends = [trace.index(start) for start in starts if start.incarnation > crash.incarnation]
        outages += [(crash, end) for end in ends[:1]]
    dark = [(crash, end) for crash, end in outages if crash.cause == "power"]
    together = [
        first.at_ns
        for (first, end), (second, _) in permutations(dark, 2)
        if first.node != second.node and trace.index(first) < trace.index(second) < end
    ]
    return [
        sum(any(at_ns <= crash_ns for crash_ns in crashes) for at_ns in acknowledged)
        for crashes in ([crash.at_ns for crash, _ in outages], together)
    ]


def counted_figures(stored):
    """Return the figures of each line of a verdict, by a pattern for that line."""
    trace = stored.read_trace()
    replays, epochs = replays_after_kills(trace), replayed_epochs(trace)
    halts = [e for e in trace if type(e) is Halted and e.error_class == "LocalEpochRollback"]
    exits = [(e.node, e.incarnation) for e in trace if type(e) is Stopped and e.exit_code == 78]
    ended = Counter(halt.node for halt in halts if (halt.node, halt.incarnation) in exits)
    rollbacks = len({halt.index for halt in halts})
    return {
        r"snapshot N kills?, and N entr": [sum(map(bool, replays)), sum(replays)],
        r"equal epoch changed nothing N replay": [epochs[True]],
        r"older epoch changed nothing N replay": [epochs[False]],
        r"replica N of N, at N replicas?; N again": [
            rollbacks,
            rollbacks,
            len(ended),
            sum(times > 1 for times in ended.values()),
        ],
        r"survived N before a crash, N before a majority": writes_at_risk(stored),
    }


def assert_guarantees_are_true(text, *runs):
    counted = [counted_figures(stored) for stored in runs]
    for pattern in counted[0]:
        figures = [*map(sum, zip(*(of_run[pattern] for of_run in counted), strict=True))]
        assert numbers(pattern, text) == (figures if figures[0] else []), pattern


@pytest.mark.long("runs")
@pytest.mark.real
def test_the_figures_of_the_main_job_equal_naive_counts(tmp_path, capsys):
    """They are the sums of a simulated seed and of real processes, which restart once at a halt."""
    short = ["--seed", "0", "--nodes", "3", "--time-limit", "2", "--nemesis", "kill"]

    assert main(["run", *short, "--quiet", "--store", str(tmp_path)]) == 0

    text = " ".join(capsys.readouterr().out.split())
    real, simulated = Store(tmp_path).runs()
    assert_guarantees_are_true(text, simulated, real)
    assert listed_faults(text) == counted_faults(simulated) + counted_faults(real)
    assert all(map(all, counted_figures(real).values()))
    halts = Counter(e.node for e in real.read_trace() if type(e) is Stopped and e.exit_code == 78)
    assert max(halts.values()) == 2
    assert "rollback: after-snapshot on real nodes" in text


def test_an_entry_that_halted_at_a_failed_fsync_counts_as_replayed(tmp_path):
    """Its row has stayed in the store, so the next start applies it at an equal epoch."""
    error = {"kind": "eio", "path": "g0/store", "extra_ns": 0, "duration_ns": 2000 * MS}
    error |= {"target": "one", "order": ["n2", "n1", "n3"], "power": False}
    fault = {"f": "disk", "value": error, "when": {"kind": "after", "f": "register", "nth": 20}}
    # Without puts and snapshots, only a registration syncs the store.
    options = {"poison": "none", "put_percent": 0, "durability": "data", "snapshot_threshold": 0}
    scenario = {"workload": "registry", "nodes": 3, "seed": 1, "time_limit_s": 3.0}

    text, stored = run(tmp_path, {**scenario, "faults": [fault], "options": options})

    applied = [e for e in stored.read_trace() if type(e) is Applied and e.node == "n2"]
    [index] = [event.index for event in applied if event.decision == "halt"]
    assert [event.decision for event in applied if event.index == index] == ["halt", "noop"]
    assert_guarantees_are_true(text, stored)


def test_the_figures_of_the_cluster_equal_naive_counts(tmp_path, thorough):
    """No fault is listed that the scenario could not make."""
    verdicts = Counter()

    @settings(max_examples=300 if thorough else 25)
    @given(
        faults=OF_THE_CLUSTER,
        seed=st.integers(0, 10_000),
        poison=st.sampled_from(["none", "rollback"]),
        aimed_kill=st.booleans(),
        aimed_power_loss=st.booleans(),
        halt_strike=st.sampled_from(["none", "kill-follower"]),
    )
    def check(*, faults, seed, poison, aimed_kill, aimed_power_loss, halt_strike):
        options = {"poison": poison, "halt_strike": halt_strike, "aimed_kill": aimed_kill}
        options |= {"aimed_power_loss": aimed_power_loss}
        options |= {"rollback": "new-row"} if poison == "rollback" else {}
        scenario = {"workload": "registry", "nodes": 3, "seed": seed, "time_limit_s": 3.0, **faults}
        text, stored = run(tmp_path, {**scenario, "options": options})
        verdicts[text.split()[0]] += 1
        also = ["kill"] * (aimed_kill or halt_strike != "none") + ["power loss"] * aimed_power_loss
        assert_faults_are_true(scenario, text, stored, also)
        if text.startswith("VALID"):
            assert_guarantees_are_true(text, stored)

    check()
    assert verdicts["VALID"] > verdicts.total() / 2
    assert not verdicts["INVALID"]


@pytest.mark.long("runs")
@pytest.mark.real
def test_the_figures_of_a_system_equal_naive_counts(tmp_path, thorough):
    """Each run of a system also ends with a power loss."""
    with chdir(tmp_path):
        assert main(["new", "system", "mydb"]) == 0

    @settings(max_examples=40 if thorough else 4, phases=[Phase.generate])
    @given(faults=OF_A_SYSTEM, seed=st.integers(0, 10_000))
    def check(faults, seed):
        for fault in faults.get("faults", ()):
            fault["targets"] = ["n1"]
        scenario = {
            "workload": "set",
            "system": "./mydb.py",
            "world": "sim",
            "seed": seed,
            **faults,
        }
        text, stored = run(tmp_path, {**scenario, "time_limit_s": 3.0, "rate": 10.0})
        assert_faults_are_true(scenario, text, stored, also=["power loss"])
        added = sum(op.type == "ok" and op.f == "add" for op in stored.read_history().operations)
        assert numbers("survived N element", text) == ([added] if text.startswith("VALID") else [])

    check()
