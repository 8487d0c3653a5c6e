"""The forms of format 1 that no archive has, each turned into today's form."""

import json

import msgspec
import pytest

from reprise.cluster.trace import Fault, Installed
from reprise.commands.campaign.nightly.list_progress import list_progress
from reprise.commands.campaign.subjects.known_names import known
from reprise.harness.checkers.signature import Cause, cause_in
from reprise.harness.migration.explorations import migrated_cause_file
from reprise.harness.migration.nights import migrated_observation
from reprise.harness.migration.runs import migrated_facts, migrated_project, migrated_results
from reprise.harness.records.cause_groups import group_of_one
from reprise.harness.records.journal_migration import observations_from_journal
from reprise.harness.records.night_causes import CauseMemory, after_night
from reprise.harness.records.night_evidence import Observation, SeenCause
from reprise.harness.records.night_folder import open_night
from reprise.harness.records.night_progress import EntryDone, EntryOutcome, RunLine
from reprise.harness.scenario import Drawn, Scenario, dump_scenario, load_scenario
from reprise.harness.store import NotARunFolder, RunFolder
from reprise.harness.version import FORMAT


@pytest.mark.parametrize(("rule", "valid"), [("lost", False), ("unknown", "unknown")])
def test_a_group_of_runs_gets_its_verdict_and_its_signature_from_its_text(rule, valid):
    """Only one that has failed is a violation."""
    group = {"cause": f"set: {rule}", "runs": 1, "seed": 3, "run": ""}

    search = migrated_results({"search": {"causes": [group]}})["search"]

    todays = group_of_one(Cause("set", rule), 3, "", valid=valid)
    assert search["causes"] == [msgspec.to_builtins(todays)]
    assert [found["invariant"] for found in search["violations"]] == ([] if valid else ["lost"])


def test_a_group_that_has_its_verdict_keeps_it():
    """A user's rule may be called "unknown"."""
    group = msgspec.to_builtins(group_of_one(Cause("mine", "unknown"), 0, ""))

    assert migrated_results({"search": {"causes": [group]}})["search"]["causes"] == [group]


def test_all_that_never_happened_in_a_search_is_a_gap():
    """The two were not told apart."""
    search = migrated_results({"search": {"never": ["no node had a pause"]}})["search"]

    assert search["gaps"] == ["no node had a pause"]


def test_the_second_name_of_the_checker_of_a_counter_is_dropped():
    """It would be a second cause."""
    checkers = {"counter": {"valid": False}, "linearizable": {"valid": False, "same_as": "counter"}}

    assert [*migrated_results({"checkers": checkers})["checkers"]] == ["counter"]


def test_an_unchecked_finding_has_a_signature_of_text():
    """A list could not even be hashed."""
    finding = {"checker": "mine", "invariant": 7, "message": ["lost"], "crash_point": None}

    (migrated,) = migrated_results({"evidence": [finding]})["evidence"]

    assert cause_in(migrated) == Cause("mine", "7", message="['lost']")


def test_faults_are_counted_without_what_undoes_them():
    """Kills had a fact of their own."""
    facts = {"kills": 2, "faults": {"pause": 1, "resume": 1, "heal": 3, "stop-flood": 1}}

    assert migrated_facts(facts)["faults_struck"] == {"kill": 2, "pause": 1}


@pytest.mark.parametrize("damage", [{"checkers": [1]}, {"search": {"causes": [{}]}}])
def test_results_that_format_1_never_had_are_damaged(tmp_path, damage):
    """The migration does not crash on them."""
    run = RunFolder(tmp_path)
    run.results.write_text(json.dumps({"valid": True, **damage}))

    with pytest.raises(NotARunFolder, match="is damaged"):
        run.read_results()


def test_events_that_lack_a_later_field_get_its_default(tmp_path):
    """These are a pause without an amount, and an installed snapshot without its sender."""
    run = RunFolder(tmp_path)
    run.trace.write_text(
        '["fault","pause","n5",838354645,"n5",0,0]\n'
        '["installed",16,17228923164115161685,2654568016,"n1",3,0]\n'
    )

    pause, install = run.read_trace()

    assert pause == Fault(at_ns=838354645, node="n5", incarnation=0, action="pause", target="n5")
    assert isinstance(install, Installed)
    assert (install.index, install.node, install.incarnation, install.sender) == (16, "n1", 3, "")


def test_a_stored_scenario_loses_the_options_that_are_gone():
    """Its other options stay, and its planned faults get today's names."""
    options = {"workload_rules": 4, "episodes_turn": 1, "keys": 3}
    drawn = Drawn(entries=("system: kill at create of a while receiving a snapshot",))
    stored = dump_scenario(Scenario(workload="set", system="etcd", options=options, drawn=drawn))

    scenario = load_scenario(stored, known())

    assert scenario.options == {"keys": 3}
    assert [*scenario.drawn.entries] == ["system: kill at create of a while installing a snapshot"]


def test_the_programs_of_a_project_are_known_by_their_first_bytes():
    """A project that has recorded none keeps that."""
    heads = {"run.sh": b"#!/b", "server": b"\x7fELF", "db.py": b"impo"}

    assert migrated_project({"files": heads}, heads.get)["executable"] == ["run.sh", "server"]
    assert migrated_project({"files": heads, "executable": []}, heads.get)["executable"] == []


@pytest.mark.parametrize(
    ("symptom", "message", "hang_s"),
    [("no end within 12 s", "", 12), ("lost", "", None), ("no end within 12 s", "its own", None)],
)
def test_a_hang_gets_its_time_from_its_symptom(symptom, message, hang_s):
    """A cause with a message has stored that time itself."""
    stored = {"cause": {"symptom": symptom, "message": message}}

    assert migrated_cause_file(stored)["cause"].get("hang_s") == hang_s


def test_a_night_without_observations_gets_them_from_its_journal(tmp_path):
    """Its run is gone, and its line has only the main cause."""
    night = open_night(tmp_path, "night", "", 100, "20260101T000000Z")
    about = {"world": "sim", "workload": "set", "words": "", "command": "", "report": "a/b/c.html"}
    line = RunLine(**about, seed=0, seeds=5, valid=False, wall_s=1.0, cause="set: lost")
    with night.writing() as journal:
        journal.write(EntryDone(0, EntryOutcome(state="done", wall_s=1.0, runs=(line,))))

    [observation] = observations_from_journal(night, {"sets": {"name": "sets", "search": "set"}})

    assert [(seen.signature, seen.is_partial) for seen in observation.seen] == [("set: lost", True)]
    assert (observation.entry, observation.search.runs) == ("sets", 5)


def test_a_cause_without_its_message_is_not_new_when_it_shows_with_one():
    """It keeps its first sighting. A further message is new in the night after that."""
    stored = {"entry": "db", "seen": [{"signature": "registry: replay-changes-nothing"}]}
    memory = after_night(
        CauseMemory(), "1", {}, [msgspec.convert(migrated_observation(stored), Observation)]
    )

    for night, message in [("2", "halted"), ("3", "changed")]:
        seen = SeenCause(cause=Cause("registry", "I1", message=message))
        memory = after_night(memory, night, {}, [Observation(entry="db", seen=(seen,))])

    assert [(cause.state, cause.first_seen.night) for cause in memory.causes] == [
        ("open", "1"),
        ("new", "3"),
    ]


def test_an_interrupted_night_of_format_1_is_left_as_it_is(tmp_path):
    """A new one begins, so that no folder has two formats."""
    old = open_night(tmp_path, "night", "", 100, "20260101T000000Z", inputs="same")
    old.journal.write_text('{"type":"began","at_s":100,"inputs":"same"}\n')

    new = open_night(tmp_path, "night", "", 101, "20260101T000001Z", inputs="same")

    assert new.path != old.path
    assert old.progress().seed == 100
    assert json.loads(new.journal.read_text())["format"] == FORMAT


def test_a_search_goes_on_with_the_faults_that_format_1_has_tried(tmp_path):
    """Their file is written in today's format only when the search has come further."""
    step = open_night(tmp_path, "night", "", 100, "20260101T000000Z").step(0)
    tried = {"everyday_faults_done": {"system: kill": 1}}
    list_progress(step, "db", 0)[1](tried)
    (step / "list-0.json").unlink()
    (file,) = tmp_path.glob("memory/night/lists/*.json")
    file.write_text(json.dumps(tried))

    progress, keep = list_progress(step, "db", 0)

    assert progress == json.loads(file.read_text()) == tried
    keep(tried)
    assert json.loads(file.read_text()) == {"progress": tried, "format": FORMAT}
