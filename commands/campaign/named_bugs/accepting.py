"""The work of ``reprise accept``: write the lines of a bug's symptoms to the files of accepted
causes that their entries use.
"""

from __future__ import annotations

from collections import defaultdict
from pathlib import Path

from reprise.commands.campaign.named_bugs.lookup import NamedBug
from reprise.commands.campaign.nightly.plan import accept_files, name_and_build
from reprise.commands.campaign.nightly.plan_place import plan_file
from reprise.harness.errors import UserMistake
from reprise.harness.records.accept_file import add_bug
from reprise.harness.records.night_plan_place import read_plan_place
from reprise.harness.toml_reader import read_toml_text


def accept_bug(bug: NamedBug, store: Path, plan: Path | None, ticket: str) -> dict[Path, list[str]]:
    """Return the lines that each file has gained. Raises UserMistake before it writes anything."""
    name, plan = bug.names[0], plan or plan_file(store, bug.plan)
    symptoms = [symptom for symptom in bug.symptoms if not symptom.is_fixed]
    if not symptoms:
        raise UserMistake(f"{name} is fixed; if it were accepted, no night would report its return")
    if plan is None:
        raise UserMistake(f"the file of the plan {bug.plan} was not found; give it with --plan")
    text = read_toml_text(plan)
    if name_and_build(text)[0] != bug.plan:
        raise UserMistake(f"{plan} is not the plan {bug.plan}; give that with --plan")
    files = accept_files(text, read_plan_place(store, bug.plan).accept)
    lines: dict[Path, list[str]] = defaultdict(list)
    for symptom in symptoms:
        if symptom.entry not in files or not symptom.accept_lines:
            continue
        if not files[symptom.entry]:
            raise UserMistake(
                f"the entry {symptom.entry!r} has no file of accepted causes; "
                f'add accept = "known.txt" to {plan}, and repeat this command'
            )
        lines[plan.parent / files[symptom.entry]] += symptom.accept_lines
    if not lines:
        raise UserMistake(f"{name} fails no entry of {plan}, so there is nothing to accept")
    return {file: add_bug(file, name, ticket, entries) for file, entries in lines.items()}
