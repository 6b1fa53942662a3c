"""New code is tried in a real pod, which enforced policies keep from a server beside it."""

from functools import partial

import pytest

from tests.cluster.server import eventually
from tests.node.conftest import HOST, Make
from tests.node.serving import serving
from tests.trials import shop
from tests.trials.effects import try_effects

pytestmark = pytest.mark.timeout(450)


def test_a_trial_reaches_nobody_and_changes_no_file(make: Make, names, tmp_path) -> None:
    with shop.bank(HOST) as bank, make() as environment, serving(environment):
        kn, until = partial(environment.kn, tmp_path), partial(eventually, seconds=30)

        try_effects(kn, tmp_path / "tried", bank.server_address, "/app/code/parser.py", until)

        assert bank.asked == []
        until(lambda: not environment.pods("trial"))
