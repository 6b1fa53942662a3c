"""The token that people sign in with."""

import stat

from emulator.addresses import Addresses
from local.api_tokens import named_tokens, tokens_file


def test_the_api_token_stays_the_same_and_is_kept_from_others(tmp_path):
    here = Addresses(api="", storage="", eventing="", gateway="", service="", data=str(tmp_path))

    token = tokens_file(here).read_text()

    assert tokens_file(here).read_text() == token
    assert stat.S_IMODE(tokens_file(here).stat().st_mode) == 0o600
    assert named_tokens(here).read_text().splitlines() == [
        f"{token.strip()} name=local rights=deploy,approve",
        f"{tokens_file(here, 'reviewer').read_text().strip()} name=reviewer rights=deploy,approve",
    ]
