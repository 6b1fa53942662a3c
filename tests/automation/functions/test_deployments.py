"""Deployments: validation, settings, authors and rollbacks."""

from dataclasses import replace

from automation.events.configuration import Configuration, Durable, FailureLimit, Schedule
from automation.events.model import Commit, Sender
from automation.events.parser import parse
from automation.functions import replies, setting_layers
from automation.functions.spec import Spec
from automation.functions.state import BuildStatus
from components.settings.scan import ALLOW, ScanSettings
from tests.automation import factories
from tests.automation.factories import DIGEST, deploy
from tests.automation.functions import scenarios
from tests.automation.functions.rollouts import healthy_state
from tests.automation.functions.scenarios import (
    Function,
    breaks,
    built,
    code,
    configure,
    crashing,
    delete,
    failed,
    image,
    ready,
    rollback,
    runs,
    start,
)
from tests.automation.tables import cases, expect_error

NEW, HEALTHY, GROWN, RUNNING = (
    Function(one())
    for one in (factories.absent, healthy_state, factories.with_three_revisions, factories.running)
)
DURABLE = RUNNING.after(configure(durable=Durable()))
TWO, BACK = NEW.after(runs("v1"), runs("v2")), [rollback(), ready()]
AWS = configure(env=(("AWS_ENDPOINT_URL_LAMBDA", "https://vpce.test"),))


@cases(
    (NEW, image(), {"scan_policy": ScanSettings(severity="HIGH")}, "scanMissing"),
    (NEW, image(), {"scan_policy": ScanSettings(severity="HIGH", missing=ALLOW)}, ""),
    (NEW, configure(), {}, "cannot configure tp1/parser1: it is absent; send"),
    (RUNNING, [AWS, configure(durable=Durable())], {}, ""),
    (DURABLE, AWS, {}, "spec.env: AWS_ENDPOINT_URL_LAMBDA is reserved by the platform"),
    (NEW, start(retry=True), {}, "no build to retry; send build.start"),
    (
        Function(factories.broken()),
        start(retry=True, build_id="build-0"),
        {},
        "only the latest build, 'build-1', can be retried",
    ),
    (NEW.after(start()), rollback("1"), {}, "cannot roll back tp1/parser1: it is building"),
    (RUNNING, rollback(), {}, "no earlier healthy revision"),
    (NEW.after(image(), crashing(60), runs("v2")), rollback(), {}, "no earlier healthy revision"),
    (
        TWO.after(breaks("v3"), BACK),
        rollback(),
        {},
        "settings of revision 1); … revisions instead: 2 (abandoned), 3 (failed)",
    ),
    (GROWN, rollback("9"), {}, "'9' not found in tp1/parser1; allowed: 1 (event e1), 2"),
)
def test_rejects_unsupported_events(before, steps, environment, problem):
    with expect_error(problem):
        assert before.after(steps, **environment).revision != before.revision


ONE, NIGHTLY = configure(min_scale=1), {"schedules": (Schedule(name="nightly", cron="@daily"),)}
PLAIN, LIMIT = image(configuration=Configuration()), {"failures": FailureLimit(percent=40)}


@cases(
    settings_need_no_build=([ONE], "updated", 4, {"min_scale": 1}),
    the_same_settings=([ONE, ONE], "skipped", 4, {"min_scale": 1}),
    the_same_image=([image(), image()], "skipped", 4, {}),
    a_build_keeps_them=([ONE, start("v9"), built()], "service_created", 5, {"min_scale": 1}),
    a_specification_replaces_them=([configure(**NIGHTLY), PLAIN], "service_created", 4, {}),
    schedules_make_no_revision=([configure(**NIGHTLY)], "updated", 3, NIGHTLY),
    nor_does_a_failure_limit=([configure(**LIMIT)], "updated", 3, LIMIT),
)
def test_revision_has_requested_settings(steps, status, number, expected):
    after = HEALTHY.after(steps)
    assert (after.reply.status, after.revision.number) == (status, number)
    assert after.revision.configuration == after.state.configuration == Configuration(**expected)


@cases((image(), BuildStatus.RUNNING), (rollback(), BuildStatus.RUNNING), (rollback(), BuildStatus.QUEUED))
def test_image_or_rollback_supersedes_build(event, status):
    after = Function(replace(factories.with_three_revisions(), build=factories.build(status=status))).after(
        event
    )
    assert (after.state.phase, after.state.build.status, after.revision.number) == ("ready", "superseded", 4)
    assert after.after(built()).state == after.state


def test_unchanged_code_is_skipped_with_health():
    assert "is already up to date" in RUNNING.after(start("v0")).reply.message
    assert "is not healthy: exit code 1" in NEW.after(image(), crashing(60), image()).reply.message
    reply = NEW.after(start(), built(), crashing(60), start()).reply
    assert "is not healthy: exit code 1; fix the cause (CLI: use --force" in reply.message
    assert "is not healthy; fix the cause (CLI: use --force" in replies.redact(reply).message


def env(**variables):
    return configure(env=tuple(variables.items()))


DATA, MIXED = {"HANDLER_EVENT": "data"}, {"HANDLER_EVENT": "mixed"}
DEPLOY_EVENTS = (start(), deploy(code={"parser.py": b""}), deploy(image=scenarios.OTHER))
EARLIER = (factories.running, factories.building, factories.broken, factories.cancelled)


@cases(
    *((NEW, [door], DATA) for door in (*DEPLOY_EVENTS, built())),
    *((Function(make()), [door], {}) for make in EARLIER for door in DEPLOY_EVENTS),
    made_anew=(RUNNING, [delete(), start()], DATA),
    others_change=(RUNNING, [env(A="1")], {"A": "1"}),
    others_change_around_it=(RUNNING, [env(**MIXED), env(A="1", Z="2")], {"A": "1", **MIXED, "Z": "2"}),
    a_specification=(RUNNING, [env(A="1", **DATA), PLAIN], DATA),
    rolled_back=(RUNNING, [env(**DATA), env(**MIXED), rollback("1")], DATA),
    rolled_back_to_none=(RUNNING, [env(**DATA), rollback("0"), env(A="1")], {"A": "1"}),
)
def test_handler_event_defaults_to_data_and_persists(before, steps, variables):
    """The order matters: a different order would create a new revision."""
    assert before.after(steps).state.configuration.env == tuple(variables.items())


# function.yaml and flags.


def deployed(spec, file=None, flags=None, unset=()):
    """Returns the function's spec after `kn-lambda deploy`, and the notes."""
    layers = {"flags": flags or {}, "unset": list(unset), **({} if file is None else {"file": file})}
    merged = (file or {}) | (flags or {}) | {"source": {"type": "s3", "s3": {"key": "code.zip"}}}
    data = {"metadata": {"name": "p1", "namespace": "tp1"}, "spec": merged, "layers": layers}
    attributes = {"id": "1", "source": "s", "type": "io.knative.lambda.command.service.update"}
    applied = setting_layers.apply_settings(
        spec, parse(attributes, data, correlation_id="c", traceparent=None)
    )
    return replace(applied.spec, runtime=applied.runtime or spec.runtime), applied.notes


A1, B2 = {"env": {"A": "1"}}, {"env": {"B": "2"}}


@cases(
    an_image_without_file=([(A1,), (None, B2)], {"A": "1", "B": "2"}),
    flags_one_by_one=([({}, A1), ({}, B2)], {"A": "1", "B": "2"}),
)
def test_variables_follow_file_and_flags(deployments, variables):
    spec = Spec()
    for arguments in deployments:
        spec, _ = deployed(spec, *arguments)
    assert dict(spec.configuration.env) == variables


@cases(
    ({"schedules": [{"name": "daily", "schedule": "@daily"}]}, "schedules"),
    ({"timeoutSeconds": 20}, "timeoutSeconds"),
    ({"on": [{"type": "order.paid"}]}, "on"),
    ({"scaling": {"minReplicas": 2}}, "scaling.minReplicas"),
    ({"resources": {"limits": {"memory": "64Mi"}}}, "resources.limits.memory"),
    ({"durable": {"retentionDays": 3}}, "durable"),
    ({"jobs": {"tries": 1}}, "jobs"),
    ({"runtime": {"handler": "app.start"}}, "runtime.handler"),
    ({"runtime": {"command": "serve"}}, "runtime.command"),
)
def test_section_removed_from_file_is_reported(file, gone):
    after, notes = deployed(deployed(Spec(), file)[0], {})
    assert (after.configuration, after.jobs, after.handler or "") == (Configuration(), None, "")
    assert f"{gone} is removed because it is no longer in function.yaml" in notes


def test_first_file_only_warns_about_removals():
    first, notes = deployed(RUNNING.after(configure(env=(("A", "1"),), timeout_seconds=9)).state.spec, B2)
    assert [note.partition(" is set")[0] for note in notes] == ["env.A", "timeoutSeconds"]
    assert first.configuration == Configuration(env=(("A", "1"), ("B", "2")), timeout_seconds=9)
    assert deployed(first, B2)[0].configuration == Configuration(env=(("B", "2"),))


def test_flag_override_note_explains_reset():
    two, three = ({"scaling": {"minReplicas": number}} for number in (2, 3))
    after, (note,) = deployed(deployed(Spec(), {}, three)[0], two)
    assert after.configuration.min_scale == 3
    assert note.startswith("scaling.minReplicas was set outside function.yaml and overrides ")
    assert note.endswith("to apply that value, run `kn-lambda deploy FOLDER --name tp1/p1 --min auto`)")
    assert deployed(after, two, {}, ["scaling.minReplicas"])[0].configuration.min_scale == 2


@cases(
    ("handler", "runtime.handler", "--handler", {"handler": "a.flag"}, {"handler": "a.file"}),
    (
        "runtime",
        "runtime.version",
        "--runtime",
        *({"language": "python", "version": one} for one in ("3.11", "3.12")),
    ),
)
def test_runtime_flags_override_file_until_reset(name, path, flag, by_flag, in_file):
    flags, file = {"runtime": by_flag}, {"runtime": in_file}
    flagged, from_file = deployed(Spec(), {}, flags)[0], deployed(Spec(), file)[0]
    after, (note,) = deployed(flagged, file)
    assert getattr(after, name) == getattr(flagged, name) != getattr(from_file, name)
    assert note.startswith(f"{path} was set outside function.yaml")
    assert note.endswith(f" {flag} auto`)")
    assert deployed(after, file, {}, [path]) == (from_file, ())


# Authors and reasons.


def by(name, event):
    return factories.with_meta(event, sender=Sender(name=name))


ADAS = by("ada", code("v1", commit=Commit(id="a1b2c3d", author="Ada", subject="fix rounding", files=2)))
BUILT, NOBODY = lambda function: by("monitor", built()(function)), (None, None, None)
BENS_RETRY, MIAS_NAME = by("ben", start(retry=True)), by("mia", factories.name("parser.other"))


@cases(
    not_built_yet=(NEW.after(ADAS), []),
    the_builds_event=(NEW.after(ADAS, BUILT), [("ada", None, "a1b2c3d")]),
    retried=(NEW.after(ADAS, failed(), BENS_RETRY, BUILT), [("ben", None, "a1b2c3d")]),
    replaced=(NEW.after(ADAS, start("v2"), BUILT), [NOBODY]),
    approved=(NEW.after(by("mia", ADAS), requested_by="ada").after(BUILT), [("ada", "mia", "a1b2c3d")]),
    rollback=(GROWN.after(by("ben", rollback("1"))), [("ben", None, None), NOBODY]),
    settings=(GROWN.after(MIAS_NAME), [("mia", None, None), NOBODY]),
)
def test_revision_records_author_approver_and_commit(function, told):
    newest = function.described["revisions"][:2]
    assert [
        (revision["by"], revision["approved_by"], (revision["commit"] or {}).get("id")) for revision in newest
    ] == told


def test_reasons_are_recorded_on_one_line():
    steps = [code("v9", reason="1"), built(), image(reason="2"), configure("3", min_scale=1)]
    steps += [replace(rollback("1"), reason="too\nslow"), start("v8"), scenarios.cancel(reason="a typo")]
    description = HEALTHY.after(steps).described
    assert [revision["reason"] for revision in description["revisions"][:5]] == [
        "too slow",
        "3",
        "2",
        "1",
        None,
    ]
    assert description["build"]["message"] == description["events"][0]["reason"] == "a typo"


# Rollbacks.

# The event that makes a revision is the monitor's; senders of a rollback know the build.start.
ASKED = NEW.after(start("v1", "wanted"), built(), 10, start("v2"), built(), start("v2", "skipped"))
FIRST, SECOND, THIRD = factories.with_three_revisions().deployments
# Versions until 72505c2 recorded the number of the copy that was restored.
COPY, COPY_OF_COPY = replace(SECOND, number=4, restored=2), replace(SECOND, number=5, restored=4)
COPIES = Function(
    replace(factories.with_three_revisions(), previous=(FIRST, SECOND, THIRD, COPY), deployment=COPY_OF_COPY)
)


@cases(
    the_one_before=(GROWN, None, 2),
    by_number=(GROWN, "1", 1),
    by_build=(GROWN, "build-2", 2),
    by_event=(GROWN, "e1", 1),
    by_build_start=(ASKED, "wanted", 1),
    by_one_that_was_skipped=(ASKED.after(20, start("v3"), built()), "skipped", 2),
    by_content=(GROWN, factories.content_hash("v1"), 1),
    by_digest_the_latest=(GROWN.after(image()), DIGEST, 3),
    a_number_before_an_event=(Function(replace(GROWN.state, deployment=replace(THIRD, cause="1"))), "1", 1),
    past_equal_ones=(TWO.after(runs("v1"), runs("v1", force=True)), None, 2),
    the_original_not_its_copy=(TWO.after(BACK, runs("v3")), None, 1),
    past_copies_of_earlier_versions=(COPIES, None, 1),
)
def test_rollback_restores_selected_revision(before, named, meant):
    after, number = before.after(rollback(named)), before.revision.number + 1
    assert (after.revision.number, after.revision.restored) == (number, meant)
    assert (after.reply.fields["restored"], after.revision.cause) == (meant, after.reply.fields["event_id"])
    assert after.revision.runs_as(before.state.find_deployment(meant))
    assert [one.number for one in after.state.previous] == [one.number for one in before.state.deployments]
    assert f"is being rolled back to revision {meant} as revision {number}" in after.reply.message


def test_retains_ten_revisions_plus_durable_ones():
    twelve = [rollback(str(number)) for number in range(2, 14)]
    needed = GROWN.after(twelve, awaited=frozenset({2, 3}))
    later = needed.after(rollback("14"), awaited=frozenset({3}))
    assert [revision.number for revision in GROWN.after(twelve).state.previous] == [3, *range(5, 15)], (
        "3 is stable"
    )
    assert [revision.number for revision in needed.state.previous] == [2, 3, *range(5, 15)]
    assert [revision.number for revision in later.state.previous] == [3, *range(6, 16)]


def test_aborted_revision_keeps_durable_revisions():
    """Only an event tells which revisions runs need."""
    durable = NEW.after(runs("v0", configuration=Configuration(durable=Durable())))
    ten_more = [runs(f"v{number}") for number in range(1, 11)]
    after = durable.after(ten_more, breaks("v11"), awaited=frozenset({1}))
    assert [revision.number for revision in after.state.previous] == [*range(1, 13)]


def test_default_rollback_skips_abandoned_revision():
    function = TWO.after(runs("v3"), BACK, runs("v2", force=True))
    assert [one["revision"] for one in function.described["revisions"] if one["abandoned"]] == [3]
    assert function.after(rollback()).revision.restored == 1
