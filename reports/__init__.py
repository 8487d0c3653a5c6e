"""HTML reports: one self-contained page per run, and pages for stores, checks, searches and nightly
runs.

* `page`: `ReportData` -> the HTML of a run. `loading` reads `ReportData` from a run folder.
* `index_page`: the runs of a store. `check_page`: the results of ``reprise check``.
  `coverage_page`: what a search reached. `shrink_page`: a shrunk run. `night_page`: a nightly run,
  with its data from `night_summary`.
* `findings`: evidence of the checkers. `story`: the events that explain it. `operation_context`:
  what nodes did for an operation. `finding_operations`, `finding_faults`: the other lines of a
  finding. `expected_halts`: halts that a run planted.
* `merged_logs`: the logs beside the charts, read by `node_log`. `sequence_diagram`: messages and
  disk calls of a simulated system, chosen by `sequence_records`. `byte_text`: their bytes as text.
* `verdicts`: the headline of a report. `guarantees`: what a pass proved. `facts`: facts as values
  and tables. `totals`: the most important ones. `wording`: events, values and times as text.
* `columns`, `rates`, `fault_spans`, `replica_lanes`, `clocks`: the data of the charts. `svg`:
  pictures without a script.
* `site`: the pages of ``reprise serve``. `results`: runs as data frames, files and plots.
* `assets/`: templates, styles and scripts. Colours are in ``report.css``. No page loads anything
  from elsewhere.

Times for the page are microseconds since the start of the run, which a JavaScript number holds
exactly.
"""
