"""Tests that all programs and documents report the same version."""

import json
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from service import VERSION, asyncapi, openapi

ROOT = Path(__file__).parents[2]


@pytest.mark.parametrize(
    "command",
    [["-m", "hatchling", "version"], ["-m", "kn_lambda", "--version"]],
    ids=["the wheel", "kn-lambda"],
)
def test_programs_print_only_the_version(command):
    assert subprocess.check_output([sys.executable, *command], cwd=ROOT, text=True) == f"{VERSION}\n"


@pytest.mark.parametrize(
    "document",
    [
        pytest.param(lambda: json.loads(openapi.document_json()), id="OpenAPI"),
        pytest.param(asyncapi.document, id="AsyncAPI"),
        pytest.param(lambda: yaml.safe_load((ROOT / "docs/asyncapi.yaml").read_text()), id="its file"),
    ],
)
def test_api_documents_have_the_version(document):
    assert document()["info"]["version"] == VERSION
