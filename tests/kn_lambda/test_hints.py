"""Commands in messages work when they are copied: those of kn-lambda, of the service and of the console."""

import ast
import re
import shlex

from automation.functions.description import describe
from kn_lambda import conditions
from kn_lambda.command_list import COMMANDS, FORMER_COMMANDS
from kn_lambda.hints import make_copyable
from tests.automation import worlds
from tests.automation.tables import cases
from tests.kn_lambda.world import ROOT, answer, handlers, parsed, saying, written

OWN = ".venv/bin/kn-lambda"
ROOMS = ("kn_lambda", "automation", "service", "console", "components", "local", "doctor")
GROUPS = "|".join({name.split()[0] for name in (*COMMANDS, *FORMER_COMMANDS)})
HINT = re.compile(rf"kn-lambda ((?:{GROUPS})\b.*?)(?=$|[`,;\n]| &&| looks for| in a Git)")
UNKNOWN = {
    "context set NAME --server URL --token-stdin",
    "deploy FOLDER --name 1",
    "deploy FOLDER --name 1 --force",
    "env new [FOLDER]",
    "runs callback 1 1 DATA",
}
"""Hints with placeholders, for what only their reader knows."""
PUT_TOGETHER = {"runs 1"}
"""Hints whose command is a value."""


def text_of(node):
    """Return a text of the source, with 1 for each value that begins a word."""
    parts = node.values if isinstance(node, ast.JoinedStr) else [node]
    text = "".join(str(one.value) if isinstance(one, ast.Constant) else "\0" for one in parts)
    return text.replace(" \0", " 1").replace("\0", "")


def texts_of(node):
    """Yield the texts below a node, without docstrings. Remedies and errors leave the program's name out."""
    if isinstance(node, ast.JoinedStr | ast.Constant):
        yield text_of(node)
    elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
        if isinstance(node, ast.Call) and getattr(node.func, "id", "") in ("CommandError", "Remedy"):
            commands = [*node.args[2:], *(one.value for one in node.keywords if one.arg == "command")]
            yield from (f"kn-lambda {text_of(one)}" for one in commands)
        if isinstance(node, ast.Assign) and getattr(node.targets[0], "id", "") in ("command", "hint", "show"):
            yield f"kn-lambda {text_of(node.value)}"
        for child in ast.iter_child_nodes(node):
            yield from texts_of(child)


def test_every_hint_is_taken_by_the_parser_and_has_placeholders_only_for_what_is_not_known():
    sources = (path.read_text() for room in ROOMS for path in (ROOT / room).rglob("*.py"))
    trees = map(ast.parse, filter(re.compile(r"kn-lambda |\b(CommandError|Remedy)\(").search, sources))
    texts = [text for tree in trees for text in texts_of(tree)]
    for page in (ROOT / "console" / "templates").glob("*.html"):
        found = re.findall(r'{{ command\("(.*?)\) }}', page.read_text())
        texts += [
            "kn-lambda " + re.sub(r'" ~ [^"]*("|$)', "1", one.partition(" ~ (")[0]).strip('"')
            for one in found
        ]
    hints = {hint for text in texts for hint in HINT.findall(text)} - PUT_TOGETHER
    assert len(hints) > 50
    assert all(map(parsed, hints))
    of_this_folder = [hint for hint in hints if getattr(parsed(hint), "name", "") is None]
    assert [hint for hint in of_this_folder if "--correlation" not in hint] == [], "name the function"
    assert {hint for hint in hints if re.search("[A-Z]{3}", hint)} == UNKNOWN


OLD = answer(**describe(worlds.grown()) | {"deceivable": True, "status": None})
NOBODYS = answer(status="acknowledged", message="nothing to do")


@cases(
    (".", "get tp1/parser1", OLD, "next: kn-lambda deploy parser1 --name tp1/parser1"),
    ("parser1", "get tp1/parser1", OLD, "next: kn-lambda deploy . --name tp1/parser1"),
    ("..", "get tp1/parser1", OLD, "next: kn-lambda deploy FOLDER --name tp1/parser1"),
    (".", "build ls parser1", answer(builds=[]), "to start one: kn-lambda deploy parser1"),
    (".", "invoke parser1 --job", answer(message="it allows no jobs"), "see: kn-lambda deploy parser1"),
    (".", "send io.knative.lambda.x --subject f", NOBODYS, "kn-lambda invoke shop/f"),
    (".", "runs check parser1 --code nowhere", None, "kn-lambda runs check parser1 --code parser1"),
    (".", "secret set f A=b --kube-context c", None, "kn-lambda secret set f A --kube-context c"),
    (".", "deploy 'my code'", answer(404), "see: kn-lambda deploy 'my code/one'"),
)
def test_a_hint_has_what_is_known(place, line, found, said, cli, monkeypatch):
    written("my code", handlers("one/parser.py"))
    monkeypatch.chdir(written(".", handlers("parser1/parser.py")) / place)
    assert cli(line, *filter(None, [found])).err == saying(f"{said}\n")


@cases(
    (OWN, None, "  next: kn-lambda ls", f"  next: {OWN} ls"),
    (OWN, None, "no: kn-lambda init a && kn-lambda ls", f"no: {OWN} init a && {OWN} ls"),
    (OWN, "/usr/bin/kn-lambda", "`kn-lambda run`", f"`{OWN} run`"),
    (OWN, OWN, "kn-lambda ls", "kn-lambda ls"),
    ("'/my files/kn-lambda'", None, "kn-lambda --help", "'/my files/kn-lambda' --help"),
    (OWN, None, "kn-lambda is in /bin/kn-lambda ls", "kn-lambda is in /bin/kn-lambda ls"),
    ("pytest", None, "kn-lambda ls", "kn-lambda ls"),
    ("kn-lambda -c prd", None, "kn-lambda runs show 1", "kn-lambda runs show --context prd 1"),
    ("kn-lambda --server=http://a", None, "kn-lambda get f", "kn-lambda get --server http://a f"),
    ("kn-lambda -c prd", None, "kn-lambda init f", "kn-lambda init f"),
    ("kn-lambda -c prd", None, "kn-lambda ls --context b", "kn-lambda ls --context b"),
)
def test_a_hint_has_the_program_and_the_platform_that_were_typed(typed, on_path, text, told, monkeypatch):
    monkeypatch.setattr("sys.argv", shlex.split(typed))
    monkeypatch.setattr("shutil.which", lambda name: on_path)
    assert make_copyable(text) == told


@cases(
    ("get shop/hello --watch", "describe shop/hello --watch"),
    ("dead ls", "dlq ls"),
    ("logs shop/get", "logs shop/get"),
)
def test_advice_from_an_older_control_plane_is_shown_with_the_documented_names(former, documented):
    assert conditions.remedy_commands([{"remedies": [{"command": former}]}]) == [documented]
