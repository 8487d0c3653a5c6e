"""Collect the data for the charts of a run's HTML report, such as operations, rates, faults,
replicas and clocks, as one JSON object. `SCRIPTS` lists the scripts that draw them in the browser.
"""

from collections.abc import Sequence
from typing import Any, Final

from reprise.harness.history.journal import without_collector
from reprise.harness.run_result import RunResult
from reprise.reports.catalogue import raft_logs
from reprise.reports.clocks import clock_series
from reprise.reports.columns import columns, rows
from reprise.reports.fault_counts import FAULT_NAMES
from reprise.reports.fault_spans import KINDS, collect_fault_spans, crash_point_labels
from reprise.reports.findings import Card, FindingContext
from reprise.reports.rates import rate_series
from reprise.reports.replica_lanes import lanes

SCRIPTS: Final = (
    "data.js",
    "view.js",
    "tips.js",
    "address.js",
    "panels.js",
    "story_chart.js",
    "clocks.js",
    "rates.js",
    "filter.js",
    "choice.js",
    "lines.js",
    "moment_bar.js",
    "replica_logs.js",
    "page.js",
)


def chart_data(
    context: FindingContext,
    results: RunResult,
    nodes: Sequence[str],
    end_ns: int,
    found: Sequence[Card],
) -> dict[str, Any]:
    """Return what `SCRIPTS` draw."""
    moments_us = [card.at_us for card in found if card.at_us >= 0]
    moments_us += [line.at_us for card in found for line in card.lines]
    with without_collector():
        all_rows = rows(context.history, end_ns, context.requests)
        replica_logs = raft_logs(context.trace, moments_us)
    bands = collect_fault_spans(context.trace, context.history, end_ns, results.faults_struck)
    return {
        "end_us": max(1, end_ns // 1000),
        "nodes": list(dict.fromkeys([*nodes, *(log.node for log in context.logs)])),
        "operations": columns(all_rows, moments_us[0] if moments_us else 0),
        "of_findings": [invocation for card in found for invocation in card.invocations],
        "replica_logs": replica_logs,
        "rates": rate_series(all_rows, end_ns // 1000),
        "bands": bands,
        "band_kinds": KINDS,
        "fault_names": FAULT_NAMES | crash_point_labels(context.trace),
        "lanes": lanes(
            context.trace,
            nodes,
            end_ns,
            lambda event: any(halt.caused(event) for halt in context.planned),
            {card.raft_group for card in found},
        ),
        "clocks": clock_series(context.history, end_ns),
        "findings": [
            {
                "at_us": at_us,
                "node": node,
                "group": card.group,
                "what": card.what,
                "number": card.number,
            }
            for card in found
            for at_us, node in ((card.at_us, card.node), *((o.at_us, o.node) for o in card.others))
            if at_us >= 0
        ],
    }
