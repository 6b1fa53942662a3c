"""Fixed seeds of the durable simulation. `make simulate` searches more."""

import os
import subprocess
import sys

import pytest

from tests.simulation.durable import simulate

REGRESSIONS = {
    10: "a replica confirms a replaced call from its cache",
    53: "a storage incident counts as the silence of a replica",
    73: "a due marker counts as present after its deletion failed",
    77: "a storage incident counts as the silence of a replica",
    107: "a call that starts late does not renew its lease",
    111: "a storage incident counts as the silence of a replica",
    146: "a due marker is deleted while a write is in flight",
}
"""Seeds that break an invariant if the fault returns. A change of the order of requests needs new seeds."""
PRINT_TRACE = "from tests.simulation.durable import simulate; print(*simulate(10), sep='\\n')"


@pytest.mark.parametrize("seed", sorted({*range(8), *REGRESSIONS}))
def test_no_invariant_is_broken(seed):
    assert any("journal: called" in line for line in simulate(seed))


def test_seed_is_independent_of_hash_seed(pytestconfig):
    environment = {**os.environ, "PYTHONHASHSEED": "12345"}
    command = [sys.executable, "-c", PRINT_TRACE]
    output = subprocess.check_output(command, cwd=pytestconfig.rootpath, env=environment, text=True)
    assert output.splitlines() == simulate(10) != simulate(11)
