"""Promises in a user's file, run in virtual time against stores that are right or wrong."""

import json
import re
from types import SimpleNamespace

import pytest
from cheating_store import LOAD_S, MS, Data, Store, run_store

from reprise import Fail, Missing, Operation
from reprise.commands.campaign.judge.goals import Goals
from reprise.commands.campaign.judge.run_record import RunRecord
from reprise.commands.campaign.judge.verdict import judge
from reprise.commands.campaign.project.extensions import register
from reprise.commands.campaign.project.systems import load_system
from reprise.commands.campaign.systems.joint_scenarios import with_renamed
from reprise.commands.campaign.systems.supported_workloads import supported_workloads
from reprise.harness.checkers.run.answer_counts import used_up_kinds
from reprise.harness.checkers.signature import cause_in, rough_cause_in
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import Scenario
from reprise.harness.verdict import results
from reprise.nemesis.episodes.refusals import RefusalWatch, Refused
from reprise.reports.guarantees import guarantees
from reprise.workloads.catalogue import WORKLOADS
from reprise.workloads.on_systems import ON_SYSTEMS
from reprise.workloads.promise.results import restored, stored

pytestmark = pytest.mark.slow

HEAD = "from reprise import *\nclass Notes(Promise):"
NOTES = """
    write = operation(unique(), lambda random: random.randrange(99), weight=3)
    read = read(argument_of(write))
    @always(read)
    def is_found(self, found, key):
        saved = dict(call.args for call in self.acknowledged(self.write))[key]
        assert found == saved
"""
COUNTER = """
    increment = operation(range(1, 4))
    count = read()
"""


@pytest.fixture(autouse=True)
def own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    yield
    for table in (WORKLOADS, ON_SYSTEMS):
        table.pop("./notes.py", None)


@pytest.fixture
def run(tmp_path):
    def run_file(body, store=None, workload="./notes.py", head=HEAD, **options):
        (tmp_path / "notes.py").write_text(head + body)
        register([workload], [], tmp_path)
        return run_store(store or Store("honest"), workload, **options)[0]

    return run_file


def findings(judgement):
    return [finding for each in judgement.verdicts.values() for finding in each.evidence]


def causes(judgement):
    failed = [verdict for verdict in judgement.verdicts.values() if verdict.valid is False]
    return {rough_cause_in(found).words for verdict in failed for found in verdict.evidence}


@pytest.mark.parametrize("layout", ["single", "peers", "replicas", "followers"])
def test_a_correct_store_gets_a_tick_for_each_rule(run, layout):
    """Its methods are called like ours, and neither padding nor types of ours apply to them."""
    judgement = run(NOTES, Store("honest", layout=layout))

    assert judgement.valid is True, findings(judgement)
    evidence = dict(guarantees([results(judgement)]))["notes: is found"]
    assert re.fullmatch(r"\d+ calls of read, for \d+ acknowledged calls of write", evidence)


@pytest.mark.parametrize("moved", ["", "\n\n"])
def test_each_assert_of_a_rule_is_a_cause(run, moved):
    """One that fails early hides none that fails later, even with an equal condition."""
    rule = """
    @always(count)
    def is_small(self, count):
        wrong = count < 20
        assert not wrong, f"only {count}"
        wrong = count >= 20
        assert not wrong
        assert count >= 0
"""
    judgement = run(moved + COUNTER + rule)

    assert [cause_in(finding).words for finding in findings(judgement)] == [
        "notes: is-small (assert not wrong)",
        "notes: is-small (assert not wrong [2])",
    ]


@pytest.mark.parametrize(
    ("body", "entry", "valid"),
    [
        ("assert count < 0|assert count < -1", " (assert count < 0)", "unknown"),
        ("assert count < 0|self.compare(count)", " (assert count < 0)", "unknown"),
        ("assert count < 0|self.Audit().check(count)", " (assert count < 0)", "unknown"),
        ("it = self.Audit()|assert count < 0|it.check(count)", " (assert count < 0)", "unknown"),
        ("assert count < 0|[*map(self.compare, [count])]", " (assert count < 0)", "unknown"),
        ("assert count < 0|print(self.Audit())", " (assert count < 0)", "unknown"),
        ("for one in 1, 0:|  assert one|  assert count < 0", " (assert count < 0)", "unknown"),
        ("assert count >= 0|assert count < 0", " (assert count < 0)", True),
        ("for _ in 1, 2:|  assert count < 0", " (assert count < 0)", "unknown"),
        (
            "assert self.compare(count)",
            " (assert self.compare(count) > assert count < -1)",
            "unknown",
        ),
        ("self.compare(count)", " (self.compare(count) > assert count < -1)", "unknown"),
        ("if count >= 0:|  assert count < 0|assert count", " (assert count < 0)", "unknown"),
        ("try:|  assert count < 0|finally:|  pass", " (assert count < 0)", "unknown"),
        ("if count < 0:|  assert count|else:|  assert count < 0", " (assert count < 0)", True),
        ("assert count < 0|assert count < -1", "", True),
    ],
)
def test_an_accepted_assert_passes_only_as_the_last_statement_of_its_rule(run, body, entry, valid):
    """An entry for the whole rule accepts the other too."""
    rule = """
    class Audit:
        def check(self, count):
            [self.check_one(one) for one in [count]]
        def check_one(self, count):
            assert count < -1
    def compare(self, count):
        assert count < -1
    @always(count)
    def is_small(self, count):
        """ + body.replace("|", "\n        ")
    result = results(run(COUNTER + rule, accept=(f"notes: is-small{entry}",)))

    assert result.valid == valid
    if valid is not True:
        assert result.blocks_pass
        assert "split the rule" in result.evidence[0]["what"]


class LosesOneKey(Store):
    """At one node, and only when the load is over."""

    def answer_at(self, node, now_ns, method, arguments):
        if (node, method, *arguments) == ("n3", "read", 700_005) and now_ns > LOAD_S * 1e9:
            return self.instead()
        return super().answer_at(node, now_ns, method, arguments)

    def instead(self):
        return None


class RefusesOneKey(LosesOneKey):
    """The same with an error."""

    def instead(self):
        raise Fail("broken")


@pytest.mark.parametrize(
    ("kind", "cause", "words"),
    [
        (LosesOneKey, "notes: is-found", "notes.py:8: assert found == saved, where found = None"),
        (RefusesOneKey, "read-back: data-is-readable", "read(700005) failed at n3"),
    ],
)
@pytest.mark.parametrize("workload", ["./notes.py", "./notes.py+counter+jobs"])
def test_every_key_is_read_back_through_every_node(run, kind, cause, words, workload):
    """The cause is the same in a joint run."""
    judgement = run(NOTES, kind("honest", layout="peers"), workload)

    assert causes(judgement) == {cause}
    assert words in findings(judgement)[0]["what"]


@pytest.mark.parametrize(
    ("habit", "broken"),
    [("honest", set()), ("lags", {"notes: fresh"}), ("twice", {"notes: bounded"})],
)
def test_a_rule_sees_the_calls_of_its_moment(run, habit, broken):
    """Concurrent calls and those of unknown outcome are possible, but not acknowledged."""
    rules = """
    @always(count)
    def fresh(self, count):
        assert count >= sum(call.args[0] for call in self.acknowledged(self.increment))
    @always(count)
    def bounded(self, count):
        assert count <= sum(call.args[0] for call in self.possible(self.increment))
"""
    judgement = run(COUNTER + rules, Store(habit))

    assert causes(judgement) == broken
    assert judgement.valid is (not broken)


def test_a_call_is_not_among_its_own_possible_ones(run):
    """Results can also be the arguments of later calls, and a promise needs no read."""
    body = """
    acquire = operation()
    release = operation(result_of(acquire))
    @always(acquire)
    def is_new(self, token):
        assert token is None or token not in [call.result for call in self.possible(self.acquire)]
    @always(release)
    def was_granted(self, _, token):
        assert token and token in [call.result for call in self.acknowledged(self.acquire)]
"""
    assert run(body).valid is True


def test_a_read_whose_write_was_shrunk_away_is_not_sent(run):
    """It would fail on a correct store. So the rule is never evaluated, which is no pass."""
    judgement = run(NOTES, exact_operations=[{"f": "read", "value": {"args": [5], "read": True}}])

    assert judgement.verdicts["notes"].valid == "unknown"
    assert not causes(judgement)


@pytest.mark.parametrize("decorator", ["always", "eventually"])
@pytest.mark.parametrize(
    ("line", "words"),
    [("count.size", "notes.py:7: AttributeError"), ("return count < 0", "must use assert")],
)
def test_a_defective_rule_is_no_pass(run, decorator, line, words):
    """Nor is it a finding about the system."""
    judgement = run(f"{COUNTER}    @{decorator}(count)\n    def rule(self, count):\n        {line}")

    assert judgement.valid == "unknown"
    assert words in findings(judgement)[0]["what"]
    assert findings(judgement)[0]["blocks_pass"]


PAYMENTS = """
    increment = operation([1])
    add = operation(result_of(increment))
    elements = read()
    @always(elements)
    def is_kept(self, elements):
        assert {call.args[0] for call in self.acknowledged(self.add)} <= {*elements}
    @always(add)
    def is_quiet(self, answer):
        assert answer is None
"""


def search_of(*judgements):
    records = [
        RunRecord(seed, judgement.valid, "", judgement.facts, 0.0)
        for seed, judgement in enumerate(judgements)
    ]
    return judge(Goals(), records, 1.0)


def test_a_kind_that_never_ran_earns_no_tick_and_no_pass_of_a_search(run):
    """The run only names it. One seed in which it ran is enough."""

    class Returns(Data):
        def increment(self, _amount):
            return self.now_ns

    without, whole = run(PAYMENTS), run(PAYMENTS, Store("honest", Returns))

    idle = [words for words, evidence in guarantees([results(without)]) if not evidence]
    assert idle == ["notes: is kept", "notes: is quiet", "notes: the operation add"]
    assert search_of(without).reasons == [
        "notes: `add` needs the result of `increment`, which returns nothing"
    ]
    assert all(evidence for _, evidence in guarantees([results(whole)]))
    assert search_of(without, whole).valid is True


def test_a_kind_that_needs_another_first_works_again(run):
    """Each order is paid or cancelled once; most such calls are refused with good reason."""

    class Once(Data):
        def enqueue(self, order):
            if order in self.queue:
                raise Fail("closed")
            super().enqueue(order)

        add = enqueue

    closing = "    add = operation(argument_of(write))\n    enqueue = operation(argument_of(write))"

    assert run(NOTES + closing, Store("honest", Once)).valid is True


@pytest.mark.parametrize("workload", ["register", "register+watch+jobs"])
def test_a_kind_that_stops_with_the_last_fault_is_a_cause(workload):
    """Only the ending can see that."""

    class Stops(Data):
        def cas(self, *arguments):
            if self.now_ns > LOAD_S * 1e9:
                raise Fail("broken")
            return super().cas(*arguments)

    assert causes(run_store(Store("honest", Stops), workload)[0]) == {"writes: works-again (cas)"}


@pytest.mark.parametrize(
    ("stuck_s", "refusals", "valid"),
    [
        (1e6, [], "unknown"),
        (1e6, ["being changed"], True),
        (LOAD_S / 2 + 2, [], True),
    ],
)
def test_a_listed_value_that_fails_to_the_end_forbids_a_pass(run, stuck_s, refusals, valid):
    """The write works for the other values. A declared refusal is an answer."""

    class Locks(Data):
        def increment(self, amount):
            since_s = self.now_ns / 1e9 - LOAD_S / 2
            if amount == 2 and 0 < since_s < stuck_s:
                raise Fail("being changed")
            return super().increment(amount)

    body = f"""
    increment = operation([1, 2, 3], refusals={refusals})
    count = read()
    @always(count)
    def is_counted(self, count):
        assert count >= 0
"""
    result = results(run(body, Store("honest", Locks)))

    assert result.valid == valid
    if valid is not True:
        assert result.blocks_pass
        assert "`increment` had worked with 2 as argument 1" in result.evidence[0]["what"]
        assert "being changed" in result.evidence[0]["what"]


@pytest.mark.parametrize(("stuck", "valid"), [(None, True), (2, "unknown")])
def test_a_followers_refusal_says_nothing_about_a_listed_value(run, stuck, valid):
    """The ending has no time to take every value to the leader."""

    class Locks(Data):
        def increment(self, amount):
            if amount == stuck and self.now_ns / 1e9 > LOAD_S / 2:
                raise Fail("being changed")
            return super().increment(amount)

    body = """
    increment = operation(range(1, 13), weight=5)
    count = read()
    @always(count)
    def is_counted(self, count):
        assert count >= 0
"""

    assert results(run(body, Store("honest", Locks, "replicas"))).valid == valid


def test_one_good_answer_among_stale_ones_is_not_enough():
    """One of two caches is empty for ever."""

    class HalfStale(Data):
        def effects(self):
            self.sum += 1
            return super().effects() if self.sum % 2 else []

    judgement, _ = run_store(Store("honest", HalfStale), "jobs")

    assert "after the rule had held" in findings(judgement)[0]["what"]
    assert judgement.valid is False


def test_new_work_may_break_an_eventual_rule_for_a_while(run):
    """The write of the ending fills the queue again."""

    class Works(Data):
        def increment(self, _amount):
            self.held_until_ns = self.now_ns + 500 * MS

        def count(self):
            return int(self.now_ns < self.held_until_ns)

    rule = "    @eventually(count)\n    def is_empty(self, count):\n        assert not count"

    assert run(COUNTER + rule, Store("honest", Works)).valid is True


@pytest.mark.parametrize(
    ("condition", "valid"),
    [
        ("{call.args[0] for call in self.acknowledged(self.add)} <= {*found}", False),
        ("found", True),
    ],
)
@pytest.mark.parametrize("number", [1, 5])
def test_finished_work_must_not_vanish_even_once(run, condition, valid, number):
    """A rule that does not rest on acknowledged calls may be broken by work that begins late."""
    reads = iter(range(10**6))

    class Blinks(Data):
        def elements(self):
            return [] if next(reads) == number else super().elements()

    body = f"""
    add = operation(unique())
    elements = read(weight=0)
    @eventually(elements)
    def is_done(self, found):
        assert {condition}
"""
    judgement = run(body, Store("honest", Blinks))

    assert judgement.valid is valid
    assert valid or "; it fails for 700" in findings(judgement)[0]["what"]
    assert next(reads) > number


def test_a_new_write_may_make_an_old_item_pending_again(run):
    """It is indexed anew."""

    class Indexes(Data):
        def write(self, key, _value):
            self.values[key] = self.now_ns + 500 * MS

        def elements(self):
            return [key for key, ready_ns in self.values.items() if ready_ns < self.now_ns]

    body = """
    write = operation(["a", "b"], unique())
    elements = read()
    @eventually(elements)
    def is_indexed(self, keys):
        assert {call.args[0] for call in self.acknowledged(self.write)} <= {*keys}
"""
    assert run(body, Store("honest", Indexes)).valid is True


@pytest.mark.parametrize(
    ("lag_ms", "work_ms", "valid"), [(5, 50, True), (20, 50, True), (20, 10**9, False)]
)
def test_work_may_begin_after_the_first_good_answer(run, lag_ms, work_ms, valid):
    """But it must end."""

    class Transfers(Data):
        def increment(self, _amount):
            if self.now_ns > LOAD_S * 1e9:
                self.queue.append(self.now_ns + lag_ms * MS)

        def count(self):
            return sum(0 < self.now_ns - began_ns < work_ms * MS for began_ns in self.queue)

    rule = "    @eventually(count)\n    def is_idle(self, count):\n        assert not count"

    assert run(COUNTER + rule, Store("honest", Transfers)).valid is valid


@pytest.mark.parametrize(
    ("until_ms", "declared", "at_last", "valid"),
    [
        (LOAD_S * 900, ["sold out"], "sold out", True),
        (LOAD_S * 900, [], "sold out", "unknown"),
        (LOAD_S * 900, ["sold out"], "read-only", "unknown"),
        (100, [], "sold out", True),
        (100, [], "read-only", "unknown"),
    ],
)
def test_a_refusal_may_last_if_it_is_declared_or_older_than_the_faults(
    run, until_ms, declared, at_last, valid
):
    """That excuses no other refusal."""

    class Seats(Data):
        def increment(self, _amount):
            if self.now_ns > until_ms * MS:
                reason = at_last if self.now_ns > LOAD_S * 1e9 else "sold out"
                raise Fail(f"POST /seats/{self.now_ns}: 409 {reason}")

    body = f"""
    increment = operation([1], weight=5, refusals={declared})
    count = read()
    @always(count)
    def anything(self, count): pass
"""
    judgement = run(body, Store("honest", Seats))

    assert judgement.valid == valid
    assert valid is True or "refusals=[" in findings(judgement)[0]["what"]
    used_up = [used.kind for used in used_up_kinds([results(judgement).facts])]
    assert used_up == (["increment"] if valid is True and not declared else [])


def test_what_was_deleted_may_be_missing_until_it_is_written_again(run):
    """A write in between explains the later answer."""

    class Strict(Data):
        def read(self, key):
            if self.values.get(key) is None and self.now_ns < 600 * MS:
                raise Missing("no such key")
            return self.values.get(key)

    body = """
    write = operation(["a"], unique())
    delete = operation(["a"])
    read = read(["a"])
    @always(read)
    def anything(self, found): pass
"""
    assert run(body, Store("honest", Strict)).valid is True


@pytest.mark.parametrize("calls", ["acknowledged", "possible"])
def test_a_rule_cannot_change_the_history(run, calls):
    """The next evaluation sees the arguments as they were sent."""
    body = f"""
    write = operation(["a"], [{{"items": [1]}}])
    @always(write)
    def empties(self, _):
        for call in self.{calls}(self.write):
            assert call.args[1]["items"].pop() == 1
"""
    assert run(body).valid is True


@pytest.mark.parametrize(
    ("lines", "words"),
    [
        ("put = operation(7)", "py:5: .*cannot be drawn from 7"),
        ("put = operation(unique)", "py:5: .*cannot be drawn from"),
        ("put = operation([b'x'])", "py:5: .*cannot be an argument"),
        ("put = operation(key=[1])", "py:5: .*by position"),
        ("put = operation(weight=0)", "py:5: .*weight must be"),
        ("put = operation(refusals=[409])", "py:5: .*must be texts"),
        ("get = read(refusals=['no'])", "py:5: .*a read has no refusals"),
        ("get = read(unique())", "py:5: .*use argument_of"),
        ("get = read(argument_of(increment, 1))", "py:5: .*no argument at position 1"),
        ("@always\n    def rule(self): pass", r"py:5: .*write @always\(name\)"),
        ("@always(count)\n    def rule(self): pass", "py:5: .*must take self, the answer"),
        ("@always(count)\n    async def rule(self, _): pass", "py:5: .*plain method"),
        ("@eventually(increment)\n    def rule(self, _): pass", "py:5: .*declared by read"),
        ("@operation()\n    def put(self): pass", "py:5: .*is no decorator"),
        ("model = dict", "py:2: .*needs a method increment"),
        ("class model:\n        items = []", "py:2: .*would share model.items"),
        ("key = operation()", "py:2: .*uses the name key"),
        ("put = operation", "py:2: .*brackets"),
        ("", "checks nothing"),
        ("\nclass Other(Promise): pass", "several promises"),
    ],
)
def test_a_mistake_is_told_before_the_run(run, lines, words):
    """One in a declaration has its line."""
    with pytest.raises(UserMistake, match=words):
        run(f"{COUNTER}    {lines}")


def test_a_function_that_fails_in_a_later_draw_is_told_with_its_line(run):
    """It is no internal error."""
    with pytest.raises(UserMistake, match=r"^\S*notes.py:3: ZeroDivisionError"):
        run(NOTES.replace("random.randrange(99)", "1 // random.randrange(4)"))


def test_a_result_has_its_types_after_the_file_of_a_history():
    """A run that was cut off is judged from there."""
    result = [{1: (2, b"\xff")}, {"a", frozenset({1})}, {"$set": [1]}, {"a": {}}, None]

    assert restored(json.loads(json.dumps(stored(result)))) == result
    with pytest.raises(TypeError, match="returned a range"):
        stored([range(2)])


def test_workloads_with_a_method_in_common_are_not_joined(run):
    """Each would take the other's data for invented."""
    with pytest.raises(UserMistake, match="both call read"):
        run(NOTES, workload="register+./notes.py")


def test_a_system_in_toml_names_its_promise(tmp_path):
    """The file is found beside the system, and replaces the workloads that share its methods."""
    folder = tmp_path / "project"
    folder.mkdir()
    (folder / "notes.py").write_text(HEAD + NOTES)
    keys = 'command = ["true"]\nport = 1\nprotocol = "redis"\nworkloads = ["./notes.py"]'
    (folder / "db.toml").write_text(f"[system]\n{keys}")

    scenario = Scenario(workload="", system=str(folder / "db.toml"))
    found = supported_workloads(scenario, load_system(scenario.system), None)

    assert found == ["./notes.py"]


def test_a_file_of_a_joint_run_can_be_renamed():
    """A regression test names it relative to its project."""
    options = {"/p/a.py.size": 1, "exact_operations": [{"f": "/p/a.py/put"}, {"f": "set/add"}]}

    moved = with_renamed(Scenario(workload="set+/p/a.py", options=options), "/p/a.py", "./a.py")

    assert moved.workload == "set+./a.py"
    assert moved.options["./a.py.size"] == 1
    assert moved.options["exact_operations"] == [{"f": "./a.py/put"}, {"f": "set/add"}]


def test_a_generator_of_python_loses_no_element(run):
    """The run asks for more operations than it sends."""
    store = Store("honest")
    text = """from itertools import count
from reprise import Workload
def workload(options):
    return Workload(name="n", generator=({"f": "add", "value": n} for n in count()))
"""
    judgement = run("", store, head=text)

    assert len(store.calls) > 50
    assert sorted(call.arguments[0] for call in store.calls) == [*range(len(store.calls))]
    assert "final_generator" in findings(judgement)[0]["what"]


@pytest.mark.parametrize(("job_ms", "valid"), [(50, True), (500, "unknown")])
def test_a_backlog_of_jobs_is_no_finding(job_ms, valid):
    """The worker needs several recovery timeouts, or more than the run waits."""

    class Slow(Data):
        def effects(self):
            return super().effects()[: self.now_ns // (job_ms * MS)]

    assert run_store(Store("honest", Slow), "jobs")[0].valid == valid


def test_a_worker_that_dies_with_nothing_to_do_is_found():
    """Only the job of the ending shows that."""

    class Dies(Store):
        def end_load(self, _now_ns):
            self.data.submit = lambda _job: None

    judgement, _ = run_store(Dies("honest"), "jobs")

    assert causes(judgement) == {"jobs: every-acknowledged-job-takes-effect"}


@pytest.mark.parametrize(("settle_s", "recovery_s"), [(20, 1), (0, 20)])
def test_a_late_second_effect_is_found(settle_s, recovery_s, monkeypatch):
    """All jobs are done before a lease ends. Without settle_s, the recovery timeout counts."""

    class Redelivers(Data):
        def effects(self):
            return super().effects() + [700_001] * (self.now_ns > 20e9)

    monkeypatch.setattr("cheating_store.Described.settle_s", settle_s)
    monkeypatch.setattr("cheating_store.Described.recovery_timeout_s", recovery_s)
    monkeypatch.setattr("reprise.workloads.promise.load._has_faults", lambda _trace: True)

    judgement, _ = run_store(Store("honest", Redelivers), "jobs")

    assert causes(judgement) == {"jobs: no-job-takes-effect-twice"}


@pytest.mark.parametrize(("effects", "lasting"), [([1], [Refused("jobs")]), ([1, 2], [])])
def test_an_episode_waits_for_a_stuck_worker(effects, lasting):
    """The next crash might cure it. Any further effect shows that it works."""
    refusals = RefusalWatch(has_jobs=True)
    for f, value in [
        ("effects", {"args": [], "read": True, "result": [1]}),
        ("submit", {"args": [3], "result": None}),
        ("effects", {"args": [], "read": True, "result": effects}),
    ]:
        for kind in ("invoke", "ok"):
            refusals.see(Operation(time_ns=1, type=kind, f=f, value=value))

    assert [*refusals.lasting([], 0)] == lasting


def test_no_promise_passes_if_python_skips_asserts(monkeypatch):
    """Images and CI jobs may set PYTHONOPTIMIZE, under which every rule would hold."""
    optimizing = SimpleNamespace(flags=SimpleNamespace(optimize=1))
    monkeypatch.setattr("reprise.workloads.promise.checker.sys", optimizing)

    judgement, _ = run_store(Store("honest"), "jobs")

    assert results(judgement).blocks_pass
    assert "PYTHONOPTIMIZE" in findings(judgement)[0]["what"]


def test_lost_jobs_do_not_hide_that_no_further_job_is_taken():
    """A user who accepts the first cause must still see the second."""

    class Breaks(Store):
        def answer_at(self, node, now_ns, method, arguments):
            if now_ns <= LOAD_S * 1e9:
                return super().answer_at(node, now_ns, method, arguments)
            if method == "submit":
                raise Fail("read-only")
            return []

    judgement, _ = run_store(Breaks("honest"), "jobs")

    assert causes(judgement) == {
        "jobs: every-acknowledged-job-takes-effect",
        "writes: takes-writes",
    }


@pytest.mark.parametrize(
    ("operation", "line", "valid", "blocks_pass"),
    [
        ("count", "pass", True, False),
        ("count", "answer.size", "unknown", True),
        ("add", "pass", "unknown", False),
    ],
)
def test_an_accepted_rule_earns_no_pass_for_another(run, operation, line, valid, blocks_pass):
    """A rule that is defective, or was never evaluated, still makes a search unknown."""
    rules = f"""
    add = operation({"result_of(increment)" if operation == "add" else "unique()"})
    @always(count)
    def known(self, count):
        assert count == 0
    @always({operation})
    def other(self, answer):
        {line}
"""
    judgement = run(COUNTER + rules, accept=("notes: known",))

    assert (search_of(judgement).valid, results(judgement).blocks_pass) == (valid, blocks_pass)
