"""Tests the starter templates.

tests/e2e/platforms/test_first_steps.py deploys and invokes each of them.
"""

import pytest

from automation.source.code import in_memory
from automation.source.languages import detect
from kn_lambda.scaffolding import starters
from kn_lambda.terminal.flags import FLAGS
from service.console.starter_code import LANGUAGES, TEMPLATES, load_starter


@pytest.mark.parametrize(
    ("template", "language"),
    [
        (name, language)
        for name, one in TEMPLATES.items()
        for language in LANGUAGES
        if language not in one.lacks
    ],
)
def test_detects_handler_or_application(template, language):
    chosen = load_starter(template, language)

    detected = detect(in_memory({name: text.encode() for name, text in chosen.files.items()}))

    assert (detected.entry, bool(detected.application)) == (chosen.language.file, template == "http")


def test_init_offers_all_templates():
    offered = {words[0]: settings.get("choices") for words, settings in FLAGS["init"]}

    assert (offered["--template"], offered["--language"]) == (
        (*TEMPLATES, *starters.MCP_TEMPLATES),
        (*LANGUAGES, *starters.DOCKERFILE_LANGUAGES),
    )
