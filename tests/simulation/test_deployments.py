"""Runs the deployment simulation with fixed seeds. `make simulate` tries more seeds."""

import pytest

from tests.simulation.deployments import simulate


@pytest.mark.parametrize("seed", range(20))
def test_no_invariant_is_broken(seed):
    assert simulate(seed)


def test_a_seed_repeats_exactly():
    assert simulate(1) == simulate(1) != simulate(2)
