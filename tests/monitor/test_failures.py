"""Tests the diagnosis of a failed build's log, and the redaction of its tail.

`outputs/` has a file per tool and version. Each tool was run with the options of our Dockerfiles on small
projects with one fault. A section has the fault's name, the expected diagnosis and the tool's output, with
paths and times normalized.
"""

import re
import time
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from monitor.build_log import clean, search_window, tail
from monitor.failures import Exit, classify
from tests.automation.tables import cases

OUTPUTS = Path(__file__).with_name("outputs")
SECTION = re.compile(r"^==== (.+)\n(.+)\n----\n((?:(?!==== ).*\n)+)", re.MULTILINE)
KEY, SECRET = "AKIAIOSFODNN7EXAMPLE", "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"  # AWS's own examples
USAGE = "Usage:\n  executor [flags]\n\n    --skip-push-permission-check   Skip check of the push permission\n"


def diagnose(output, command="install what is needed"):
    """Return the diagnosis of a command that failed with this output, after one that only warned."""
    before = "INFO[0002] Running: [/bin/sh -c pip install six]\nERROR: pip's resolver is not sure"
    after = "error building image: error building stage: failed to execute command: exit status 1"
    diagnosis = classify(
        f"{before}\nINFO[0003] Running: [/bin/sh -c {command}]\n{output}\n{after}\n", Exit(1)
    )
    return f"{diagnosis.reason}: {diagnosis.message.removeprefix('the build failed with exit code 1: ')}"


@cases("go", "npm", "pip", "pnpm", "uv", "yarn")
def test_message_quotes_tool_error(tool):
    versions = [SECTION.findall(file.read_text()) for file in OUTPUTS.glob(f"{tool}-*.txt")]
    assert min(map(len, versions)) >= 8
    for sections in versions:
        assert [(fault, diagnose(output)) for fault, _, output in sections] == [
            section[:2] for section in sections
        ]


@cases(
    ("make", "configure: no licence\ngiving up", "error: giving up"),
    ("make", "", "error: Running: [/bin/sh -c make]"),
    ("pip install a", "", "dependency_install: Running: [/bin/sh -c pip install a]"),
    ("make", "npm error code E1\nnpm error no room", "dependency_install: no room"),
    ("npm i", "npm error notarget None.\nnpm error notarget In most", "dependency_install: None."),
    ("npm run b", "> tsc\n\na.ts(1,45): error TS2322: no\nend", "error: a.ts(1,45): error TS2322: no"),
    ("npm run b", 'a.ts:2:63: error: Expected ")"', 'error: a.ts:2:63: error: Expected ")"'),
    ("npm run b", "error: the script build wrote none", "error: error: the script build wrote none"),
    ("go build", "# code\ncode/a.go:10:9: undefined: b", "error: code/a.go:10:9: undefined: b"),
)
def test_distinguishes_code_and_dependency_errors(command, output, expected):
    assert diagnose(output, command) == expected


@cases(
    ("s3_access", "error resolving source context: NoSuchKey: The specified key does not exist"),
    ("s3_access", "Error: error resolving source context: failed to get s3 object: 403 Forbidden"),
    ("s3_access", f"error: AccessDenied: Access Denied status code: 403, request id: X\n{USAGE}"),
    ("s3_access", "error downloading context: bucket answered 404"),
    ("registry_access", "error checking push permissions -- make sure you entered the correct tag"),
    ("registry_access", "error pushing image: failed to push to destination r/x: UNAUTHORIZED: no"),
    ("registry_access", "POST https://r.example/v2/x/blobs/uploads/: TOOMANYREQUESTS: too many requests"),
    ("registry_access", "GET https://r.example/v2/python/manifests/3.11: unexpected status code 429"),
    ("registry_access", 'error building image: Get "https://r.example/v2/": EOF'),
    ("registry_access", 'Get "https://r.example/v2/": dial tcp: lookup r.example: no such host'),
    ("registry_access", "AccessDeniedException: not authorized to perform: ecr:InitiateLayerUpload"),
    ("registry_access", "ERROR: No matching distribution found for x\nerror pushing image: denied: no"),
    ("dockerfile", "error building image: parsing dockerfile: dockerfile parse error on line 3"),
    ("dockerfile", "Error: error resolving dockerfile path: please provide a valid path"),
    ("dependency_install", "error: subprocess-exited-with-error\nexit status 1"),
    ("dependency_install", "npm ERR! code E404"),
    ("dependency_install", "npm error 404 Not Found - GET"),
    ("dependency_install", "go: example.com/x@v1.2.3: unknown revision v1.2.3"),
    ("error", "INFO[0001] something else\npanic: oh no"),
    ("error", ""),
)
def test_last_matching_line_gives_reason(reason, log):
    assert classify(log, Exit(1)).reason == classify("", Exit(1, message=log)).reason == reason


@cases(
    (f"using key {KEY} now", "using key *** now"),
    (f"split by colour: AKIA\x1b[0m{KEY[4:]}", "split by colour: ***"),
    (f"AWS_SECRET_ACCESS_KEY={SECRET}", "AWS_SECRET_ACCESS_KEY=***"),
    (f'"aws_secret_access_key": "{SECRET}"', '"aws_secret_access_key": ***'),
    (f"aws_session_token = '{SECRET}' DB_PASSWORD=hunter2", "aws_session_token = *** DB_PASSWORD=***"),
    ("Bearer abc.def.ghi or Basic dXNlcjpwYXNz", "Bearer *** or Basic ***"),
    ("--index-url https://user:hunter2@pypi.example", "--index-url https://***@pypi.example"),
    ("by ghp_0123456789abcdef0123456789abcdef0123", "by ***"),
    ("?X-Amz-Credential=C%2F1&X-Amz-Signature=dead&x=1", "?X-Amz-Credential=***&X-Amz-Signature=***&x=1"),
    ("eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiIxMjM0In0.c2lnbmF0dXJl", "***"),
    ("-----BEGIN RSA PRIVATE KEY-----\nMIIE\n-----END RSA PRIVATE KEY----- end", "*** end"),
    ("-----BEGIN PRIVATE KEY-----\nMIIE and the log ends", "***"),
    ("\x1b[1;31mred\x1b[0m \x1b]0;title\x07bell\x07\x00\ttab\r\nnext\rover", "red bell\ttab\nnext\nover"),
    (f"Error: no context\n{USAGE}", "Error: no context\n"),
    ("python:3.11 step 3: ERROR: tokenise failed", "python:3.11 step 3: ERROR: tokenise failed"),
)
def test_cleans_secrets_control_characters_and_usage(text, cleaned):
    assert clean(text) == cleaned


@cases(
    *(f"{prefix}{'A' * 16}" for prefix in ("AKIA", "ASIA", "AROA", "AIDA", "github_pat_", "glpat-", "npm_")),
    *(f"{prefix}{'A' * 16}" for prefix in ("ghp_", "gho_", "ghu_", "ghs_", "ghr_", "pypi-", "xoxb-")),
    *(f"{name}=1" for name in ("Secret", "TOKEN", "passwd", "passphrase", "apikey", "access-key")),
    *("BEARER a", "basic AAAAAAAA", "x-amz-signature=1", "\u017fecret=1"),
)
def test_each_kind_of_secret_is_masked_on_its_own(text):
    assert clean(text).endswith("***")


def test_tail_has_100_whole_lines():
    assert tail("".join(f"{n}\n" for n in range(500))).split("\n") == [str(n) for n in range(400, 500)]
    assert search_window(b"one\ntwo\n") == b"one\ntwo\n"
    assert search_window(b"token=" + b"x" * 65536 + b"\nthe cause\n") == b"the cause\n"


@given(st.text(max_size=300), st.integers(1, 60), st.builds(Exit, st.integers(1, 255), st.text(), st.text()))
def test_message_and_tail_are_bounded_and_redacted(text, times, exit):
    message, log_tail = classify(text, exit).message, tail(f"{text} {KEY} {text}" * times)
    assert (0 < len(message) <= 500, "\n" in message) == (True, False)
    assert (len(log_tail.encode()) <= 8192, log_tail.count("\n") < 100, KEY in log_tail) == (
        True,
        True,
        False,
    )
    assert all(char in "\n\t" or char.isprintable() or ord(char) > 0x9F for char in log_tail)


@pytest.mark.long
def test_adversarial_log_is_classified_quickly():
    words = ["secret", "x", "token=", "eyJ", "://", "\x1b]", "/v2/", "a:b@", "s3 ", "go: "]
    words += ["-----BEGIN PRIVATE KEY-----"]
    lines = ["npm error Found: x", "npm error Missing: x", "cause: x", "x" * 60, "a.go:1:1: ", "Error: "]
    lines += ['➤ YN0028: │ +"x":']
    for log in [word * (65536 // len(word)) for word in words] + [f"{line}\n" * 1000 for line in lines]:
        began = time.process_time()
        classify(log, Exit(1))
        assert time.process_time() - began < 1, log[:30]
