"""The same function gives the same answer in every language, but for what runtimes/README.md explains."""

import json
import re

import pytest

from tests.runtimes.compared import TABLES, Answer, structured
from tests.runtimes.conftest import LANGUAGES

PASSING = frozenset({"ce-time", "connection", "content-length", "date", "keep-alive"})
"""Headers that are new each time, or about the connection."""
NEW_ID = re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}")


def answered(raw: bytes) -> Answer:
    """Read an answer; one that did not come has the status 0."""
    head, _, body = raw.partition(b"\r\n\r\n")
    if not head:
        return Answer(0, {}, None, "")
    first, *lines = NEW_ID.sub("NEW", head.decode("latin-1")).split("\r\n")
    headers = {name.lower(): value for name, value in (line.split(": ", 1) for line in lines)}
    status = int(first.split()[1])
    if headers.get("content-type") != "application/json":  # from what reads HTTP
        return Answer(status, {}, None, body.decode())
    data = json.loads(NEW_ID.sub("NEW", body.decode())) if body else {}
    data.pop("metrics", None)
    error = data.get("error")
    message = error.pop("message") if isinstance(error, dict) else ""
    return Answer(status, {name: headers[name] for name in headers.keys() - PASSING}, data, message)


@pytest.mark.parametrize("table", TABLES)
def test_the_same_request_gets_the_same_answer(shared, table) -> None:
    # Refusals hold the event, so that this is compared, too.
    functions = {language: shared(language, "whole", REPORT_REFUSED="true") for language in LANGUAGES}
    wrong = []
    for name, request, wanted in table():
        answers = {each: answered(function.raw(request, ends=False)) for each, function in functions.items()}
        first, *others = (answer._replace(message="") for answer in answers.values())
        if others != [first, first] or not all(map(wanted, answers.values())):
            wrong += [name, *(f"    {each}: {answers[each]!s:.1200}" for each in answers)]
    assert not wrong, "\n".join(wrong)


def test_json_that_languages_read_in_ways_of_their_own_is_taken_or_refused_for_good(common):
    function = common("whole", REPORT_REFUSED="true")
    deep = '{"return": 1, "deep": ' + "[" * 1200 + "]" * 1200 + "}"
    for data in ("1234567890123456789", "1e400", r'"a\ud800b"', deep):
        assert answered(function.raw(structured(f'"data": {data}'), ends=False)).status in (200, 400, 422)
