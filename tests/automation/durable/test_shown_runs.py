"""What people see of a run: its steps, what it waits for, and placeholders in place of its keys."""

import base64
import hashlib
import html
import json
import string
import uuid
from urllib.parse import quote

import pytest
from hypothesis import given
from hypothesis import strategies as st

from automation.durable import runs
from automation.durable.operations import RequestRejected
from automation.durable.run_state import (
    callback_id,
    checkpoint_token,
    invocation_id,
    parse_callback_id,
    redact_keys,
)
from tests.automation.durable.entries import asleep, callback, retry, step, update, wait, working
from tests.automation.tables import cases

ASKED = (
    update("CONTEXT", "START", "w", Name="approval", SubType="WaitForCallback"),
    callback("c", TimeoutSeconds=60) | {"Name": "approval create callback id", "ParentId": "w"},
    step("START", "s", Name="approval submitter", ParentId="w"),
    step("SUCCEED", "s", Name="approval submitter", ParentId="w", Payload='"Is it right?"'),
)
QUESTION = {"type": "callback", "name": "approval", "question": "Is it right?"}
TRIED = step("START"), retry(1, Error={"ErrorType": "builtins.ConnectionError", "ErrorMessage": "busy"})
BUSY = {"code": "ConnectionError", "message": "busy"}
LONG = json.dumps("x" * runs.MAX_CHARACTERS)


@cases(
    (asleep(*ASKED, now=1), "waiting", QUESTION | {"state": "waiting", "until": "1970-01-01T00:01:01+00:00"}),
    (working(*ASKED), "running", {"state": "waiting"}),
    (working(*ASKED).answer(id="c", payload="[1]"), "running", {"state": "running", "result": [1]}),
    (working(*TRIED), "running", {"state": "waiting", "attempts": 1, "error": BUSY}),
    (working(*TRIED).after(2).checkpoint(step("START"), step()), "running", {"attempts": 2, "error": BUSY}),
    (working(step("START"), step(Payload="7")), "running", {"state": "succeeded", "result": 7}),
    (working(step("START"), step(Payload=LONG)), "running", {"is_cut": True, "result": LONG[:-2]}),
    (working(wait(10)).end_call("SUCCEEDED"), None, {"state": "cancelled"}),
)
def test_a_step_is_shown_with_its_state_and_result(journal, standing, shown):
    (found,) = runs.steps_of(journal.run)
    assert {name: getattr(found, name) for name in shown} == shown
    assert runs.progress_of(journal.run).get("state") == standing
    assert standing != "waiting" or runs.waits_of(journal.run) == [found]


def test_a_run_whose_handler_failed_waits_for_that():
    (found,) = runs.waits_of(working(wait(10), now=1).fail_call().run)
    assert (found.type, found.attempts, found.until) == ("handler", 1, "1970-01-01T00:00:02+00:00")


def test_steps_are_followed_by_their_parts_and_of_many_those_that_succeeded_are_left_out():
    def names(*updates):
        return [one.name for one in runs.steps_of(working(*updates).run)]

    outer = [update("CONTEXT", "START", id, Name=id, SubType="Map") for id in "ab"]
    items = [
        step("START", f"i{number}", Name=f"i{number}", ParentId="a") for number in range(runs.MAX_STEPS + 10)
    ]
    assert names(*outer, items[0], items[1] | {"ParentId": "b"}) == ["a", "i0", "b", "i1"]
    ends = (one | {"Action": "SUCCEED"} for one in items[3:])
    assert names(outer[0], *items, *ends) == ["a", "i0", "i1", "i2"]


def test_a_step_is_found_by_its_name_or_the_beginning_of_its_id():
    run = working(wait(10, "abcdef01", Name="first"), wait(10, "12345678"), step(Name="second")).run
    assert [runs.find_step_id(run, text) for text in ("first", "1234")] == ["abcdef01", "12345678"]
    with pytest.raises(RequestRejected, match=r"no step 'third'; named steps: first, .*second"):
        runs.find_step_id(run, "third")


def test_a_callback_is_found_by_its_step_and_has_to_be_named_among_several():
    one, two = working(*ASKED).run, working(*ASKED, callback("d") | {"Name": "other"}).run
    assert {
        runs.find_open_callback(one, said).id for said in ("", "approval", "w", "c", ASKED[1]["Name"])
    } == {"c"}
    assert runs.find_open_callback(two, "other").id == "d"
    with pytest.raises(RequestRejected, match="is waiting for 2 callbacks; specify one of approval, other"):
        runs.find_open_callback(two, "")


RUN, SECRET, UUID = "3fa1b2c4d5e6f708", "0f" * 16, "8acb1619-3f53-4e09-b3d2-ec5061d88a90"
CALLBACK, TOKEN = callback_id(RUN, "ask", "s"), checkpoint_token(RUN, SECRET, 7)
digits = st.integers(0, 2**64 - 1).map("{:016x}".format)
operations = st.text(string.ascii_letters + string.digits + "_-", min_size=1, max_size=64)  # as in AWS's API
calls = st.uuids().map(str) | st.uuids().map(lambda one: one.hex)


def test_versions_before_and_after_take_the_same_keys_and_no_id_of_a_call_tells_its_secret():
    assert base64.b64decode(TOKEN).decode() == f"{RUN}.{SECRET}.7"
    assert base64.b64decode(CALLBACK).decode() == f"{RUN}.ask.{hashlib.sha256(b's.ask').hexdigest()}"
    assert str(uuid.UUID(invocation_id(SECRET))) == invocation_id(SECRET) != str(uuid.UUID(SECRET))
    assert invocation_id(UUID) == UUID, "functions had that from the version before"


@given(
    st.builds(callback_id, digits, operations, digits)
    | st.builds(checkpoint_token, digits, calls, st.integers(0, 30_000))
)
def test_no_key_is_left_in_any_text(key):
    assert redact_keys(key).startswith("hidden-")
    for text in (f"a\n{key}\n", f"see{key}", f'{{"id": "{key}"}}', f"/callbacks/{key}/succeed"):
        for write in (str, json.dumps, lambda text: json.dumps([json.dumps(text)]), html.escape, quote):
            found = redact_keys(write(text))
            assert (redact_keys(key) in found, key.rstrip("=") in found) == (True, False)


def test_a_placeholder_says_what_it_stands_for_and_who_sees_that():
    whole, other, cut = redact_keys(f"{CALLBACK} {callback_id(RUN, 'other', 's')} {CALLBACK[:-40]}").split()
    assert (whole[:-8], whole == cut != other) == ("hidden-callback-id-", True)
    assert (
        redact_keys(TOKEN)[:-8]
        == redact_keys(checkpoint_token(RUN, UUID, 12))[:-8]
        == "hidden-checkpoint-token-"
    )
    with pytest.raises(RequestRejected, match=r"hidden-callback-id-.* requires the `operate` permission"):
        parse_callback_id(whole)


def test_other_texts_stay_as_they_are():
    place = json.dumps({"uri": f"s3://b/code/{RUN * 4}.tar.gz", "sha256": RUN * 4})
    for text in (RUN, UUID, *(base64.b64encode(one.encode()).decode() for one in (place, RUN, f"{RUN}.js"))):
        assert redact_keys(text) == text
