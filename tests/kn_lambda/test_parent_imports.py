"""Only files that may import from a parent folder are parsed. That shortcut must miss no import."""

from unittest.mock import patch

from kn_lambda.project import parent_imports
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import write_files


def find(root, code):
    write_files(root, {"shared.py": "import deeper", "deeper.py": "", "fn/handler.py": code})
    found = parent_imports.find_parent_imports(root / "fn", [root / "fn/handler.py"], [root])
    return [path.name for path in found.sources]


@cases(
    "import os, shared.sub as s",
    "import os; import shared",
    "import os, \\\n    shared",
    "from shared.sub import(a,\n b)",
    "from \\\n shared \\\n import a",
    "# taken from there\nimport shared",
    "# taken from \\\nimport shared",
    "if mode == 'import': from shared import a",
    "def f():\r\n\timport\tshared\r\n",
)
def test_finds_every_form_of_import(code, tmp_path):
    assert find(tmp_path, code) == ["shared.py", "deeper.py"]


def test_mention_is_not_an_import(tmp_path):
    assert find(tmp_path, "'import shared'") == []


def test_file_without_a_parents_module_is_not_parsed(tmp_path):
    with patch.object(parent_imports.python_syntax, "try_parse", side_effect=AssertionError):
        assert find(tmp_path, "import json, requests\nfrom flask import Flask") == []


def test_finds_python_manifests_beside_those_of_another_language(tmp_path):
    code = {"fn/handler.py": "import requests", "fn/tool.js": "require('express')"}
    write_files(
        tmp_path,
        {"requirements.txt": "requests", "package.json": '{"dependencies": {"express": "5"}}', **code},
    )

    found = parent_imports.find_parent_imports(
        tmp_path / "fn", [tmp_path / name for name in code], [tmp_path]
    )

    assert {"requirements.txt", "package.json"} <= set(found.homes[tmp_path])
