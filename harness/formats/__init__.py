"""Readers and writers for the history files of this and other tools, one module per format.

`catalogue` lists the formats and detects them; a new format is a module here and a line there.

* `jsonl`: the format of Reprise. `jepsen_edn`: Jepsen, Knossos, elle-cli. `jepsen_text`:
  ``history.txt`` and logs. `elle_json`: elle-cli.
* `porcupine_kv`, `porcupine_json`: Porcupine. `porcupine_viewer`: data for its viewer, write only.
* `plume`, `awdit`, `dbcop`, `cobra`: transactions by session, with the common part in `sessions`.
* `writers`: the formats that can be written.
* `missing_processes`, `missing_invocations`, `reused_processes`: complete histories that leave
  something out.
* `edn`: the EDN notation. `source`: an open file that knows the current line.
* `scanning`, `scanner`, `line_shape`, `edn_scanned`, `edn_lines`: faster readers for large files.

A reader takes a `HistorySource` and yields operations while it reads. It reports what it does not
understand with the line.
"""
