"""Tests what all commands share: lookup, help, flags, names, payloads and output."""

import io
import json
import re
import subprocess
import sys
from importlib import import_module

import yaml

from kn_common.terminal_text import escape_controls
from kn_lambda.command_list import ALIASES, COMMANDS
from kn_lambda.errors import Exit
from kn_lambda.project.function_names import fill_default_name, name_from_folder
from kn_lambda.terminal.flags import EXAMPLES, FLAGS, build_parser
from kn_lambda.terminal.output import Output, format_pairs, table
from service import VERSION
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import (
    ROOT,
    Like,
    containing,
    handlers,
    json_response,
    parse_command_line,
    raises_command_error,
    write_files,
)

PAGE = (ROOT / "docs" / "guides" / "using-the-cli.md").read_text()
PAGE += (ROOT / "docs" / "reference" / "cli-behavior.md").read_text()
REFERENCE = (ROOT / "docs" / "reference" / "cli.md").read_text()
GROUPS = {name.split()[0] for name in (*COMMANDS, *ALIASES)}
IN_TABLES = [one for row in re.findall(r"(?m)^\| .+ \| (.+) \|$", PAGE) for one in row.split("`")[1::2]]
DOCUMENTED = re.findall(r"(?m)^kn-lambda (.+?)(?: +#.*| < .*)?$", PAGE)
DOCUMENTED += [line for line in IN_TABLES if line.split()[0] in GROUPS]
SHOWN_BY_HELP = [re.split(" [<>]", line)[0] for lines in EXAMPLES.values() for line in lines]


@cases(*sorted(name for name, (_, does) in COMMANDS.items() if does and name != "env"))
def test_command_has_help_flags_and_implementation(command, cli):
    summary, target = COMMANDS[command]
    module, _, function = target.partition(":")
    assert callable(getattr(import_module(f"kn_lambda.commands.{module}"), function))
    status, out, _ = cli(f"{command} --help")
    assert (status, out.replace("\n", " ")) == (0, containing(summary[1:]))
    common = {"--output", "--context", "--server", "--quiet", "--verbose", "--no-input", "--color"}
    assert common <= build_parser(command)._option_string_actions.keys()


def test_docs_list_all_commands_and_statuses():
    assert {*FLAGS, *EXAMPLES, *ALIASES.values()} <= {*COMMANDS}
    assert {*re.findall(r"(?m)^#+ kn-lambda (.+)$", REFERENCE)} >= {*COMMANDS}
    listed = {int(number) for number in re.findall(r"(?m)^\| (\d) \|", PAGE)}
    assert listed == {status for status in Exit if status < Exit.INTERRUPTED}


@cases(*DOCUMENTED, *SHOWN_BY_HELP)
def test_examples_parse(line):
    assert parse_command_line(line)


def test_help_lists_each_command_once_with_everyday_commands_first(cli):
    text = cli("--help").out

    assert sorted(re.findall(r"(?m)^  (\S+)  ", text)) == sorted(name for name in COMMANDS if " " not in name)
    assert text.split("\n\n")[2] == Like("Everyday commands:\n  init …\n  deploy …")


def test_help_avoids_slow_imports():
    code = "from kn_lambda.main import main; import sys; main(['--help']); print(*sorted(sys.modules))"
    imported = subprocess.check_output([sys.executable, "-c", code], text=True).splitlines()[-1].split()
    assert not {"argparse", "json", "ssl", "yaml", "rich", "typing", "dataclasses"} & {*imported}


NO_JSON = {"a.json": "name: Ada", "open": '{"a": 1', "comma": "[1,]", "quote": '"Ada', "comment": "// a\n{"}


@cases(
    ("deploi", 'unknown command "deploi"; did you mean deploy?'),
    ("build lgs", 'unknown command "build lgs"; did you mean logs?'),
    ("deploy --dryrun", "did you mean --dry-run?"),
    ("-o json ls", "-o must come after the command"),
    ("describe", "the following arguments are required: NAME"),
    ("describe 'demo/My Function'", "invalid name 'My Function'"),
    ("describe hello", "no tenant specified"),
    *(
        (f"logs a/f --since='{text}'", "invalid duration …: use a value such as 90s")
        for text in ("m", "1.5h", "5 m", "-1s")
    ),
    ("deploy --timeout ''", "invalid duration"),
    ("ls --server 127.0.0.1:1", "invalid URL '127.0.0.1:1'"),
    ("ls --server lambda.example.com", "invalid URL 'lambda.example.com'"),
    ("ls --server http://host:port", "invalid URL 'http://host:port'"),
    ("ls --server https://", "invalid URL 'https://'"),
    ("promote hello 30 --all", "not both"),
    ("rollback hello 3 --event e-1", "not both"),
    ("dlq purge abc1 --cause timeout --yes", "not both"),
    ("logs --correlation order-17 --follow", "use --since or --grep"),
    ("logs --correlation order-17 --tail 3", "use --since or --grep"),
    ("logs --correlation order-17 --revision 2", "use --since or --grep"),
    ("runs retry", "either a run ID, or --all"),
    ("runs retry --all prices --yes abc123", "either a run ID, or --all"),
    ("runs callback abc123 yes", "kn-lambda runs callback abc123 true"),
    ("runs callback abc123 boss No", "kn-lambda runs callback abc123 boss false"),
    ("secret set a/f ONE=hunter2", "pass only the key"),
    *((f"secret set a/f {key}", "invalid environment variable name") for key in ("A-B", "''")),
    ("deploy --image f:1 --name a/f --secret =x", "--secret"),
    ("env preview", "see: kn-lambda env new"),
    ("login", "does not require a login"),
    ("context set dev --server https://dev --token-stdin", "no token was provided"),
    ("invoke a/f Ada", "is not valid JSON"),
    ("invoke a/f @nofile", "cannot read nofile"),
    ("invoke a/f -", "standard input is not valid JSON"),
    *((f"invoke a/f @{name}", f"{name} is not valid JSON") for name in NO_JSON),
    ("invoke a/f Ada --text --bytes", "either --text or --bytes"),
    ("init f --template workflow --language go", "template workflow is not available in go"),
)
def test_usage_error_sends_no_request(line, reported, cli, server, monkeypatch):
    monkeypatch.delenv("KN_LAMBDA_TENANT")
    write_files(".", NO_JSON)
    result = cli(line, piped=b"\n")
    assert (result, server.seen) == ((Exit.USAGE_ERROR, "", containing(reported)), [])
    assert "hunter2" not in result.err, "a secret value is not repeated"


@cases(
    ("describe", {"name": "hello"}),
    ("history", {"name": "hello"}),
    ("why @4", {"name": "hello@4"}),
    ("logs --follow", {"name": "hello"}),
    ("logs --correlation order-42", {"name": ""}),
    ("invoke", {"name": "hello", "data": ""}),
    ("""invoke '{"name": "Eve"}'""", {"name": "hello", "data": '{"name": "Eve"}'}),
    ("invoke @event.json", {"name": "hello", "data": "@event.json"}),
    ("invoke -", {"name": "hello", "data": "-"}),
    ("invoke other", {"name": "other", "data": ""}),
    ("invoke other {}", {"name": "other", "data": "{}"}),
    ("invoke 12", {"name": "hello", "data": "12"}),
    ("invoke --text Ada", {"name": "hello", "data": "Ada"}),
    ("invoke --bytes Ada", {"name": "hello", "data": "Ada"}),
    ("rollback 3", {"name": "hello", "revision": 3}),
    ("rollback other 3", {"name": "other", "revision": "3"}),
    ("rollback 12 3", {"name": "12", "revision": "3"}),
    ("promote 50", {"name": "hello", "percent": 50}),
    ("diff 3 4", {"name": "hello", "revisions": [3, 4]}),
    ("diff other 3 4", {"name": "other", "revisions": [3, 4]}),
    *((f"build {command}", {"build": "hello"}) for command in ("logs", "cancel", "retry")),
)
def test_name_defaults_to_current_folder(line, expected, here):
    write_files(here, handlers("parser.py"))
    fill_default_name(arguments := parse_command_line(line))
    assert {name: vars(arguments)[name] for name in expected} == expected


@cases(
    ("hello", "hello"),
    ("My_Function.v2", "My_Function.v2"),
    ("My Function", "my-function"),
    ("Grüße", "grusse"),
    ("orders (copy) ", "orders-copy"),
    ("_private", "private"),
    *((folder, "") for folder in ("x" * 80, "заказы 2", "---")),
)
def test_derives_function_name_from_folder(folder, name, here):
    with raises_command_error("" if name else "invalid name …; allowed: 1 to 63") as error:
        assert name_from_folder(here / folder) == name
    assert name or "--name NAME" in error.value.hint


@cases(
    ("""'"Ada"'""", b"", "Ada", False),
    ("""--text '{"a": 1}'""", b"", '{"a": 1}', False),
    ("null", b"", None, False),
    ("-", b"12\n", 12, False),
    ("-", b"two\nlines\n\n", "two\nlines\n", False),
    ("-", b'{"name": "//Ada" /* hers */}', {"name": "//Ada"}, False),
    ("-", b"```json\n[1]\n```\n", [1], False),
    ("-", b"```\nhello\n```", "```\nhello\n```", False),
    ("-", b"// hello", "// hello", False),
    ("@data", b'// paid\n{"name": "Ada"}\n', {"name": "Ada"}, False),
    ("@data", b"hello\n", "hello", False),
    ("@data", b"\x89PNG\r\n\x1a\n", "iVBORw0KGgo=", True),
    ("--bytes @data", b'{"a": 1}\n', "eyJhIjogMX0K", True),
)
def test_payload_is_json_string_or_bytes(words, content, payload, is_bytes, cli, server):
    write_files(".", {"data": content})
    result = json_response(functionName="f", result={"statusCode": 200, "body": "hi"})
    assert cli(f"invoke a/f {words}", result, piped=content)[:2] == (0, "hi\n")
    sent = server.seen[0].json()["data"]
    assert (sent["payload"], sent.get("isBase64Encoded", False)) == (payload, is_bytes)


@cases(
    ("", [json_response(version="0.1.0")], "control plane 0.1.0 at URL\n"),
    ("", [json_response(version="\x1b[31m")], "control plane \\x1b[31m at URL\n"),
    ("", [(200, {}, b"<html>")], ""),
    ("", [None], ""),
    (None, [], ""),
)
def test_server_version_is_shown_only_on_terminal(typed, answers, more, cli, server):
    assert cli("--version", *answers, typed=typed)[:2] == (0, f"{VERSION}\n{more.replace('URL', server.url)}")
    assert len(server.seen) == len(answers)


@cases(
    ("\x1b[2J", r"\x1b[2J"),
    ("\x9b2J\r\x07\x7f", r"\x9b2J\r\x07\x7f"),
    ("ok\N{RIGHT-TO-LEFT OVERRIDE}ko", r"ok\u202eko"),
    ("a\nb\N{LINE SEPARATOR}c", "a\nb\\u2028c"),
    ("\ud800", r"\ud800"),
    emoji=("👩‍👩‍👧 🏴󠁧󠁢󠁳󠁣󠁴󠁿 🫨", None),
    persian=("می‌خواهم", None),
    sinhala=("ක්‍ෂ", None),
    spaces=("Ça va\N{NO-BREAK SPACE}? 東京\N{IDEOGRAPHIC SPACE}都", None),
    tab=("a\tb", None),
)
def test_escapes_only_control_characters(text, escaped):
    output = Output(out=(stream := io.StringIO()), err=stream)
    output.info(text), output.warn(text), output.result(None, text), output.line(None, text)
    assert (
        stream.getvalue()
        == f"{escaped or text}\nwarning: {escaped or text}\n{escaped or text}\n{escaped or text}\n"
    )

    for name, load in (("json", json.loads), ("yaml", yaml.safe_load)):
        Output(name, out=(stream := io.StringIO())).result([text])
        assert load(stream.getvalue()) == [text]
        assert escape_controls(stream.getvalue()) == stream.getvalue()


def test_only_its_own_colours_reach_the_terminal():
    output = Output(colour="always", err=(stream := io.StringIO()))
    output.info(output.colorize("red", "\x1b[0m\x1b[8m"))
    assert stream.getvalue() == "\x1b[31m\\x1b[0m\\x1b[8m\x1b[0m\n"


@cases((False, "a\r\n\x1b[2J\n\n"), (True, "a\n\\x1b[2J\n"))
def test_response_is_exact_outside_a_terminal(is_terminal, printed):
    stream = io.StringIO()
    stream.isatty = lambda: is_terminal
    Output(out=stream).response("a\r\n\x1b[2J\n\n")
    assert stream.getvalue() == printed


def test_multiline_values_stay_aligned():
    assert (
        format_pairs({"name": "a", "why": "one\nname  b", "url": ""}) == "name  a\nwhy   one\n      name  b"
    )


@cases(
    ("a", False, ["a  " + "word " * 9 + "word"]),
    ("a", True, ["a  " + "word " * 6 + "word", "   word word word"]),
    ("a" * 20, True, ["a" * 20, "  " + "word " * 6 + "word", "  word word word"]),
)
def test_last_column_wraps_on_terminal(name, is_terminal, lines, monkeypatch):
    monkeypatch.setenv("COLUMNS", "40")
    monkeypatch.setattr("sys.stdout.isatty", lambda: is_terminal)
    assert table(("N", "WHY"), [(name, " ".join(["word"] * 10))]).splitlines()[1:] == lines
