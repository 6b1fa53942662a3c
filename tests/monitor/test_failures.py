"""What is told of a failed build's log: the reason in the tool's words, and an end without secrets.

`outputs/` holds a file for each tool and version. Each was run, with the options of our Dockerfiles, on small
projects with one fault; a section has the fault's name, what is to be told of it, and what the tool printed
with places and times made equal.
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


def told(output, command="install what is needed"):
    """Return what is told of a command that failed with this output, after one that only complained."""
    before = "INFO[0002] Running: [/bin/sh -c pip install six]\nERROR: pip's resolver is not sure"
    after = "error building image: error building stage: failed to execute command: exit status 1"
    found = classify(f"{before}\nINFO[0003] Running: [/bin/sh -c {command}]\n{output}\n{after}\n", Exit(1))
    return f"{found.reason}: {found.message.removeprefix('the build failed with exit code 1: ')}"


@cases("go", "npm", "pip", "pnpm", "uv", "yarn")
def test_the_message_is_the_tools_own_reason(tool):
    versions = [SECTION.findall(file.read_text()) for file in OUTPUTS.glob(f"{tool}-*.txt")]
    assert min(map(len, versions)) >= 8
    for sections in versions:
        assert [(fault, told(output)) for fault, _, output in sections] == [one[:2] for one in sections]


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
def test_mistakes_in_code_are_not_those_of_packages_and_others_have_last_words(command, output, expected):
    assert told(output, command) == expected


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
def test_the_last_telling_line_of_the_log_or_of_the_termination_message_gives_the_reason(reason, log):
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
def test_secrets_control_characters_and_kanikos_usage_go(text, cleaned):
    assert clean(text) == cleaned


def test_the_end_of_a_log_has_100_lines_and_begins_with_a_whole_one():
    assert tail("".join(f"{n}\n" for n in range(500))).split("\n") == [str(n) for n in range(400, 500)]
    assert search_window(b"one\ntwo\n") == b"one\ntwo\n"
    assert search_window(b"token=" + b"x" * 65536 + b"\nthe cause\n") == b"the cause\n"


@given(st.text(max_size=300), st.integers(1, 60), st.builds(Exit, st.integers(1, 255), st.text(), st.text()))
def test_any_log_has_a_message_of_one_short_line_and_a_short_printable_end_without_keys(text, times, exit):
    message, kept = classify(text, exit).message, tail(f"{text} {KEY} {text}" * times)
    assert (0 < len(message) <= 500, "\n" in message) == (True, False)
    assert (len(kept.encode()) <= 8192, kept.count("\n") < 100, KEY in kept) == (True, True, False)
    assert all(char in "\n\t" or char.isprintable() or ord(char) > 0x9F for char in kept)


@pytest.mark.long
def test_a_log_that_is_made_to_be_slow_is_not():
    words = ["secret", "x", "token=", "eyJ", "://", "\x1b]", "/v2/", "a:b@", "s3 ", "go: "]
    words += ["-----BEGIN PRIVATE KEY-----"]
    lines = ["npm error Found: x", "npm error Missing: x", "cause: x", "x" * 60, "a.go:1:1: ", "Error: "]
    lines += ['➤ YN0028: │ +"x":']
    for log in [word * (65536 // len(word)) for word in words] + [f"{line}\n" * 1000 for line in lines]:
        began = time.process_time()
        classify(log, Exit(1))
        assert time.process_time() - began < 1, log[:30]
