"""Render a run as one self-contained HTML page.

The page contains the charts' data as one JSON object, which the scripts in `reports/assets` draw.
Verdict, findings, logs, diagrams and facts are plain HTML, so that they can be read and
searched without a script.
"""

import os
import sys
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import cache, partial
from pathlib import Path
from typing import Any, Final
from zlib import crc32

import msgspec
from jinja2 import Environment, FileSystemBytecodeCache, FileSystemLoader, StrictUndefined

from reprise.cluster.command_name import for_any_folder
from reprise.cluster.node_names import first_service
from reprise.cluster.trace import Event
from reprise.cluster.worlds.activity import Activity
from reprise.harness.checkers.checker import verdict_word
from reprise.harness.checkers.checker_result import CheckerResult
from reprise.harness.checkers.finding_order import after_meaning, summary
from reprise.harness.checkers.run.fired_faults import FIRED
from reprise.harness.checkers.run.survived_errors import SURVIVED_TRACEBACKS
from reprise.harness.history.operation import Operation
from reprise.harness.history.shown import printable
from reprise.harness.manual import with_installed_pages
from reprise.harness.own_release import describe_release
from reprise.harness.records.cause_groups import signature_of
from reprise.harness.records.cluster_states import crash_of
from reprise.harness.records.explanation import Explanation
from reprise.harness.records.job import JOB_PAGE, stored_job
from reprise.harness.records.night_evidence import Commit
from reprise.harness.run_result import RunResult
from reprise.harness.verdict import STIMULI
from reprise.reports.accounts import group_phrase, happened_phrase, runs_phrase
from reprise.reports.bisection_text import cure_sentence
from reprise.reports.catalogue import halts_on_purpose, requests_in_log, window_of
from reprise.reports.chart_data import SCRIPTS, chart_data
from reprise.reports.cluster_crash import failed_node, state_phrase
from reprise.reports.facts import idle_facts_of_raft, single_facts, tables
from reprise.reports.fault_counts import faults_phrase
from reprise.reports.findings import Card, FindingContext, cards
from reprise.reports.guarantee_status import (
    GuaranteeBreach,
    GuaranteeStatus,
    breaches_of_search,
    link_to_run,
    standing_of,
    violations_in,
)
from reprise.reports.guarantees import guarantees, of_all_seeds
from reprise.reports.incidents import (
    Incident,
    accepted_phrase,
    excused_checkers,
    findings_of,
    incidents,
)
from reprise.reports.merged_logs import logged_lines, merged_logs, with_time_of_line
from reprise.reports.node_log import NodeLog
from reprise.reports.reported_replicas import GROUPS_MAX, reported_groups
from reprise.reports.sequence_diagram import DIAGRAMS_MAX, Diagram, diagram
from reprise.reports.services import limit_phrases, services_phrase, slowdown_phrase
from reprise.reports.short_stories import ShortStory
from reprise.reports.story_chart import story_chart
from reprise.reports.term_explanations import explained
from reprise.reports.tested import states_phrase, table_of
from reprise.reports.totals import CAPPED, is_capped, shown_kinds, totals
from reprise.reports.tracebacks import survived_phrase
from reprise.reports.verdicts import (
    badge_of,
    headline,
    planted_bug,
    reproduce_command,
    shrink_command,
    stimuli,
)
from reprise.reports.window_phrases import window_phrase, windows_to_show
from reprise.reports.wording import (
    counted,
    options_phrase,
    start_phrase,
    time_phrase,
    version_phrase,
    versions_phrase,
)

ASSETS: Final = Path(__file__).parent / "assets"
SEEDS_MAX: Final = 40
"""Maximum seeds that were not valid, listed on the page of one of them."""


class ReportData(msgspec.Struct, frozen=True, kw_only=True):
    """The input of `render`.

    `results` is the content of results.json. `history` is in index order, `trace` in time order;
    both may be empty. `scenario` is the text of scenario.toml. `coverage` says whether the page
    coverage.html is beside this one. `logs` are read while the page is made. Only a simulated
    system has an `activity`. `included` names the other runs that its folder has.
    """

    results: RunResult
    history: Sequence[Operation] = ()
    trace: Sequence[Event] = ()
    scenario: str = ""
    coverage: bool = False
    logs: Sequence[NodeLog] = ()
    activity: Activity | None = None
    explanation: Explanation = Explanation()
    short_stories: Sequence[ShortStory] = ()
    included: Collection[str] = ()

    @property
    def context(self) -> FindingContext:
        """What the cards of findings need."""
        return FindingContext(
            history=self.history,
            trace=self.trace,
            system=bool(self.results.system),
            simulated=self.results.world == "sim",
            logs=self.logs,
            activity=self.activity,
            stacks=self.explanation.stacks,
            places=self.explanation.places,
            planned=halts_on_purpose(self.results, self.trace),
            requests=requests_in_log(self.results, self.history, self.trace),
        )


def render(data: ReportData) -> str:
    """Return the HTML page. Only ``valid`` is required in `results`; other missing values are not
    shown.
    """
    results = data.results
    end_ns = _end_ns(data)
    nodes = _nodes(data)
    # The page shows missing stimuli separately.
    checkers = {name: checker for name, checker in results.checkers.items() if name != STIMULI}
    every = incidents(shown_kinds(results))
    shown = [incident for incident in every if not incident.is_accepted]
    evidence = [found for incident in shown for found in findings_of(incident.cause)]
    log_positions = logged_lines(evidence, data.logs)
    context = data.context
    found = cards([with_time_of_line(finding, log_positions) for finding in evidence], context)
    planned = context.planned
    needed = stimuli(results)
    idle = idle_facts_of_raft(results.facts) if results.system else []
    violations = found if results.valid is False else []
    stories = [story for card in violations if (story := story_chart(card))]
    link = partial(link_to_run, included=data.included)
    return render_template(
        "report.html",
        verdict=verdict_word(results.valid),
        title=results.workload or results.name or "run",
        headline=headline(results, found, len(evidence), needed, data.explanation.needed_faults),
        short_stories=data.short_stories,
        scope=_scope(results),
        **_of_job(results),
        is_thin=results.valid is True and bool(results.search and results.search.thin),
        proved=guarantees([of_all_seeds(results)]),
        standing=_standing(results, shown[: len(found)], link),
        faults=faults_phrase([of_all_seeds(results)]),
        tracebacks=_tracebacks(results),
        window=window_of([of_all_seeds(results)]),
        slowed=slowdown_phrase(results),
        planted=planted_bug(str(results.bug), str(results.compat)),
        **_of_search(results, link),
        **_of_crash(results),
        **_of_findings(results, found),
        seed=results.seed,
        coverage=data.coverage,
        planned=[halt.text for halt in planned],
        about=_about(results, len(nodes), end_ns, len(reported_groups(data.trace))),
        command=reproduce_command(results),
        shrink_command=shrink_command(results),
        has_places=bool(data.explanation.places.of_events),
        scenario=data.scenario.strip(),
        consequences=[incident.consequences for incident in shown],
        accepted=(results.search or results).accepted or results.accepted,
        accepted_kinds=[
            kind for incident in every if incident.is_accepted for kind in incident.kinds
        ],
        stories=stories,
        logs=merged_logs(data.logs, found, data.trace, log_positions),
        diagrams=_diagrams(found, data.activity, nodes),
        clients_may_move=bool(results.system) and len(first_service(nodes)) > 1,
        cards_total=len(evidence),
        kinds_total=len(shown),
        stimuli=needed,
        facts=single_facts(results.facts, without=[*idle, *(stimulus.fact for stimulus in needed)]),
        tables=tables(results.facts, without=_shown_elsewhere(results)),
        checkers=_checkers(checkers, excused_checkers(every), idle),
        events=f"{len(data.trace):,}",
        script="\n".join(_asset(name) for name in SCRIPTS),
        data=_embedded(
            chart_data(context, results, nodes, end_ns, violations) | {"stories": stories}
        ),
    )


def _standing(
    results: RunResult, shown: Sequence[Incident], link: Callable[[str], str]
) -> GuaranteeStatus:
    """Return the guarantees of a run that has not passed, and of its search."""
    if results.valid is True:
        return GuaranteeStatus()
    anchors: dict[tuple[str, str], str] = {}
    for number, incident in reversed([*enumerate(shown, 1)]):
        parts = {
            "consequences": [
                found for kind in incident.consequences for found in findings_of(kind)
            ],
            "later": incident.cause.others,
            "finding": [incident.cause.first],
        }
        for part, findings in parts.items():
            anchors |= {(found.checker, found.invariant): f"#{part}-{number}" for found in findings}
    breaches = [
        GuaranteeBreach(
            found,
            anchors.get((found.checker, found.invariant))
            or ("#accepted" if found.is_accepted else "#checkers"),
        )
        for found in violations_in(results)
    ]
    if search := results.search:
        breaches += breaches_of_search(results, lambda run: link(run) if run else "#search")
        results = results.replace(facts={**results.facts, **search.facts})
    return standing_of([results], breaches)


def _of_findings(results: RunResult, found: Sequence[Card]) -> dict[str, Any]:
    """Return the cards, and what follows from them for the whole page."""
    lines = [line for card in found for line in card.lines]
    leading_words = " ".join([results.workload, *(card.what for card in found[:1])])
    return {
        "cards": found,
        "capped": CAPPED if any(is_capped(results, card.checker) for card in found) else "",
        "blames_halt": any(line.here and line.sign == "halted" for line in lines),
        "explained": explained(leading_words, results.system),
    }


def _of_crash(results: RunResult) -> dict[str, Any]:
    """Return what the page shows of the crash with which a crash state begins."""
    return {
        "crash": crash_of(results),
        "failed_node": failed_node(results),
        "state_phrase": state_phrase,
    }


def _of_job(results: RunResult) -> dict[str, Any]:
    """Return the job of a run, and its page if that is in the same folder."""
    job = stored_job(results)
    return {"job": job, "job_page": JOB_PAGE if job and job.main_run == results.started else ""}


def _of_search(results: RunResult, link: Callable[[str], str]) -> dict[str, Any]:
    """Return what the page shows of the search that its run stands for."""
    search = results.search
    return {
        "search": search,
        "runs_phrase": runs_phrase,
        "group_phrase": group_phrase,
        "crash_windows": windows_to_show(search.causes) if search else [],
        "window_phrase": window_phrase,
        "link_to_run": link,
        "tested": table_of(search, results) if search else None,
        "states": states_phrase(search) if search else "",
        "happened": happened_phrase(search.happened) if search else "",
        "totals": totals(search) if search else [],
        "seeds_max": SEEDS_MAX,
    }


def _shown_elsewhere(results: RunResult) -> list[str]:
    """Return the tables among the facts that other parts of the page show in words."""
    return ["faults", "crashes_by_point"] if FIRED in results.facts else []


def render_template(template: str, /, **values: Any) -> str:
    """Return the page that a template in ``assets`` makes of `values`."""
    page = environment().get_template(template).render(values)
    return printable(with_installed_pages(page).replace("\r\n", "\n"))


@cache
def environment() -> Environment:
    """Return the environment of all templates. It escapes values and rejects undefined names."""
    templates = Environment(
        loader=FileSystemLoader(ASSETS),
        bytecode_cache=_compiled_templates(),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
    )
    phrases = (accepted_phrase, options_phrase, time_phrase, version_phrase, cure_sentence)
    for function in (
        after_meaning,
        badge_of,
        counted,
        for_any_folder,
        signature_of,
        summary,
        verdict_word,
        *phrases,
    ):
        templates.filters[function.__name__] = function
    templates.globals["release"] = describe_release()
    return templates


def _compiled_templates() -> FileSystemBytecodeCache | None:
    """Keep them beside the compiled modules: to compile them takes longer than most pages."""
    folder = Path(__file__).with_name("__pycache__")
    if sys.dont_write_bytecode or not os.access(folder, os.W_OK):
        return None
    # Jinja notices the change of a template, but not that of the settings above.
    return FileSystemBytecodeCache(str(folder), f"%s.{crc32(Path(__file__).read_bytes())}.jinja")


def _diagrams(
    found: Sequence[Card], activity: Activity | None, nodes: Sequence[str]
) -> list[Diagram]:
    if activity is None:
        return []
    timed = [card for card in found if card.at_us >= 0]
    return [diagram(card, activity, nodes) for card in timed[:DIAGRAMS_MAX]]


def _embedded(charts: Mapping[str, Any]) -> str:
    """Return JSON for a script element, with ``<`` escaped so that it cannot end the element."""
    text = msgspec.json.encode(charts).decode()
    return text.replace("<", "\\u003c").replace("\u2028", "\\u2028").replace("\u2029", "\\u2029")


@cache
def _asset(name: str) -> str:
    return (ASSETS / name).read_text(encoding="utf-8")


def _end_ns(data: ReportData) -> int:
    """Return the end of the run: as in the results, but not before its last event."""
    last_operation = max((operation.time_ns for operation in data.history), default=0)
    last_event = data.trace[-1].at_ns if data.trace else 0
    return max(data.results.duration_ns, last_operation, last_event)


def _nodes(data: ReportData) -> list[str]:
    """Return the nodes in natural order (n2 before n10)."""
    if data.results.nodes:
        return data.results.nodes
    names = {event.node for event in data.trace if event.node}
    return sorted(names, key=lambda name: (len(name), name))


def _scope(results: RunResult) -> str:
    """Return what was tested, in the few words that stand beside the verdict."""
    tested = " on ".join(str(name) for name in (results.workload, results.system) if name)
    seed = f"seed {results.seed}" if results.workload else ""
    if results.search and results.search.valid is True:
        seed = counted(results.search.seed_count, "seed")
    return " · ".join(str(part) for part in (tested, results.world, seed) if part)


def _tracebacks(results: RunResult) -> str:
    counts = (results.search or results).facts.get(SURVIVED_TRACEBACKS, {})
    return survived_phrase(counts, {}) if results.valid is True else ""


def _about(results: RunResult, nodes: int, end_ns: int, printed: int) -> list[tuple[str, str]]:
    """Return names and values for the list below the verdict. A system has `printed` events of so
    many Raft groups.
    """
    groups = max(results.groups, printed)
    shown = f", of which the chart shows {GROUPS_MAX}" if printed > GROUPS_MAX else ""
    commit = Commit.of(results.commit)
    pairs = [
        ("workload", results.workload),
        ("system", results.system),
        ("options", options_phrase(results.system_options)),
        ("program", results.program),
        ("commit", f"{commit.words} {commit.subject}".strip()),
        ("versions", versions_phrase(results.versions)),
        ("promise", results.promise),
        ("source of the promise", results.promise_source),
        ("model of the disk", results.disk_rule),
        ("limits", "; ".join(limit_phrases(results))),
        ("world", results.world),
        ("seed", results.seed if results.workload else None),
        ("nodes", nodes or None),
        ("services", services_phrase(results)),
        ("Raft groups", f"{groups:,}{shown}" if groups > 1 else None),
        ("duration", time_phrase(end_ns) if end_ns else None),
        ("fingerprint", results.fingerprint),
        ("started", start_phrase(str(results.started))),
        ("made by Reprise", results.release or results.code_version),
    ]
    return [(name, str(value)) for name, value in pairs if value not in (None, "")]


def _checkers(
    checkers: Mapping[str, CheckerResult], excused: set[str], idle: Sequence[str]
) -> list[tuple[str, str, int, str]]:
    """Return name, verdict, number of findings and facts of each checker, failed ones first."""
    table = [
        (
            name,
            "excused" if name in excused else verdict_word(checker.valid),
            len(checker.evidence),
            ", ".join(f"{fact.name} {fact.value}" for fact in single_facts(checker.facts, idle)),
        )
        for name, checker in checkers.items()
    ]
    order = {"invalid": 0, "unknown": 1, "excused": 2, "valid": 3}
    return sorted(table, key=lambda row: (order[row[1]], row[0]))
