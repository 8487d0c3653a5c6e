"""The settings that a wide search draws for each seed."""

from __future__ import annotations

from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.swarm_config import draw_configuration
from reprise.harness.scenario import SURVIVABLE, At, ExactFault, Scenario


def drawn(seed: int, message: frozenset[str] = frozenset(), **fields: object) -> Scenario:
    scenario = Scenario(workload="set", **fields)  # type: ignore[arg-type]
    return draw_configuration(scenario, message, Tape(seed).stream("widths"))


def test_open_settings_differ_from_seed_to_seed() -> None:
    """Nodes, load, timeouts, loss, and faults: of every kind, or storms of one or two."""
    scenarios = [drawn(seed) for seed in range(200)]

    assert {scenario.nodes for scenario in scenarios} == {3, 5}
    assert len({(scenario.concurrency, scenario.rate) for scenario in scenarios}) == 9
    assert len({scenario.options["election_timeout_ms"] for scenario in scenarios}) == 3
    storms = [scenario for scenario in scenarios if scenario.nemesis != [SURVIVABLE]]
    assert 60 < len(storms) < 140
    assert {len(storm.nemesis) for storm in storms} == {1, 2}
    assert all(storm.options["interval_s"] < 1 for storm in storms)


def test_a_given_setting_stays_and_changes_no_other() -> None:
    """Every other draw of the seed is the same."""
    for seed in range(20):
        free = drawn(seed)
        message = drawn(
            seed, frozenset({"nodes"}), nodes=7, nemesis=["kill"], options={"heartbeat_ms": 50}
        )
        assert (message.nodes, message.nemesis, message.options["heartbeat_ms"]) == (
            7,
            ["kill"],
            50,
        )
        assert "election_timeout_ms" not in message.options
        assert (message.rate, message.concurrency, message.options["loss_percent"]) == (
            free.rate,
            free.concurrency,
            free.options["loss_percent"],
        )


def test_exact_faults_are_left_alone() -> None:
    """Random faults cannot be combined with them."""
    faults = [ExactFault(f="kill", when=At(time_s=1.0))]

    assert all(drawn(seed, faults=faults).nemesis == [] for seed in range(20))
