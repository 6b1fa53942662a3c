"""The effect of each event in each phase, and convergence under reordering and repetition."""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from automation.events.job_limits import JobLimits
from automation.events.parser import ACCEPTED_TYPES, parse, parse_custom_event
from automation.events.types import NOTIFI_TYPE_PREFIX, PING, TYPE_PREFIX
from automation.functions import replies
from automation.functions.commands import RemoveStack
from automation.functions.inputs import TombstoneExpired
from automation.functions.state import BuildStatus, Phase
from automation.functions.state_machine import InvalidTransition
from service.routes.authorization import required_permission
from tests.automation import factories
from tests.automation.factories import (
    absent,
    at,
    broken,
    building,
    cancelled,
    deleted,
    running,
    updating,
    with_three_revisions,
)
from tests.automation.functions.rollouts import healthy_state
from tests.automation.functions.scenarios import (
    Function,
    cancel,
    delete,
    failed,
    image,
    promote,
    rollback,
    start,
)
from tests.automation.tables import cases, expect_error

DAY = 24 * 3600
LATEST, EARLIER = factories.build(), factories.build(job="kaniko-build-tp1-parser1-ffffffff")
SUCCESS, FAILURE = factories.complete(build=LATEST), factories.failed(build=LATEST)
FOREIGN, BY_IMAGE_ALONE = factories.complete(), factories.complete(image_uri=LATEST.image)
COMMANDS = {"StoreContext": "store", "ApplyStack": "apply", "RemoveContexts": "remove", "SendReply": "reply"}


def with_aborted_build(status):
    return lambda: replace(running(), build=factories.build(status=status))


@cases(
    first_build=(absent, start(), "building", "started", "store apply"),
    same_content_is_joined=(building, start(), "building", "started", "apply"),
    other_content_supersedes=(building, start("v2"), "building", "started", "store apply remove"),
    update=(running, start(), "updating", "started", "store apply"),
    same_content_runs=(running, start("v0"), "ready", "skipped", "apply"),
    back_to_what_runs=(updating, start("v0"), "ready", "skipped", "apply remove"),
    forced=(running, start("v0", force=True), "updating", "started", "store apply"),
    a_retry_of_what_runs=(running, start("v0", retry=True), "ready", "skipped", "apply"),
    after_failure=(broken, start(), "building", "started", "store apply"),
    after_cancellation=(cancelled, start(), "building", "started", "store apply"),
    after_deletion=(deleted, start(), "building", "started", "store apply store"),
    success=(building, SUCCESS, "ready", "service_created", "apply"),
    success_after_failure=(broken, SUCCESS, "ready", "service_created", "apply"),
    success_by_image_alone=(building, BY_IMAGE_ALONE, "ready", "service_created", "apply"),
    foreign_image=(absent, FOREIGN, "ready", "service_created", "apply"),
    newer_foreign_image=(running, FOREIGN, "ready", "service_created", "apply"),
    failure=(building, FAILURE, "failed", "build_failed", "apply"),
    failure_of_an_update=(updating, FAILURE, "ready", "build_failed", "apply"),
    failure_without_names=(building, factories.failed(), "failed", "build_failed", "apply"),
    cancel=(building, cancel(), "failed", "cancelled", "apply remove"),
    cancel_an_update=(updating, cancel(), "ready", "cancelled", "apply remove"),
    cancel_by_id=(building, cancel(build_id="build-1"), "failed", "cancelled", "apply remove"),
    cancel_another=(building, cancel(build_id="build-9"), "building", "skipped", "apply"),
    cancel_nothing=(absent, cancel(), "absent", "skipped", "apply"),
    cancel_what_is_done=(running, cancel(), "ready", "skipped", "apply"),
    rollback=(with_three_revisions, rollback(), "ready", "rolled_back", "apply"),
    rollback_to_the_present=(with_three_revisions, rollback("3"), "ready", "skipped", "apply"),
    delete_nothing=(absent, delete(), "deleted", "deleted", "apply"),
    delete_a_build=(building, delete(), "deleted", "deleted", "apply remove"),
    delete=(running, delete(), "deleted", "deleted", "apply remove"),
    delete_twice=(deleted, delete(), "deleted", "deleted", "apply"),
)
def test_event_transitions(before, event, phase, status, commands):
    after = Function(before()).after(event)
    assert (after.state.phase, after.reply.status) == (phase, status)
    assert [COMMANDS[type(emitted).__name__] for emitted in after.commands] == [*commands.split(), "reply"]


@cases(
    *((before, promote()) for before in (absent, building, broken, deleted, healthy_state)),
    success_of_an_earlier_build=(building, factories.complete(build=EARLIER)),
    success_of_an_unknown_build=(absent, factories.complete(build=EARLIER)),
    success_after_deletion=(deleted, SUCCESS),
    success_after_cancellation=(cancelled, SUCCESS),
    image_of_a_cancelled_build=(with_aborted_build(BuildStatus.CANCELLED), BY_IMAGE_ALONE),
    image_of_a_superseded_build=(with_aborted_build(BuildStatus.SUPERSEDED), BY_IMAGE_ALONE),
    foreign_image_after_deletion=(deleted, FOREIGN),
    foreign_image_during_a_build=(building, FOREIGN),
    failure_of_an_earlier_build=(building, factories.failed(build=EARLIER)),
    failure_of_nothing=(running, FAILURE),
    failure_after_deletion=(deleted, FAILURE),
    failure_after_cancellation=(cancelled, FAILURE),
    success_of_a_superseded_build=(with_aborted_build(BuildStatus.SUPERSEDED), SUCCESS),
    outdated_cancellation=(building, cancel(sent=-101)),
    outdated_rollback=(with_three_revisions, rollback(sent=-101)),
    rollback_before_deletion=(deleted, rollback(sent=-101)),
    outdated_deletion=(running, delete(sent=-101)),
    outdated_start=(running, start(sent=-101)),
    start_before_deletion=(deleted, start(sent=-101)),
)
def test_late_or_irrelevant_event_is_skipped(before, event):
    after = Function(before()).after(event)
    assert (after.state, after.reply.status, len(after.commands)) == (before(), "skipped", 1)


FIRST = start(id="first")
EARLY = [start(sent=-20, build_id="b6"), start(sent=-15, build_id="b7")]
B7 = {"build_id": "b7"}
RETRIED = [start(**B7), 10, failed(), cancel(**B7), 4000, start(retry=True, **B7)]


@cases(
    cancelled_early=([cancel(sent=-10), start(sent=-20), start(sent=-5)], "skipped skipped started"),
    cancelled_early_by_id=([cancel(sent=-10, build_id="b7"), *EARLY], "skipped started skipped"),
    the_id_used_again=([cancel(sent=-10, build_id="b7"), start(sent=-5, build_id="b7")], "skipped started"),
    a_senders_clock_ahead=([start(sent=3600), 60, start("v2", sent=30)], "started started"),
    a_replicas_clock_ahead=([60, start(), 58, delete()], "started deleted"),
    repeated_after_deletion=([FIRST, delete(), DAY - 3600, FIRST], "started deleted skipped"),
    retried_after_a_late_cancellation=(RETRIED, "started build_failed skipped started"),
    new_after_deletion=([start(), delete(), start()], "started deleted started"),
)
def test_events_are_ordered_by_time_or_arrival(steps, statuses):
    assert Function().after(steps).statuses == statuses


def test_duplicate_event_repeats_reply_and_apply():
    after = Function().after(FIRST, FIRST)
    assert (after.statuses, after.reply.fields) == ("started skipped", after.replies[0].fields)
    assert [COMMANDS[type(emitted).__name__] for emitted in after.commands] == ["apply", "reply"]
    superseded_in_the_queue = Function().after(start(), superseded=(FIRST.meta,))
    assert superseded_in_the_queue.after(FIRST).reply.status == "skipped"


def test_dedup_keeps_32_replies_and_one_day():
    busy = Function().after(FIRST, *[delete()] * 500)
    assert [seen.id for seen in busy.state.handled] == [f"step-{number}" for number in range(469, 501)]
    assert busy.after(DAY - 3600, FIRST).state.phase is Phase.DELETED
    assert [seen.id for seen in busy.after(DAY + 3600, delete()).state.handled] == ["step-501"]


def test_tombstone_expires_after_a_day():
    gone = Function(running()).after(delete())
    forgotten = gone.after(DAY, TombstoneExpired())
    assert (forgotten.state, type(*forgotten.commands)) == (absent(), RemoveStack)
    for state in (gone.state, replace(gone.state, deleted_at=None)):
        with pytest.raises(InvalidTransition) as error:
            Function(state).after(DAY - 1, TombstoneExpired())
        assert error.value.details[-1].endswith("network.notifi.lambda.service.delete -> deleted")


def test_named_rollback_restores_deleted_function():
    ran = factories.with_spec(healthy_state(), jobs=JobLimits(), from_file=("jobs",))
    gone = Function(ran).after(delete(), delete())
    back, recreated = gone.after(rollback("3")).state, gone.after(image()).state
    assert back.deployment.runs_as(ran.deployment)
    assert (back.jobs, back.spec.from_file, back.removed, back.deleted_at) == (
        ran.jobs,
        ("jobs",),
        None,
        None,
    )
    assert (recreated.jobs, recreated.spec.from_file, recreated.removed) == (None, (), None)
    for revision in (None, "2"):
        with expect_error("roll back to revision 3 to restore it"):
            gone.after(rollback(revision))


# Any order.

BAD = factories.content_hash("bad")


def command(number, what):
    """Returns the event at this position in a history. `what` is a content or `delete`."""
    return factories.with_meta(
        delete() if what == "delete" else start(what), id=f"e{number}", time=at(number - 100)
    )


def result(build):
    """Return what the monitor of a build sends: its outcome depends on the content alone."""
    return (factories.failed if build.content_hash == BAD else factories.complete)("", build)


@given(st.lists(st.sampled_from(["v1", "v2", "v3", "bad", "delete"]), min_size=1, max_size=8), st.data())
def test_events_converge_in_any_order(history, data):
    events = [command(*entry) for entry in enumerate(history)]
    order = data.draw(st.permutations(events + data.draw(st.lists(st.sampled_from(events), max_size=8))))
    function, builds = Function(), {}
    for event in order:
        before, function = function.state, function.after(event)
        assert before.desired_at is None or function.state.desired_at >= before.desired_at
        if build := function.state.build:
            builds[build.job_name] = build
        if builds and data.draw(st.booleans()):
            function = function.after(result(builds[data.draw(st.sampled_from(sorted(builds)))]))
    function = function.after(*map(result, builds.values()))
    state = function.state
    if history[-1] == "delete":
        assert state.phase is Phase.DELETED
    elif history[-1] == "bad":
        assert (state.build.content_hash, state.build.status) == (BAD, BuildStatus.FAILED)
    else:
        assert (state.phase, state.deployment.content_hash) == (
            Phase.READY,
            factories.content_hash(history[-1]),
        )
    assert function.after(*order).state == state, "all of them once more change nothing"


# Permissions and replies.

RETRY, JOB, DELETE = (
    TYPE_PREFIX + "command.build.retry",
    NOTIFI_TYPE_PREFIX + "job.start",
    TYPE_PREFIX + "command.service.delete",
)
OPERATORS_SEND = {RETRY, TYPE_PREFIX + "command.build.cancel"}
OPERATORS_SEND_AGAIN = {
    *(NOTIFI_TYPE_PREFIX + name for name in ("build.failed", "job.start", "parser.start", "parser.complete")),
    *(TYPE_PREFIX + f"lifecycle.build.{name}" for name in ("failed", "timeout")),
    *(TYPE_PREFIX + f"invoke.{name}" for name in ("sync", "async", "scheduled", "retry")),
    *(TYPE_PREFIX + f"response.{name}" for name in ("success", "error", "timeout")),
    *OPERATORS_SEND,
    PING,
}


def event(kind, data, **attributes):
    named = {"id": "1", "source": "ann", "type": kind, "subject": "acme/hello", **attributes}
    data = {"third_party_id": "acme", "parser_id": "hello", **data}
    return (parse if kind in ACCEPTED_TYPES else parse_custom_event)(
        named, data, correlation_id="c", traceparent=None
    )


@cases(*ACCEPTED_TYPES)
def test_required_permission_by_event_type(kind):
    status = "failed" if kind.endswith(("build.failed", "timeout")) else "success"
    spec = {"source": {"type": "image", "image": {"repository": "registry.test/functions", "tag": "a"}}}
    parsed = event(kind, {"image_uri": "registry.test/functions:a", "status": status, "spec": spec})
    assert required_permission(parsed) == ("operate" if kind in OPERATORS_SEND else "deploy")
    assert required_permission(parsed, again=True) == (
        "operate" if kind in OPERATORS_SEND_AGAIN else "deploy"
    )


@cases(
    (RETRY, {"reason": "it was down", "force": True, "build_id": "b", "context_id": "c"}, {}, "operate"),
    (RETRY, {"s3_bucket": "others"}, {}, "deploy"),
    (RETRY, {"s3_prefix": "global/parser/draft/"}, {}, "deploy"),
    (RETRY, {"s3Prefix": "global/parser/draft/"}, {}, "deploy"),
    (RETRY, {"runtime": "python3.12"}, {}, "deploy"),
    (RETRY, {"language": "go"}, {}, "deploy"),
    (RETRY, {"priority": "urgent"}, {}, "deploy"),
    (JOB, {"payload": {}}, {}, "operate"),
    (JOB, {"payload": {}, "job": {"resources": {"cpu": "8"}}}, {}, "deploy"),
    (JOB, {"payload": {}, "job": {"devices": {"nvidia.com/gpu": 1}}}, {}, "deploy"),
    ("order.paid", {}, {}, "operate"),
    (DELETE, {}, {"dryrun": "true"}, "read"),
    (DELETE, {}, {"planid": "plan-" + "0" * 32}, "approve"),
)
def test_replay_permission_depends_on_content(kind, data, attributes, right):
    assert required_permission(event(kind, data, **attributes), again=True) == right


@cases((["a/b"], "a/b"), (["a/b", "a/c", "a/d"], "a/b, a/c and a/d"), ([], "no function"))
def test_reply_names_subscribers(takers, named):
    meta = factories.meta(type="order.paid")
    assert replies.event_published(meta, takers).message == f"order.paid will be delivered to {named}"
    assert (
        replies.redact(replies.event_published(meta, takers)).message
        == "order.paid will be delivered to its subscribers"
    )
    assert (
        replies.event_published(replace(meta, dry_run=True), takers).message
        == f"order.paid would be delivered to {named}"
    )
