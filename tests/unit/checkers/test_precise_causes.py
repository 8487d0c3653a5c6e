"""A crash is known by its error and its place, and a signature without the place matches any."""

import io
import json
import traceback

import msgspec
import pytest
from msgspec.structs import asdict, replace

from reprise.cluster.backtraces import LoggedCrash, crash_behind
from reprise.cluster.error_line import CAUGHT, error_line_of, signed_message
from reprise.cluster.systems.system import System
from reprise.cluster.trace import Backtrace, ExitExcused, Logged, Repaired, Stopped
from reprise.cluster.worlds.system.log_search import find_matches
from reprise.cluster.worlds.system.node import backtrace_of
from reprise.commands.campaign.explore.program.accepted import AcceptedCauses, complete_entries
from reprise.commands.campaign.explore.program.workplace import StepEnding
from reprise.harness.checkers.acceptance import Acceptance
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.run.logged_errors import LoggedErrors
from reprise.harness.checkers.run.rejoin import Rejoin
from reprise.harness.checkers.run.unexpected_exits import UnexpectedExits
from reprise.harness.checkers.signature import EXPLORE, Cause
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.migration.nights import migrated_observation
from reprise.harness.records.crash_causes import REORDERED, CrashCause
from reprise.harness.records.failure_cause import findings_of, main_cause, signatures_of
from reprise.harness.records.night_causes import CauseMemory, after_night
from reprise.harness.records.night_evidence import Observation, SeenCause, TestedProgram
from reprise.harness.verdict import judge, results

ROUGH = "errors: no-unexpected-failure (panic: no row)"
IN_PAY, IN_SHIP = (f"{ROUGH[:-1]}, in main.{name})" for name in ("pay", "ship"))


def exit_in(place, incarnation=1):
    at = {"at_ns": incarnation, "node": "n1", "incarnation": incarnation}
    ending = Stopped(**at, cause="error", exit_code=2, message="panic: no row")
    return [backtrace_of(ending, LoggedCrash(ending.message, f"main.{place}")), ending]


def judged(trace, entries=(), down=()):
    wait = Operation(process=NEMESIS, type="info", f="catch-up", time_ns=99)
    history = [wait, replace(wait, value={"behind": dict.fromkeys(down, "it is down")})]
    run = Run(nodes=("n1",), history=history, trace=trace, options={}, final_state={})
    checkers = [UnexpectedExits(), LoggedErrors(), Rejoin(1)]
    return results(
        judge(checkers, run, stimuli={}, harness_facts={}, acceptance=Acceptance(entries))
    )


def test_an_entry_accepts_its_error_only_at_its_place():
    """One without a place accepts both, and is named so that it can be replaced."""
    trace = [*exit_in("pay"), *exit_in("ship", 2)]

    assert signatures_of(judged(trace, [IN_PAY])) == [IN_SHIP]
    assert [
        (sighting.is_accepted, sighting.entry, sighting.rough_entry)
        for sighting in judged(trace, [ROUGH]).sightings
    ] == [
        (True, IN_PAY, ROUGH),
        (True, IN_SHIP, ROUGH),
    ]


def test_a_replay_finds_the_cause_of_a_run_without_places():
    """A cause with a place is found only there."""
    now = judged(exit_in("pay"))

    assert findings_of(main_cause(judged(exit_in("pay")[1:])), now)
    assert not findings_of(main_cause(judged(exit_in("ship"))), now)


def test_a_panic_that_was_survived_does_not_hide_behind_the_fatal_one():
    """The line of the fatal one is no further cause."""
    panic = b"panic: no row\n\ngoroutine 1 [running]:\nmain.%s()\n\t/shop.go:7\n"
    log, trace = panic % b"ship" + panic % b"pay", exit_in("pay")
    for line, error, crash in find_matches(io.BytesIO(log), len(log), System.log_errors):
        logged = Logged(at_ns=1, node="n1", incarnation=1, line=line, error=error)
        trace += [backtrace_of(logged, crash), logged]

    assert signatures_of(judged(trace)) == [IN_PAY, IN_SHIP.replace("errors", "log")]


def test_a_survived_error_with_another_root_does_not_hide_behind_the_fatal_one():
    """Both have the same line and the same place."""
    logged = Logged(at_ns=1, node="n1", incarnation=1, line="panic: no row")
    trace = [*exit_in("pay"), backtrace_of(logged, LoggedCrash("bad index", "main.pay")), logged]

    assert signatures_of(judged(trace, [IN_PAY])) == [
        "log: no-unexpected-failure (bad index, in main.pay)"
    ]


@pytest.mark.parametrize(("line", "causes"), [("panic: no row", 0), ("panic: no page", 1)])
def test_a_panic_that_a_kill_cuts_short_is_no_further_cause(line, causes):
    """One with other words is."""
    whole = Logged(at_ns=1, node="n1", incarnation=1, line="panic: no row")
    trace = [*exit_in("pay"), backtrace_of(whole, LoggedCrash(whole.line, "main.pay")), whole]
    trace.append(replace(whole, incarnation=2, line=line))

    assert sum(not sighting.is_accepted for sighting in judged(trace, [IN_PAY]).sightings) == causes


def test_a_refusal_that_its_repair_does_not_cure_needs_an_entry_of_its_own():
    """One that is cured needs none, even if that takes two tries."""
    trace = [*exit_in("pay"), Repaired(at_ns=1, node="n1", incarnation=1), *exit_in("pay", 2)]
    uncured = "rejoin: repair-cures (panic: no row, in main.pay)"

    assert signatures_of(judged(trace, [IN_PAY], down=["n1"])) == [uncured]
    assert judged(trace, [IN_PAY, uncured], down=["n1"]).valid == "unknown"
    assert all(sighting.is_accepted for sighting in judged(trace, [IN_PAY]).sightings)


def read_index():
    json.loads("")


def passes_on():
    try:
        read_index()
    except ValueError:
        raise RuntimeError("no store")  # noqa: B904 - as users write it


def fails_in_its_handler():
    try:
        read_index()
    except ValueError:
        [].pop()


def groups():
    try:
        read_index()
    except ValueError as error:
        raise ExceptionGroup("errors in tasks", [error]) from None


def log_of(program):
    with pytest.raises((RuntimeError, IndexError, ExceptionGroup)) as caught:
        program()
    return "".join(traceback.format_exception(caught.value))


@pytest.mark.parametrize(
    ("program", "place"),
    [
        (passes_on, "read_index"),
        (groups, "read_index"),
        (fails_in_its_handler, "fails_in_its_handler"),
    ],
)
def test_the_root_is_the_error_that_was_passed_on(program, place):
    """An accident in a handler is a bug of its own."""
    log = log_of(program)

    assert crash_behind(error_line_of(log), log).place == place


@pytest.mark.parametrize("token", ["BvZZzQ_x7kPq-yHNbdgw", "qzkxvbnwjhgt", "aGVs+G8/d29ybGQxMg=="])
def test_a_random_token_is_left_out(token):
    """The word before it stays."""
    assert signed_message(f"no order_{token} here") == "no order_N here"


@pytest.mark.parametrize("name", ["acquireLock", "EADDRINUSE", "pg_xact", "getUserById", "XMLHttp"])
def test_a_name_is_no_token(name):
    """Two names must stay two causes."""
    assert signed_message(f"no {name} here") == f"no {name} here"


def test_explore_tells_roots_apart_and_renews_an_older_entry(tmp_path):
    """Until then that entry accepts what it did."""
    symptom = StepEnding(1, log_of(passes_on), 1.0).symptom
    about = {"entry": "reordered: log", "signature": symptom.cause}
    cause = CrashCause(kind=REORDERED, symptom="", story=[], advice="", **about)
    cause.message, cause.rough_message = symptom.message, symptom.rough_message
    complete_entries([cause])
    file = tmp_path / "known.txt"
    file.write_text("reordered: log; message: RuntimeError: no store\n")

    assert AcceptedCauses(file, renewed=False).mark([cause], complete=True) == []
    assert cause.accepted
    AcceptedCauses(file, renewed=True).mark([cause], complete=True)
    assert file.read_text() == f"{cause.entry}\n"
    assert cause.entry.endswith(", in read_index")


PANIC = Cause("errors", "L1", message="panic: no row")
FIELDS = {
    ROUGH: {"cause": PANIC},
    IN_PAY: {"cause": replace(PANIC, place="main.pay")},
    IN_SHIP: {"cause": replace(PANIC, place="main.ship")},
}


@pytest.mark.parametrize(
    "cause",
    [
        PANIC,
        Cause("mine: two", "sums (of all)", message="off (by N), after a while"),
        Cause("mine", "replicas-agree"),
        Cause(EXPLORE, "reordered: write (log) (2)", message="KeyError: 'a'"),
    ],
)
def test_a_cause_that_was_stored_as_text_is_the_typed_one_of_the_next_night(cause):
    """That holds even if the text does not tell where its parts end."""
    memory = CauseMemory()
    for night, stored in enumerate([{"signature": cause.words}, {"cause": asdict(cause)}]):
        migrated = migrated_observation({"entry": "shop", "seen": [stored]})
        tonight = msgspec.convert(migrated, Observation)
        memory = after_night(memory, str(night), {"shop": "valid"}, [tonight])
        memory = msgspec.json.decode(msgspec.json.encode(memory), type=CauseMemory)

    assert [(cause.example.cause, cause.state) for cause in memory.causes] == [(cause, "open")]


def test_an_older_entry_of_explore_accepts_its_cause_in_a_night_that_misses_it():
    """Without the entry it is open."""
    rough = Cause(EXPLORE, "reordered: log", message="no store")
    cause = replace(rough, place="read_index")
    seen = SeenCause(cause=cause, is_accepted=True, accept_lines=(cause.words,))
    memory = after_night(CauseMemory(), "1", {}, [Observation(entry="shop", seen=(seen,))])

    for accept, state in [((rough.words,), "accepted"), ((), "open")]:
        later = after_night(memory, "2", {}, [Observation(entry="shop", accept=accept)])
        assert [cause.state for cause in later.causes] == [state]


def states_after(*nights, accept=()):
    """Each night is the version of the program, and the signatures that it has shown."""
    memory = CauseMemory()
    for number, (version, *signatures) in enumerate(nights):
        seen = tuple(
            SeenCause(
                **FIELDS[signature],
                world="sim",
                accept_lines=(signature,),
                is_accepted=bool(accept),
            )
            for signature in signatures
        )
        tonight = Observation(
            entry="shop", program=TestedProgram({"shop": version}), seen=seen, accept=accept
        )
        memory = after_night(memory, str(number), {"shop": "valid"}, [tonight])
    return {cause.signature: cause.state for cause in memory.causes}


def test_an_upgrade_makes_no_known_cause_new():
    """A further place is new only once the cause has got its own."""
    both_open = {IN_PAY: "open", IN_SHIP: "open"}

    assert states_after(("1", ROUGH), ("1", IN_PAY, IN_SHIP)) == both_open
    assert states_after(("1", ROUGH), ("1", IN_PAY), ("2", IN_PAY, IN_SHIP))[IN_SHIP] == "new"


@pytest.mark.parametrize("entry", [ROUGH, IN_PAY])
def test_an_accepted_cause_stays_accepted_after_an_upgrade(entry):
    """That holds with the old line and with the new, also in a night that misses it."""
    assert states_after(("1", ROUGH), ("1", IN_PAY), ("1",), accept=(entry,)) == {
        IN_PAY: "accepted"
    }


def test_an_allowed_exit_does_not_hide_the_thread_that_had_died_before_it():
    """The signature of the exit names that error, but the exit is not about it."""
    at = {"at_ns": 1, "node": "n1", "incarnation": 1}
    logged = Logged(**at, line="Exception in thread relay: KeyError: 1", error="KeyError: 1")
    ending = Stopped(**at, cause="error", exit_code=1, message="INFO lease lost")
    crash = LoggedCrash(f"lease lost{CAUGHT}KeyError: 1", "relay")
    trace = [logged, backtrace_of(ending, crash), ending, ExitExcused(**at, needed="db")]

    assert signatures_of(judged(trace)) == ["log: no-unexpected-failure (KeyError: N)"]


def test_a_survived_crash_does_not_become_the_exit_whose_line_it_contains():
    """Otherwise the entry for a harmless exit would accept it."""
    at = {"at_ns": 1, "node": "n1", "incarnation": 1}
    error = "AssertionError: acked after it was closed"
    ending = Stopped(**at, cause="error", exit_code=1, message="INFO closed")
    crash = Backtrace(**at, error=error, place="ack", is_fatal=False)

    found = judged(
        [crash, Logged(**at, line=error), ending], ["errors: no-unexpected-failure (closed)"]
    )

    assert signatures_of(found) == [f"log: no-unexpected-failure ({error}, in ack)"]
