"""Every message that can reach the console names flags, commands and routes only in an aside."""

import ast

from service.console.advice import omit_asides
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import ROOT
from tests.kn_lambda.test_hints import text_of
from tests.service.console_helpers import FOREIGN_ADVICE

NO_MESSAGES = (
    # Dockerfiles
    *(f"automation/source/{name}.py" for name in ("go", "go_compilation", "image_layers", "nodejs")),
    *(f"automation/source/{name}.py" for name in ("proxy_builds", "python")),
    "automation/adapters/automation_api/cli.py",  # It fails the start of the control plane.
    # copyable commands
    *("service/console/command_lines.py", "service/console/scope.py", "automation/status/health_alerts.py"),
    "automation/repair/restoration.py",  # Only `env restore` shows it.
)
NO_ADVICE = {"describe 1 --watch", "; spec.timeoutSeconds applies instead of the command's --timeout"}


def list_messages(node):
    """Yield the sentences under a node, except docstrings and the commands of remedies."""
    if isinstance(node, ast.JoinedStr | ast.Constant):
        yield from (text for text in [text_of(node)] if len(text.split()) > 2 and "(?:" not in text)
    elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
        for child in ast.iter_child_nodes(node):
            if not (isinstance(child, ast.keyword) and child.arg == "command"):
                yield from list_messages(child)


def test_no_message_has_foreign_advice_outside_an_aside():
    paths = [path for package in ("automation", "service") for path in (ROOT / package).rglob("*.py")]
    sources = (path.read_text() for path in paths if str(path.relative_to(ROOT)) not in NO_MESSAGES)
    messages = {
        text for source in filter(FOREIGN_ADVICE.search, sources) for text in list_messages(ast.parse(source))
    }

    assert len([text for text in messages if omit_asides(text) != text]) > 30
    assert {text for text in messages if FOREIGN_ADVICE.search(omit_asides(text))} == NO_ADVICE


@cases(
    ("roll back (CLI: `kn-lambda rollback a/b 1`); then repeat", "roll back; then repeat"),
    ("no function a/b; GET /functions lists all functions", "no function a/b"),
    ("set spec.runtime.handler (CLI: --han…", "set spec.runtime.handler"),
    ('"gunicorn --bind :80" is not allowed (too long)', '"gunicorn --bind :80" is not allowed (too long)'),
)
def test_only_asides_are_omitted(message, shown):
    assert omit_asides(message) == shown
