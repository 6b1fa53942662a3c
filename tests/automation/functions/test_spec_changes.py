"""What a change builds on, and what an attempt leaves behind."""

from dataclasses import replace

import pytest

from automation.errors import InvalidEvent
from automation.events.configuration import Configuration, Durable, Public
from automation.functions import access
from tests.automation.functions.scenarios import (
    Function,
    built,
    cancel,
    code,
    configure,
    failed,
    promote,
    ready,
    restart,
    rollback,
    runs,
    start,
)
from tests.automation.tables import cases

RUNNING = Function().after(runs("v1"))
PUBLIC = Function().after(runs("v1", configuration=Configuration(public=Public())))
RETRY = [start(retry=True), built()]
TESTED = replace(configure(env=(("A", "1"),), min_scale=1), tries=True)


def with_settings(content, tries=False, **settings):
    return code(
        content, configuration=Configuration(**settings), specified_fields=frozenset(settings), tries=tries
    )


def promote_test(function):
    return replace(promote(), replay_test=function.state.replay_test.id)


ATTEMPT = with_settings("v2", max_scale=3)


@cases(
    retry_of_failed_build=([ATTEMPT, failed(), RETRY], (None, 3)),
    retry_of_cancelled_build=([ATTEMPT, cancel(), RETRY], (None, 3)),
    retry_after_restart=([ATTEMPT, failed(), 5, restart(), RETRY], (None, 3)),
    retry_after_new_settings=([ATTEMPT, failed(), configure(min_scale=1), RETRY], (1, 3)),
    retry_after_rollback=([configure(min_scale=1), ATTEMPT, cancel(), 5, rollback("1"), RETRY], (None, None)),
    retry_of_blocked_build=(
        [with_settings("v2", tries=True, max_scale=3), built(), RETRY, promote_test],
        (None, 3),
    ),
    build_start_after_failure=([ATTEMPT, failed(), start("v3"), built()], (None, None)),
    untested_settings_during_build=([ATTEMPT, TESTED, built()], (None, 3)),
    tested_settings_during_build=([ATTEMPT, TESTED, promote_test, built()], (1, 3)),
)
def test_build_has_expected_settings(steps, scale):
    configuration = RUNNING.after(steps).revision.configuration
    assert (configuration.min_scale, configuration.max_scale) == scale


def test_failed_build_does_not_block_valid_settings():
    function = RUNNING.after(with_settings("v2", durable=Durable()), failed(), configure(http=True))
    assert function.revision.configuration.http


@cases([failed()], [cancel()], [failed(), restart(), ready()], [failed(), start("v3"), built(), ready()])
def test_withdrawn_address_stays_closed(steps):
    function = PUBLIC.after(with_settings("v2", public=None), steps)
    assert access.current_policy(function.state).public is None
    assert function.after(configure(min_scale=1)).revision.configuration.public is None


@cases(configure(public=Public()), rollback("1"))
def test_explicit_change_reopens_withdrawn_address(step):
    function = PUBLIC.after(with_settings("v2", public=None), failed(), step)
    assert access.current_policy(function.state).public == Public()


def test_retry_of_replaced_build_keeps_authentication():
    guarded = Public(token_from="TOKEN")
    function = PUBLIC.after(code("v2"), built(), ready(), code("v3"), cancel())
    function = function.after(with_settings("v2", public=guarded), ready(), RETRY)
    assert function.revision.configuration.public == guarded


def test_rebuild_for_rollback_takes_effect_only_if_it_succeeds():
    three = Function().after(
        [[code(f"v{n}"), built(image_digest=f"sha256:{n:064}"), ready()] for n in (1, 2, 3)]
    )
    rebuilding = three.after(start("v2", retry=True, revision=2))
    assert rebuilding.after(failed(), runs("v4")).described["rollback_revision"] == 3
    rebuilt = rebuilding.after(built(), ready())
    assert (rebuilt.revision.restored, rebuilt.described["rollback_revision"]) == (2, 1)


def test_durable_function_cannot_set_retries():
    with pytest.raises(InvalidEvent, match="a durable function retries its steps"):
        RUNNING.after(configure(retry_attempts=2), configure(durable=Durable()))


@pytest.mark.parametrize(
    ("other", "problem"),
    [({"durable": Durable()}, "its runs overlap"), ({"retry_attempts": 2}, "until it succeeds")],
)
def test_ordered_function_rejects_what_would_break_its_order(other, problem):
    changes = configure(ordered=True), configure(**other)
    for first, second in (changes, changes[::-1]):
        with pytest.raises(InvalidEvent, match=f"spec.ordered: .*{problem}"):
            RUNNING.after(first, second)
