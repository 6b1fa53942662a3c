"""Commands suggested by the CLI, the control plane and the console work when copied."""

import ast
import re
import shlex
from contextvars import copy_context

from automation.functions.description import describe
from kn_lambda.command_list import COMMANDS
from kn_lambda.terminal.hints import make_copyable, remember_invocation
from tests.automation import factories
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import (
    ROOT,
    containing,
    handlers,
    json_response,
    parse_command_line,
    with_status,
    write_files,
)

LOCAL_PROGRAM = ".venv/bin/kn-lambda"
PACKAGES = ("kn_lambda", "automation", "service", "components", "local", "doctor")
GROUPS = "|".join({name.split()[0] for name in COMMANDS})
HINT = re.compile(rf"kn-lambda ((?:{GROUPS})\b.*?)(?=$|[`,;\n]| &&| looks for| in a Git)")
PLACEHOLDER_HINTS = {
    "context set NAME --server URL --token-stdin",
    "deploy FOLDER --name 1 --force",
    "deploy FOLDER --name 1 1",
    "tenant set 1 --quota 1=LIMIT",
    "dev --run COMMAND",
    "dev 1 --run COMMAND",
    "env new [FOLDER]",
    "runs callback 1 1 DATA",
    "runs callback 1 DATA --server 1",
    "secret set 1 KEY",
    "secret set 1 TOKEN",
    "send TYPE DATA --server 1",
    "token create NAME --tenant TENANT --permissions deploy",
    "stage delete STAGE",
}
"""Hints with placeholders for values that only the user knows."""
DYNAMIC_HINTS = {"runs 1"}
"""Hints whose subcommand is computed."""


def text_of(node):
    """Return a string literal's text, with 1 for each interpolated value that starts a word."""
    parts = node.values if isinstance(node, ast.JoinedStr) else [node]
    text = "".join(str(part.value) if isinstance(part, ast.Constant) else "\0" for part in parts)
    return text.replace(" \0", " 1").replace("\0", "")


def texts_of(node):
    """Yield the strings under a node, except docstrings. Remedies and errors omit the program name."""
    if isinstance(node, ast.JoinedStr | ast.Constant):
        yield text_of(node)
    elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
        if isinstance(node, ast.Call) and getattr(node.func, "id", "") in ("CommandError", "Remedy"):
            commands = [
                *node.args[2:],
                *(argument.value for argument in node.keywords if argument.arg == "command"),
            ]
            yield from (f"kn-lambda {text_of(argument)}" for argument in commands)
        if isinstance(node, ast.Assign) and getattr(node.targets[0], "id", "") in ("command", "hint", "show"):
            yield f"kn-lambda {text_of(node.value)}"
        for child in ast.iter_child_nodes(node):
            yield from texts_of(child)


def test_every_hint_parses():
    sources = (path.read_text() for package in PACKAGES for path in (ROOT / package).rglob("*.py"))
    trees = map(ast.parse, filter(re.compile(r"kn-lambda |\b(CommandError|Remedy)\(").search, sources))
    texts = [text for tree in trees for text in texts_of(tree)]
    for page in (ROOT / "service" / "console" / "templates").glob("*.html"):
        commands = re.findall(r'{{ command\("(.*?)\) }}', page.read_text())
        texts += [
            "kn-lambda " + re.sub(r'" ~ [^"]*("|$)', "1", command.partition(" ~ (")[0]).strip('"')
            for command in commands
        ]
    hints = {hint for text in texts for hint in HINT.findall(text)} - DYNAMIC_HINTS
    assert len(hints) > 50
    assert all(map(parse_command_line, hints))
    of_this_folder = [hint for hint in hints if getattr(parse_command_line(hint), "name", "") is None]
    unnamed = [hint for hint in of_this_folder if not re.search("--correlation|--release", hint)]
    assert unnamed == [], "name the function"
    assert {hint for hint in hints if re.search("[A-Z]{3}", hint)} == PLACEHOLDER_HINTS


OLD = json_response(**with_status(describe(factories.with_three_revisions()) | {"outdated_wrapper": True}))
NO_SUBSCRIBER = json_response(status="acknowledged", message="nothing to do")


@cases(
    (".", "describe tp1/parser1", OLD, "next: kn-lambda deploy parser1 --name tp1/parser1 --force"),
    ("parser1", "describe tp1/parser1", OLD, "next: kn-lambda deploy . --name tp1/parser1 --force"),
    ("..", "describe tp1/parser1", OLD, "next: kn-lambda deploy FOLDER --name tp1/parser1 --force"),
    (".", "build ls parser1", json_response(builds=[]), "to start one: kn-lambda deploy parser1"),
    (
        ".",
        "invoke parser1 --job",
        json_response(message="it allows no jobs"),
        "see: kn-lambda deploy parser1",
    ),
    (".", "send io.knative.lambda.x --subject f", NO_SUBSCRIBER, "kn-lambda invoke shop/f"),
    (".", "runs check parser1 --code nowhere", None, "kn-lambda runs check parser1 --code parser1"),
    (".", "secret set f A=b --kube-context c", None, "kn-lambda secret set f A --kube-context c"),
    (".", "deploy 'my code' --name f", json_response(404), "see: kn-lambda deploy --name f 'my code/one'"),
)
def test_hint_fills_in_known_values(place, line, found, reported, cli, monkeypatch):
    write_files("my code", handlers("one/parser.py"))
    monkeypatch.chdir(write_files(".", handlers("parser1/parser.py")) / place)
    assert cli(line, *filter(None, [found])).err == containing(f"{reported}\n")


@cases(
    (LOCAL_PROGRAM, None, "  next: kn-lambda ls", f"  next: {LOCAL_PROGRAM} ls"),
    (
        LOCAL_PROGRAM,
        None,
        "no: kn-lambda init a && kn-lambda ls",
        f"no: {LOCAL_PROGRAM} init a && {LOCAL_PROGRAM} ls",
    ),
    (LOCAL_PROGRAM, "/usr/bin/kn-lambda", "`kn-lambda run`", f"`{LOCAL_PROGRAM} run`"),
    (LOCAL_PROGRAM, LOCAL_PROGRAM, "kn-lambda ls", "kn-lambda ls"),
    ("'/my files/kn-lambda'", None, "kn-lambda --help", "'/my files/kn-lambda' --help"),
    (LOCAL_PROGRAM, None, "kn-lambda is in /bin/kn-lambda ls", "kn-lambda is in /bin/kn-lambda ls"),
    ("pytest", None, "kn-lambda ls", "kn-lambda ls"),
)
def test_hint_keeps_program_path(typed, on_path, text, told, monkeypatch):
    monkeypatch.setattr("sys.argv", shlex.split(typed))
    monkeypatch.setattr("shutil.which", lambda name: on_path)
    assert make_copyable(text) == told


def rewrite_hint(typed, hint):
    context = copy_context()
    context.run(remember_invocation, parse_command_line(typed))
    return context.run(make_copyable, f"kn-lambda {hint}").removeprefix("kn-lambda ")


@cases(
    ("ls -cprd", "runs show 1", "runs show --context prd 1"),
    ("ls --server=http://a", "describe f", "describe --server http://a f"),
    ("ls -c prd --stage qa", "init f", "init f"),
    ("ls -c prd --server http://a", "ls --context b", "ls --context b"),
    ("ls --stage qa", "stage ls", "stage ls"),
    ("ls --stage qa -c prd", "dev f", "dev --stage qa f"),
    ("token create ci --stage qa --tenant acme", "ls", "ls"),
    ("deploy --stage qa --yes --dry-run", "rollback f", "rollback --stage qa f"),
    ("deploy --stage qa", "promote demo..qa/f", "promote --stage qa demo/f"),
    ("runs show 1 --stage qa", "logs demo..pr-1/f", "logs --stage pr-1 demo/f"),
    ("ls --stage qa", "ls, or: kn-lambda logs a..b/f", "ls --stage qa, or: kn-lambda logs --stage b a/f"),
    ("ls --tenant acme", "dlq ls", "dlq ls --tenant acme"),
    ("ls --tenant acme", "describe acme/f", "describe acme/f"),
    ("deploy . --tenant acme", "deploy apps/f", "deploy --tenant acme apps/f"),
    ("secret set acme..qa/f KEY", "deploy f", "deploy --stage qa --tenant acme f"),
    ("dlq show 1 --poison", "dlq ls", "dlq ls --poison"),
    ("promote f 10 --id e-1 --plan-id p --reason slow", "promote f", "promote --reason slow f"),
    ("plan . --min 0 --expect-no-changes", "deploy f", "deploy --min 0 --dry-run f"),
    (
        "deploy . --env 'A=b c' --env B=1 --ttl 1d --dry-run --stage pr-7 -o json",
        "deploy f",
        "deploy --env 'A=b c' --env B=1 --ttl 1d --dry-run --stage pr-7 --output json f",
    ),
)
def test_hint_keeps_flags(typed, hint, expected, home):
    assert rewrite_hint(typed, hint) == expected


def test_hint_keeps_the_stage_of_the_variable(home, monkeypatch):
    monkeypatch.setenv("KN_LAMBDA_STAGE", "qa")
    assert rewrite_hint("ls", "deploy f") == "deploy --stage qa f"
    assert rewrite_hint("ls --stage production", "deploy f") == "deploy --stage production f"


def test_hint_for_a_parent_folder_keeps_the_preview_temporary(cli):
    write_files(".", handlers("one/parser.py two/parser.py"), {"web/function.yaml": "spec: {}"})
    err = cli("deploy . --name f --stage pr-7 --ttl 1d", json_response(404)).err
    assert err == containing(
        "folders: one, two, web; …see: kn-lambda deploy --name f --ttl 1d --stage pr-7 one\n"
    )
