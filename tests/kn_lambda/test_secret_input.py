"""A secret's value is read whole from a terminal, a pipe or a .env file, or is rejected."""

import io
import os
import pty
import subprocess
import sys

import pytest

from kn_lambda.terminal import prompts, secret_input
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import containing, raises_command_error

PEM = "-----BEGIN TEST KEY-----\nQUFB\nQkJC\n-----END TEST KEY-----\n"
PASTE = "\x1b[200~{}\x1b[201~"
PROGRAM = """
import sys
from kn_lambda.terminal import prompts
from kn_lambda.errors import CommandError
try:
    sys.stdout.buffer.write(prompts.read_secret("value"))
except CommandError as error:
    print(error.message)
"""


@pytest.mark.parametrize(
    ("keys", "value"),
    [
        (PEM.replace("\n", "\r"), PEM),
        (PEM.replace("\n", "\r\n"), PEM),
        (PASTE.format(PEM.rstrip().replace("\n", "\r")) + "\r", PEM),
        (PASTE.format("token\r") + "\r", "token"),
        ("a" * 6000 + "\r", "a" * 6000),
        ("wrong\x15\x7fpäß\x7f\x7fass\x04", "pass"),
        ("pass\x1b[Dword\r", containing("has a control character")),
    ],
    ids=["paste", "CRLF", "bracketed paste", "pasted line", "long line", "editing keys", "arrow key"],
)
def test_prompt_reads_everything_that_is_pasted(keys, value):
    terminal, device = pty.openpty()
    command = [sys.executable, "-c", PROGRAM]
    with subprocess.Popen(command, stdin=device, stderr=device, stdout=subprocess.PIPE) as process:
        shown = b""
        while b"hidden" not in shown:
            shown += os.read(terminal, 1000)
        with open(terminal, "wb", closefd=False) as keyboard:
            keyboard.write(keys.encode())
        assert process.stdout.read().decode() == value
    assert os.read(terminal, 1000).removeprefix(b"\x1b[?2004l") == b"\r\n", "the input is not shown"
    os.close(terminal)
    os.close(device)


@pytest.fixture
def piped(monkeypatch):
    def piped(data):
        warnings = []
        monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(data)))
        return secret_input.parse_value("KEY", prompts.read_secret("value"), warnings.append), warnings

    return piped


@cases(
    (b"token\n", "token"),
    (b"token\r\n", "token"),
    (b"\xef\xbb\xbftoken", "token"),
    (b"OLD NEW\n", "OLD NEW"),
    (b'{\n  "a": "b"\n}\n', '{\n  "a": "b"\n}\n'),
    (b"pa$$w0rd#'", "pa$$w0rd#'"),
    (PEM.encode() * 2, PEM * 2),
)
def test_piped_value_is_stored_as_meant(data, value, piped):
    assert piped(data) == (value, [])


@pytest.mark.parametrize(
    ("data", "problem"),
    [
        (b"caf\xe9", "not UTF-8 (byte 4)"),
        ("token".encode("utf-16"), "it is UTF-16"),
        (b"a\0b", "NUL bytes"),
        (b"x" * 200_000, "200,000 bytes"),
        (PEM.encode()[:30], "incomplete PEM block"),
        (PEM.encode()[25:], "incomplete PEM block"),
        (b"\xef\xbb\xbf\n", "it is empty"),
    ],
    ids=lambda value: "" if isinstance(value, bytes) else value,
)
def test_value_that_cannot_be_right_is_rejected(data, problem, piped):
    with raises_command_error(problem):
        piped(data)


@cases(
    (b"token \n", "whitespace"),
    (b"token\n\n", "whitespace"),
    (b'"token"\n', "quotes"),
    (b"$TOKEN", "not expanded"),
    (b"${{ secrets.TOKEN }}", "not expanded"),
    (b"null\n", "placeholder"),
    (b"a\r\nb\r\n", "Windows line ends"),
    (PEM.replace("\n", "\\n").encode(), "without line breaks"),
    (b"A=1\nKEY=2\n", "secret import"),
    (b"{\n", "incomplete JSON"),
    (b"@key.pem\n", "name of a file"),
)
def test_likely_mistake_gets_a_warning(data, warning, piped, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "key.pem").touch()

    assert piped(data)[1] == [containing(warning)]


@pytest.fixture
def imported(tmp_path, monkeypatch):
    def imported(text, encoding="utf-8"):
        warnings = []
        monkeypatch.chdir(tmp_path)
        (tmp_path / ".env").write_bytes(text.encode(encoding))
        return secret_input.read_env_file(".env", warnings.append), warnings

    return imported


@cases("utf-8", "utf-8-sig", "utf-16")
def test_env_file_is_read_as_people_save_it(encoding, imported):
    text = f"# keys\n\nexport A = 'x # y'\nB=\"{PEM}\"\nC=a#b=\nC=a#b=\n".replace("\n", "\r\n")

    assert imported(text, encoding) == ({"A": "x # y", "B": PEM, "C": "a#b="}, [])


def test_env_file_warns_of_values_that_it_skips_or_cuts(imported):
    assert imported("A=\n\nB=pass #word\n") == (
        {"B": "pass"},
        [containing(".env:1: A has no value"), containing(".env:3: the value of B ends before `#`")],
    )


@cases(
    (
        f"A=1\nB={PEM}",
        ".env:2: cannot store the value of B: it is an incomplete PEM….env:3: expected NAME=VALUE",
    ),
    ('A="unclosed\n', ".env:1: expected NAME=VALUE"),
    ("A=1\nA=2\n", ".env:2: A is set a second time"),
    ("my-key=1\n", ".env:1: expected NAME=VALUE"),
    ("# nothing\n", ".env has no values"),
)
def test_env_file_with_a_problem_stores_nothing(text, problem, imported):
    with raises_command_error(f"{problem}…nothing was stored"):
        imported(text)
