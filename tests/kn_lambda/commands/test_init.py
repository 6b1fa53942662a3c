"""A new project folder."""

import pytest

from kn_lambda.errors import Exit
from kn_lambda.main import main


def test_a_new_project_is_deployed_by_the_command_that_is_shown(tmp_path, capsys):
    assert main(["init", str(tmp_path / "My Function")]) == Exit.DONE
    assert f"kn-lambda deploy '{tmp_path}/My Function'" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("flags", "files"),
    [
        ("", "event.json parser.py requirements.txt"),
        ("--language go", "event.json go.mod parser.go"),
        ("--template clock --language nodejs", "event.json function.yaml parser.js"),
        ("--template steps --language typescript", "event.json function.yaml package.json parser.ts"),
        ("--template steps --language go", ""),
    ],
)
def test_a_folder_has_the_files_of_its_template_and_language(tmp_path, flags, files):
    assert main(["init", str(tmp_path / "f"), *flags.split()]) == (Exit.DONE if files else Exit.MISUSED)
    assert sorted(path.name for path in tmp_path.glob("f/*")) == files.split()
