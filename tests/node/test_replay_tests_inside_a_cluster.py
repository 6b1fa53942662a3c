"""Tests that a replay test runs in a real pod that network policies isolate."""

from functools import partial

from tests.node.conftest import HOST, Make
from tests.node.fake_serving import serving
from tests.support.waiting import eventually
from tests.trials import shop
from tests.trials.side_effects import replay_code_with_side_effects


def test_replay_has_no_network_or_file_effects(make: Make, names, tmp_path) -> None:
    with shop.bank(HOST) as bank, make() as environment, serving(environment):
        kn = partial(environment.kn, tmp_path)

        replay_code_with_side_effects(
            kn, tmp_path / "tried", bank.server_address, "/app/code/parser.py", eventually
        )

        assert bank.asked == []
        eventually(lambda: not environment.pods("trial"))
