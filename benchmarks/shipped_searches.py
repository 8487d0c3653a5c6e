"""What the default search finds in each shipped system with safe settings, and at which pace.

    python benchmarks/shipped_searches.py causes [--only etcd,redis] [--budget 3m] [-- --jobs 1]
    python benchmarks/shipped_searches.py pace --beside CHECKOUT [--pairs 3]
    python benchmarks/shipped_searches.py states [--only etcd,Garage] [--budget 3m]
    python benchmarks/shipped_searches.py controls [--only etcd,outbox] [--beside CHECKOUT]

``causes`` prints every cause with a run that shows it. Each is a weakness of the system or a false
alarm of Reprise, and somebody has to find out which.

``pace`` searches Redis and etcd for a minute, in turns with another checkout, and compares the
faults of their finished seeds. So that both systems stay healthy, disks leave no zeros, Redis gets
no transactions and etcd no watches. A pair in which a search does not pass is left out, since
it ends early.

``states`` tries only crash states, of the stores in `STORES`, and prints a table. The seconds of a
state include its share of the recordings, with all cores at work.

``controls`` searches each shipped system and each of `EXAMPLES` for a minute, and prints the
verdict with the time of its disk controls. A search that does not pass is repeated by the checkout
--beside.

All can be stopped, and go on from what --store has.
"""

from __future__ import annotations

import argparse
from pathlib import Path
from statistics import median
from typing import Any

from recorded_searches import ROOT, recorded_search

from reprise.cluster.systems.catalogue import SHIPPED
from reprise.commands.campaign.project.systems import load_system
from reprise.commands.campaign.systems.options import system_with_options
from reprise.harness.checkers.checker import verdict_word
from reprise.harness.records.cause_groups import signature_of
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import Scenario
from reprise.harness.store import open_run
from reprise.nemesis.catalogue import nemeses_in
from reprise.reports.fault_counts import fault_count

OPTIONS = {"maelstrom": ["set", "-o", f"command=python3 {ROOT}/examples/maelstrom/broadcast.py"]}
HEALTHY = {"redis": "counter+queue+register+set", "etcd": "append+register+set"}
SEED_STEP = 1009
STORES = {
    "etcd": ["etcd"],
    "etcd as a compose file": [ROOT / "examples/compose/etcd/compose.yaml"],
    "NATS": ["nats"],
    "ZooKeeper": ["zookeeper"],
    "PySyncObj": ["pysyncobj"],
    "Vault": [ROOT / "examples/systems/vault.py"],
    "Garage": [ROOT / "benchmarks/real_stores/garage.py"],
    "ovsdb": [ROOT / "benchmarks/real_stores/ovsdb.py", "-o", "reads=leader"],
}
"""Name -> the words after --system."""
EXAMPLES = {
    "raft_store": "raft_store/system.py",
    **{name: f"applications/{name}/system.py" for name in ("beanstalkd", "outbox", "rq_on_redis")},
    **{name: f"systems/{name}.py" for name in ("consul", "couchdb", "dqlite", "minio")},
    **{name: f"systems/{name}.py" for name in ("patroni", "vault")},
    **{f"compose/{name}": f"compose/{name}/compose.yaml" for name in ("antithesis", "etcd")},
    "compose/redis-sentinel": "compose/redis-sentinel/system.py",
    "compose/stack": "compose/stack/compose.yaml",
}
"""Name -> its description, in the folder ``examples``."""


def faults_of(summary: dict[str, str]) -> int:
    """Return the faults of all seeds of a search."""
    totals = open_run(Path(summary["run"])).read_results().search
    return fault_count(RunResult.from_json({"facts": totals.facts}))


def causes(given: argparse.Namespace) -> None:
    """Print the verdict and the causes of one search of each system."""
    for system in given.only.split(",") if given.only else [shipped.name for shipped in SHIPPED]:
        words = ["--system", system, *OPTIONS.get(system, ()), "--seed", given.seed]
        words += ["--budget", given.budget, "--keep-going", *given.search]
        found = recorded_search(given.store / system, words)
        if found["valid"] is None:
            print(f"{system}: no verdict: {found['error']}", flush=True)
            continue
        print(
            f"{system} ({found.get('program')}): valid={found['valid']}, "
            f"{faults_of(found)} faults, "
            f"{len(found['seeds_not_valid'])} of {found['seeds']} seeds not valid",
            flush=True,
        )
        for group in found["causes"]:
            print(
                f"  {group['runs']} x {signature_of(group).words}\n    {group['run']}", flush=True
            )


def pace(given: argparse.Namespace) -> None:
    """Print the faults per minute of both checkouts, and the median of their ratios."""
    for system in (given.only or "redis,etcd").split(","):
        ratios = []
        for pair in range(given.pairs):
            words = ["--system", system, "--seed", given.seed + SEED_STEP * pair, "--no-zeros"]
            words += [HEALTHY[system], "--budget", "1m", "--keep-going", *given.search]
            both = [
                recorded_search(given.store / system, words, checkout / "reprise")
                for checkout in (ROOT, given.beside.resolve())
            ]
            verdicts = [found["valid"] for found in both]
            if verdicts != [True, True]:
                print(f"{system}: left out a pair with the verdicts {verdicts}", flush=True)
                continue
            rates = [60 * faults_of(found) / found["took_s"] for found in both]
            print(f"{system}: {rates[0]:.0f} faults a minute, beside {rates[1]:.0f}", flush=True)
            ratios.append(rates[0] / rates[1])
        if ratios:
            print(f"{system}: median ratio {median(ratios):.2f}", flush=True)


def has_power(words: list[object]) -> bool:
    """Return whether a search of this system would cut the power."""
    scenario = Scenario(workload="set", system=str(words[0]), world="local")
    return "power" in nemeses_in(system_with_options(load_system(scenario.system), scenario).faults)


def row_of(found: dict[str, Any], *, power: bool) -> list[str]:
    """Return the cells that follow the name of a store."""
    if found["valid"] is None:
        return ["", "", f"no verdict: {' '.join(found['error'].split())[-300:]}", "", ""]
    counts = found["crash_states"]
    losses = [f"{loss}: {count}" for loss, count in counts["losses"].items()]
    losses += [] if power else ["its `faults` have no `power`"]
    causes = [f"{group['runs']} x {signature_of(group).words}" for group in found["causes"]]
    return [
        f"{counts['states']}, in {counts['kinds_tried']} of {counts['kinds']} kinds",
        f"{counts['seconds'] / counts['states']:.1f}" if counts["states"] else "",
        "; ".join([*losses, *counts["gaps"]]),
        "; ".join(counts["waited_out"]) or "none",
        "; ".join(causes) or ("none" if found["valid"] is True else f"valid={found['valid']}"),
    ]


def states(given: argparse.Namespace) -> None:
    """Print a row about the crash states of each store."""
    print("| Store | States | Seconds a state | Losses | Waits that ran out | Causes |")
    print("| --- " * 6 + "|")
    for name in given.only.split(",") if given.only else STORES:
        words = STORES.get(name, [name])
        power = has_power(words)
        words = ["--system", *words, "--phase", "life", *(["--power"] if power else [])]
        words += ["--budget", given.budget, *given.search]
        found = recorded_search(given.store / Path(name).name, words, verb="explore")
        print(f"| {' | '.join([name, *row_of(found, power=power)])} |", flush=True)


def controls(given: argparse.Namespace) -> None:
    """Print a row about a search of one minute for each system."""
    print("| System | Verdict | Seeds | Disk controls | Beside |")
    print("| --- " * 5 + "|")
    everything = [*(row.name for row in SHIPPED), *EXAMPLES]
    for name in given.only.split(",") if given.only else everything:
        found = search_of_a_minute(name, ROOT, given)
        beside = ""
        if given.beside and found["valid"] is not True:
            beside = verdict_of(search_of_a_minute(name, given.beside.resolve(), given))
        time = f"{found.get('disk_control_s', 0):.1f} s"
        cells = [name, verdict_of(found), str(found.get("seeds", 0)), time, beside]
        print(f"| {' | '.join(cells)} |", flush=True)


def search_of_a_minute(name: str, checkout: Path, given: argparse.Namespace) -> dict[str, Any]:
    """Return the summary of a default search by `checkout`, which has its own examples."""
    system = checkout / "examples" / EXAMPLES[name] if name in EXAMPLES else name
    words = ["--system", system, *OPTIONS.get(name, ()), "--seed", given.seed, "--budget", "1m"]
    return recorded_search(given.store / name, [*words, *given.search], checkout / "reprise")


def verdict_of(found: dict[str, Any]) -> str:
    """Return the verdict of a search, with the reason if it is no pass."""
    if found["valid"] is None:
        return f"none: {' '.join(found['error'].split())[:150]}"
    if found["valid"] is True:
        return "valid"
    first = found["evidence"][0]
    return f"{verdict_word(found['valid'])}: {first['checker']}: {first['what'][:150]}"


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("question", choices=("causes", "pace", "states", "controls"))
    parser.add_argument("--only", default="", help="systems, separated by commas")
    parser.add_argument("--budget", default="3m", help="of each search for causes or states")
    parser.add_argument("--seed", type=int, default=550_000)
    parser.add_argument("--beside", type=Path, help="another checkout")
    parser.add_argument("--pairs", type=int, default=3)
    parser.add_argument("--store", type=Path, default=Path("store/shipped-searches"))
    parser.add_argument("search", nargs="*", help="more options of the search")
    given = parser.parse_intermixed_args()
    if given.question == "causes":
        causes(given)
    elif given.question == "states":
        states(given)
    elif given.question == "controls":
        controls(given)
    elif given.beside:
        pace(given)
    else:
        parser.error("pace needs --beside")


if __name__ == "__main__":
    main()
