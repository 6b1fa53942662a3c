"""Every message in the fuzzer's corpus is parsed or rejected as documented."""

import pytest

from tests.fuzz.messages import CORPUS, parse_and_verify, read

MESSAGES = sorted(CORPUS.iterdir())


@pytest.mark.parametrize("message", MESSAGES, ids=lambda path: path.name)
def test_corpus_message_does_not_crash(message, tmp_path):
    keys = tmp_path / "keys"
    keys.write_text("whsec_" + "A" * 32)

    parse_and_verify(message.read_bytes(), keys)


@pytest.mark.parametrize("name", ["binary", "structured", "batch"])
def test_corpus_covers_every_content_mode(name):
    assert read((CORPUS / name).read_bytes())
