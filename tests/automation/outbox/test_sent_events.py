"""The events that a decision emits, from two states and the event between them."""

import datetime
import itertools
import json
from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from automation.events.configuration import RolloutPolicy
from automation.events.model import Sender
from automation.events.outbox_events import Kind
from automation.events.parser import parse
from automation.events.types import TYPES
from automation.functions.inputs import BuildAdmitted, EventInput, RolloutObserved
from automation.functions.state import BuildStatus, Rollout
from automation.functions.state_machine import code_request, decide
from automation.outbox.cloudevents import message, source
from automation.outbox.derived_events import OutboxConfig, outbox_events
from automation.outbox.lifecycle_data import duration
from automation.outbox.state_changes import StateChange
from components.manifests.flux import BUILD, CDEVENTS, EVENTS, LIFECYCLE
from tests.automation import factories
from tests.automation.factories import FUNCTION, NOW, absent, building, running, updating
from tests.automation.outbox_harness import validated_data
from tests.automation.tables import cases

BUILT, FAILED = factories.complete(build=factories.build()), factories.failed(build=factories.build())
QUEUED = replace(factories.build(), status=BuildStatus.QUEUED, started_at=None, lost_at=None)
WAITING = replace(building(), build=QUEUED)


class Emission:
    """A decision's new state and its emitted events, which are validated against their schemas."""

    def __init__(self, state, cause, content="v1", kinds=tuple(Kind), checked=True):
        event = cause if hasattr(cause, "meta") else None
        if event:
            cause = EventInput(event=event)
            cause = factories.ready(event, content) if code_request(state, cause, NOW) else cause
        self.after = decide(state, cause, NOW)[0]
        config = OutboxConfig(kinds=frozenset(kinds), environment="dev", url_of="http://{}.test".format)
        change = StateChange(before=state, after=self.after, event=event, now=NOW)
        self.emitted = outbox_events(change, config)
        for kind in (Kind.LIFECYCLE, Kind.ALERTS, Kind.AUDIT) if checked else ():
            for type, sent in self.sent(kind).items():
                validated_data(sent)
                assert sent["dataschema"] == f"io.knative.lambda:/schemas/{type}/{TYPES[type].latest}"

    def types(self, kind=Kind.LIFECYCLE):
        """Return the types of a kind without their beginnings, as one text."""
        return " ".join(event.type.split(".", 4)[4] for event in self.emitted if event.kind is kind)

    def data(self, kind=Kind.LIFECYCLE):
        return [event.data for event in self.emitted if event.kind is kind]

    def sent(self, kind):
        """Return the events of a kind as they are sent, by their types."""
        return {
            event.type: json.loads(message(event, FUNCTION).body)
            for event in self.emitted
            if event.kind is kind
        }


@cases(
    (absent(), factories.start(), "build.started function.created"),
    (factories.deleted(), factories.start(), "build.started function.created"),
    (building(), factories.start("e2", force=True), "build.cancelled build.started"),
    (WAITING, factories.start("e2", force=True), "build.cancelled build.started"),
    (building(), BUILT, "build.completed service.created"),
    (updating(), BUILT, "build.completed function.updated service.updated"),
    (updating(), FAILED, "build.failed"),
    (factories.broken(), factories.start("e2", force=True), "build.started"),
    (factories.broken(), factories.delete(), "function.deleted"),
    (updating(), replace(FAILED, reason="deadline"), "build.timeout"),
    (running(), factories.failed(build=running().build), ""),
    (building(), factories.cancel(), "build.cancelled"),
    (WAITING, factories.cancel(), "build.cancelled"),
    (updating(), factories.delete(), "build.cancelled function.deleted service.deleted"),
    (absent(), factories.delete(), ""),
    (factories.with_three_revisions(), factories.rollback(), "function.updated service.updated"),
    (factories.with_three_revisions(), factories.rollback(revision="2"), "function.updated service.updated"),
)
def test_events_follow_from_state_change(state, event, types):
    assert Emission(state, event).types() == types


def test_admitted_build_emits_started():
    emission = Emission(WAITING, BuildAdmitted(job_name=WAITING.build.job_name, deadline_seconds=60))
    assert (emission.types(), emission.data()[0]["startedAt"]) == (
        "build.started",
        "2026-01-31T12:00:00.000Z",
    )
    assert emission.emitted[0].correlation_id == WAITING.build.correlation_id


def test_events_have_cause_trace_and_stable_ids():
    event = factories.with_meta(factories.start("e7"), traceparent="00-" + "a" * 32, tracestate="a=1")
    emission, again = Emission(absent(), event), Emission(absent(), event)
    assert (emission.emitted, len({emitted.id for emitted in emission.emitted})) == (
        again.emitted,
        len(emission.emitted),
    )
    causes = {
        (emitted.causation_id, emitted.correlation_id, emitted.traceparent, emitted.tracestate)
        for emitted in emission.emitted
    }
    assert causes == {("e7", "c-e7", "00-" + "a" * 32, "a=1")}
    assert Emission(emission.after, event).emitted == ()


@cases(set(), {Kind.AUDIT}, {Kind.CDEVENTS}, {Kind.LIFECYCLE})
def test_emits_only_configured_kinds(kinds):
    assert {event.kind for event in Emission(running(), factories.delete(), kinds=kinds).emitted} == kinds


COMMANDS = {
    "start": lambda id, state: factories.start(id),
    "force": lambda id, state: factories.start(id, force=True),
    "complete": lambda id, state: factories.complete(id, state.build),
    "fail": lambda id, state: factories.failed(id, state.build),
    "cancel": lambda id, state: factories.cancel(id),
    "roll back": lambda id, state: state.previous and factories.rollback(id, str(state.previous[-1].number)),
    "delete": lambda id, state: factories.delete(id),
    "again": lambda id, state: None,
}
STEPS = st.tuples(st.sampled_from(list(COMMANDS)), st.sampled_from(["v1", "v2"]))


@given(st.lists(STEPS, min_size=8, max_size=25))
def test_start_and_end_events_alternate(history):
    """An observer who counts never sees an end without a beginning, nor two beginnings without an end."""
    state, event, seen, ids = absent(), factories.start("first"), [], []
    for number, (command, content) in enumerate(history):
        emission = Emission(
            state, event := COMMANDS[command](f"e{number}", state) or event, content, checked=False
        )
        state, seen, ids = (
            emission.after,
            seen + emission.types().split(),
            ids + [emitted.id for emitted in emission.emitted],
        )
    assert len(ids) == len(set(ids))
    for begins, is_there in [
        ("build.started", state.build),
        ("service.created", state.deployment),
        ("function.created", state.build or state.deployment),
    ]:
        related = [type for type in seen if type.startswith(begins[:6]) and not type.endswith("updated")]
        assert related[:1] == [begins] or not (related or is_there)
        for first, second in itertools.pairwise(related):
            is_late_success = (first, second) == ("build.failed", "build.completed")
            assert (first == begins) != (second == begins) or is_late_success


@cases(BUILT, FAILED)
def test_emitted_build_results_can_be_parsed(end):
    sent, *_ = Emission(building(), end).sent(Kind.LIFECYCLE).values()
    read = parse(sent, sent.pop("data"), correlation_id="c", traceparent=None)
    assert (read.function, read.meta.source) == (FUNCTION, source(FUNCTION))
    assert (read.build_id, read.job_name) == (end.build_id, end.job_name)


def test_retryable_flag_and_duration_format():
    for reason, retryable in {"registry_access": True, "dockerfile": False}.items():
        assert (
            Emission(building(), replace(FAILED, reason=reason)).data()[0]["error"]["retryable"] is retryable
        )
    for seconds, text in {0.4: "0s", 59.6: "1m0s", 303: "5m3s", 3603: "1h0m3s", -5: "0s"}.items():
        assert duration(datetime.timedelta(seconds=seconds)) == text


@cases(
    ({"sender": Sender(name="bob")}, "bob"),
    ({"source": "bob"}, "unverified source: bob"),
    ({"source": "bob", "sender": Sender()}, "unverified source: bob"),
)
def test_audit_event_names_verified_sender(meta, user):
    emission = Emission(building(), factories.with_meta(factories.cancel(reason="wrong branch"), **meta))
    (audit,) = emission.data(Kind.AUDIT)
    assert (emission.types(Kind.AUDIT), audit["details"]["status"]) == ("audit.change", "cancelled")
    assert (audit["user"], audit["action"], audit["reason"]) == (user, "build.cancel", "wrong branch")
    assert Emission(building(), FAILED).data(Kind.AUDIT) == [], "results are no commands"


def test_build_failure_alerts_and_resolves():
    failed, rejected = (
        Emission(building(), FAILED),
        Emission(building(), replace(FAILED, reason="vulnerabilities")),
    )
    again = Emission(failed.after, factories.start("e2"), "v2").after
    recovered, ordinary = Emission(again, factories.complete("c2", again.build)), Emission(building(), BUILT)
    alerts = [emission.types(Kind.ALERTS) for emission in (failed, recovered, ordinary, rejected)]
    assert alerts == ["alert.warning", "alert.info", "", "alert.warning alert.critical"]
    (warning,), (over,) = failed.data(Kind.ALERTS), recovered.data(Kind.ALERTS)
    assert (over["startsAt"], "endsAt" in over) == (warning["startsAt"], True)
    assert rejected.data(Kind.ALERTS)[1] == rejected.data(Kind.ALERTS)[0] | {"severity": "critical"}


def test_scheduler_callback_reports_a_failed_build_at_once():
    with_context = replace(building(), build=replace(factories.build(), context_id="ctx-7"))
    failed = replace(FAILED, message="no space")
    callback = {"contextId": "ctx-7", "succeeded": False, "eventEntries": (), "errorMessage": "no space"}
    assert Emission(with_context, failed).data(Kind.CALLBACKS) == [callback]
    assert Emission(building(), failed).data(Kind.CALLBACKS) == []
    assert Emission(with_context, BUILT).data(Kind.CALLBACKS) == [], "the function is not ready yet"


def test_finished_build_emits_cdevents():
    events = Emission(building(), BUILT).sent(Kind.CDEVENTS)
    names = ("service.deployed", "artifact.published", "build.finished")
    service, published, build = (events[f"dev.cdevents.{name}.0.2.0"]["data"]["subject"] for name in names)
    artifact = f"pkg:oci/knative-lambdas@sha256%3A{'d' * 64}?repository_url=registry.test/knative-lambdas"
    assert (service["type"], service["id"], build["id"]) == ("service", "lambda-tp1-parser1", "build-1")
    assert service["content"].items() >= {"environment": {"id": "dev"}, "artifactId": artifact}.items()
    assert (published["id"].startswith(artifact), published["content"]) == (True, {})
    for event in events.values():
        envelope = {name: event[name] for name in ("id", "type", "source")}
        assert event["data"]["context"].items() >= {"version": "0.4.1", **envelope}.items()
        assert event["subject"] == event["data"]["subject"]["id"]


def test_cdevents_match_flux_receivers():
    updated, deleted = Emission(updating(), BUILT), Emission(running(), factories.delete())
    types = {*updated.sent(Kind.CDEVENTS), *deleted.sent(Kind.CDEVENTS)}
    types |= observe(pending()).sent(Kind.CDEVENTS).keys()
    incident = Emission(building(), FAILED).sent(Kind.CDEVENTS)["dev.cdevents.incident.detected.0.2.0"][
        "data"
    ]
    content = incident["subject"]["content"]
    assert {*EVENTS[CDEVENTS][LIFECYCLE], *EVENTS[CDEVENTS][BUILD]} <= types
    assert incident["customData"]["severity"] == "warning"
    assert "lambda-tp1-parser1" in content["description"]
    assert content["artifactId"] == "pkg:generic/tp1/parser1", "Flux refuses it without a package URL"


def test_critical_alert_is_a_cdevent_of_its_own():
    events = Emission(building(), replace(FAILED, reason="vulnerabilities")).emitted
    severities = {
        event.id: event.data["customData"]["severity"] for event in events if "incident" in event.type
    }
    assert list(severities.values()) == ["warning", "critical"]


def pending(percent=100, is_first=False):
    """Return a function whose fourth revision is on its way."""
    third = replace(factories.with_three_revisions().deployment, revision="fn-00003")
    stable = {} if is_first else {"stable": 3, "stable_revision": "fn-00003"}
    policy = RolloutPolicy(pause_seconds=60)
    rollout = Rollout(policy=policy, percent=percent, began_at=factories.at(-120), **stable)
    fourth = replace(factories.deployment("v4"), number=4, cause="e4")
    return replace(running(), deployment=fourth, previous=() if is_first else (third,), rollout=rollout)


def observe(state, failure="", revision="fn-00004"):
    """Return what follows from an observation of the function's Service."""
    how = {"failed_since": factories.at(-60), "message": failure} if failure else {"revision": revision}
    return Emission(state, RolloutObserved(number=state.deployment.number, ready=not failure, **how))


@cases({"fn-00004": 100}, {"fn-00004": 10, "fn-00003": 90})
def test_ready_revision_emits_events_once(traffic):
    emission = observe(pending(traffic["fn-00004"]))
    function, service = emission.data()
    assert (emission.types(), emission.data(Kind.ALERTS)) == ("function.ready service.ready", [])
    assert function["conditions"] == [{"type": "Ready", "status": "True"}]
    assert service["latestReadyRevision"] == "fn-00004"
    assert service["traffic"] == [{"revisionName": name, "percent": share} for name, share in traffic.items()]
    assert not [type for type in emission.sent(Kind.CDEVENTS) if "deployed" in type or "updated" in type]
    assert observe(emission.after).emitted == ()


@cases(
    (pending(), "function.updated service.updated function.degraded", "RolledBack"),
    (pending(is_first=True), "function.degraded", "RevisionFailed"),
)
def test_failed_revision_is_degraded_until_recovery(state, types, reason):
    failed = observe(state, "no image")
    recovered = observe(failed.after, revision="fn-00005")
    if state.previous:  # The restored revision is reported as ready once it has the traffic.
        assert recovered.emitted == ()
        recovered = observe(recovered.after, revision="fn-00005")
    degraded = failed.data()[-1]
    assert (failed.types(), recovered.types()) == (types, "function.ready service.ready")
    assert degraded["conditions"][0].items() >= {"reason": reason, "message": "no image"}.items()
    assert (degraded["observedGeneration"], recovered.data()[0]["phase"]) == (4, "Ready")
    assert (failed.types(Kind.ALERTS), recovered.types(Kind.ALERTS)) == ("alert.warning", "alert.info")
    assert failed.data(Kind.ALERTS)[0]["startsAt"] == recovered.data(Kind.ALERTS)[0]["startsAt"]
    assert not {event.id for event in failed.emitted} & {event.id for event in recovered.emitted}
    if not state.previous:
        assert (degraded["phase"], observe(failed.after, "other words").emitted) == ("Failed", ())
