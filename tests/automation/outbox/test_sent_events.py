"""The events that a decision emits, from two states and the event between them."""

import datetime
import itertools
import json
from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from automation.events.configuration import RolloutPolicy
from automation.events.model import Kind, Sender
from automation.events.parser import parse
from automation.events.types import TYPES
from automation.functions.state import (
    BuildAdmitted,
    BuildStatus,
    EventInput,
    Rollout,
    RolloutObserved,
)
from automation.functions.state_machine import code_request, decide
from automation.outbox.cloudevents import duration, message, source
from automation.outbox.sent_events import OutboxConfig, StateChange, outbox_events
from components.manifests.flux import BUILD, CDEVENTS, EVENTS, LIFECYCLE
from tests.automation import worlds
from tests.automation.tables import cases
from tests.automation.telling import valid
from tests.automation.worlds import FUNCTION, NOW, absent, building, running, updating

BUILT, FAILED = worlds.complete(build=worlds.build()), worlds.failed(build=worlds.build())
QUEUED = replace(worlds.build(), status=BuildStatus.QUEUED, started_at=None, lost_at=None)
WAITING = replace(building(), build=QUEUED)


class Told:
    """A decision: the state `after` it, and what it has `emitted`, which has to match its schemas."""

    def __init__(self, state, cause, content="v1", kinds=tuple(Kind), checked=True):
        event = cause if hasattr(cause, "meta") else None
        if event:
            cause = EventInput(event=event)
            cause = worlds.ready(event, content) if code_request(state, cause, NOW) else cause
        self.after = decide(state, cause, NOW)[0]
        config = OutboxConfig(kinds=frozenset(kinds), environment="dev", url_of="http://{}.test".format)
        change = StateChange(before=state, after=self.after, event=event, now=NOW)
        self.emitted = outbox_events(change, config)
        for kind in (Kind.LIFECYCLE, Kind.ALERTS, Kind.AUDIT) if checked else ():
            for type, sent in self.sent(kind).items():
                valid(sent)
                assert sent["dataschema"] == f"io.knative.lambda:/schemas/{type}/{TYPES[type].latest}"

    def types(self, kind=Kind.LIFECYCLE):
        """Return the types of a kind without their beginnings, as one text."""
        return " ".join(one.type.split(".", 4)[4] for one in self.emitted if one.kind is kind)

    def data(self, kind=Kind.LIFECYCLE):
        return [one.data for one in self.emitted if one.kind is kind]

    def sent(self, kind):
        """Return the events of a kind as they are sent, by their types."""
        return {one.type: json.loads(message(one, FUNCTION).body) for one in self.emitted if one.kind is kind}


@cases(
    (absent(), worlds.start(), "build.started function.created"),
    (worlds.deleted(), worlds.start(), "build.started function.created"),
    (building(), worlds.start("e2", force=True), "build.cancelled build.started"),
    (WAITING, worlds.start("e2", force=True), "build.cancelled build.started"),
    (building(), BUILT, "build.completed service.created"),
    (updating(), BUILT, "build.completed function.updated service.updated"),
    (updating(), FAILED, "build.failed"),
    (worlds.broken(), worlds.start("e2", force=True), "build.started"),
    (worlds.broken(), worlds.delete(), "function.deleted"),
    (updating(), replace(FAILED, reason="deadline"), "build.timeout"),
    (running(), worlds.failed(build=running().build), ""),
    (building(), worlds.cancel(), "build.cancelled"),
    (WAITING, worlds.cancel(), "build.cancelled"),
    (updating(), worlds.delete(), "build.cancelled function.deleted service.deleted"),
    (absent(), worlds.delete(), ""),
    (worlds.grown(), worlds.rollback(), "function.updated service.updated"),
    (worlds.grown(), worlds.rollback(revision="2"), "function.updated service.updated"),
)
def test_events_follow_from_the_changes_of_a_decision(state, event, types):
    assert Told(state, event).types() == types


def test_a_build_that_waited_has_started_when_its_turn_comes():
    told = Told(WAITING, BuildAdmitted(job_name=WAITING.build.job_name, deadline_seconds=60))
    assert (told.types(), told.data()[0]["startedAt"]) == ("build.started", "2026-01-31T12:00:00.000Z")
    assert told.emitted[0].correlation_id == WAITING.build.correlation_id


def test_events_have_the_cause_and_trace_of_their_command_and_stable_ids_and_a_repetition_has_none():
    event = worlds.with_meta(worlds.start("e7"), traceparent="00-" + "a" * 32, tracestate="a=1")
    told, again = Told(absent(), event), Told(absent(), event)
    assert (told.emitted, len({one.id for one in told.emitted})) == (again.emitted, len(told.emitted))
    causes = {(one.causation_id, one.correlation_id, one.traceparent, one.tracestate) for one in told.emitted}
    assert causes == {("e7", "c-e7", "00-" + "a" * 32, "a=1")}
    assert Told(told.after, event).emitted == ()


@cases(set(), {Kind.AUDIT}, {Kind.CDEVENTS}, {Kind.LIFECYCLE})
def test_events_are_emitted_by_the_configured_kinds_only(kinds):
    assert {one.kind for one in Told(running(), worlds.delete(), kinds=kinds).emitted} == kinds


COMMANDS = {
    "start": lambda id, state: worlds.start(id),
    "force": lambda id, state: worlds.start(id, force=True),
    "complete": lambda id, state: worlds.complete(id, state.build),
    "fail": lambda id, state: worlds.failed(id, state.build),
    "cancel": lambda id, state: worlds.cancel(id),
    "roll back": lambda id, state: state.previous and worlds.rollback(id, str(state.previous[-1].number)),
    "delete": lambda id, state: worlds.delete(id),
    "again": lambda id, state: None,
}
STEPS = st.tuples(st.sampled_from(list(COMMANDS)), st.sampled_from(["v1", "v2"]))


@given(st.lists(STEPS, min_size=8, max_size=25))
def test_events_of_starts_and_ends_alternate_in_random_histories(history):
    """An observer who counts never sees an end without a beginning, nor two beginnings without an end."""
    state, event, seen, ids = absent(), worlds.start("first"), [], []
    for number, (command, content) in enumerate(history):
        told = Told(state, event := COMMANDS[command](f"e{number}", state) or event, content, checked=False)
        state, seen, ids = told.after, seen + told.types().split(), ids + [one.id for one in told.emitted]
    assert len(ids) == len(set(ids))
    for begins, is_there in [
        ("build.started", state.build),
        ("service.created", state.deployment),
        ("function.created", state.build or state.deployment),
    ]:
        own = [type for type in seen if type.startswith(begins[:6]) and not type.endswith("updated")]
        assert own[:1] == [begins] or not (own or is_there)
        for first, second in itertools.pairwise(own):
            is_late_success = (first, second) == ("build.failed", "build.completed")
            assert (first == begins) != (second == begins) or is_late_success


@cases(BUILT, FAILED)
def test_emitted_ends_of_builds_are_parsed_as_results_of_the_build(end):
    sent, *_ = Told(building(), end).sent(Kind.LIFECYCLE).values()
    read = parse(sent, sent.pop("data"), correlation_id="c", traceparent=None)
    assert (read.function, read.meta.source) == (FUNCTION, source(FUNCTION))
    assert (read.build_id, read.job_name) == (end.build_id, end.job_name)


def test_failures_are_retryable_by_their_reason_and_durations_have_the_contracts_format():
    for reason, retryable in {"registry_access": True, "dockerfile": False}.items():
        assert Told(building(), replace(FAILED, reason=reason)).data()[0]["error"]["retryable"] is retryable
    for seconds, text in {0.4: "0s", 59.6: "1m0s", 303: "5m3s", 3603: "1h0m3s", -5: "0s"}.items():
        assert duration(datetime.timedelta(seconds=seconds)) == text


@cases(
    ({"sender": Sender(name="bob")}, "bob"),
    ({"source": "bob"}, "unverified source: bob"),
    ({"source": "bob", "sender": Sender()}, "unverified source: bob"),
)
def test_audit_events_name_the_sender_of_a_command_whom_only_a_token_proves(meta, user):
    told = Told(building(), worlds.with_meta(worlds.cancel(reason="wrong branch"), **meta))
    (audit,) = told.data(Kind.AUDIT)
    assert (told.types(Kind.AUDIT), audit["details"]["status"]) == ("audit.change", "cancelled")
    assert (audit["user"], audit["action"], audit["reason"]) == (user, "build.cancel", "wrong branch")
    assert Told(building(), FAILED).data(Kind.AUDIT) == [], "results are no commands"


def test_a_failed_build_warns_until_the_next_good_one_and_a_refused_image_is_critical():
    failed, refused = Told(building(), FAILED), Told(building(), replace(FAILED, reason="vulnerabilities"))
    again = Told(failed.after, worlds.start("e2"), "v2").after
    recovered, ordinary = Told(again, worlds.complete("c2", again.build)), Told(building(), BUILT)
    alerts = [told.types(Kind.ALERTS) for told in (failed, recovered, ordinary, refused)]
    assert alerts == ["alert.warning", "alert.info", "", "alert.warning alert.critical"]
    (warning,), (over,) = failed.data(Kind.ALERTS), recovered.data(Kind.ALERTS)
    assert (over["startsAt"], "endsAt" in over) == (warning["startsAt"], True)
    assert refused.data(Kind.ALERTS)[1] == refused.data(Kind.ALERTS)[0] | {"severity": "critical"}


@cases((BUILT, ""), (replace(FAILED, message="no space"), "no space"))
def test_callbacks_of_the_scheduler_have_the_outcome_of_its_build(end, why):
    asked = replace(building(), build=replace(worlds.build(), context_id="ctx-7"))
    callback = {"contextId": "ctx-7", "succeeded": not why, "eventEntries": (), "errorMessage": why}
    assert Told(asked, end).data(Kind.CALLBACKS) == [callback]
    assert Told(building(), end).data(Kind.CALLBACKS) == []


def test_cdevents_of_a_finished_build_publish_an_artifact_and_deploy_it():
    events = Told(building(), BUILT).sent(Kind.CDEVENTS)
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


def test_cdevents_are_those_that_receivers_of_flux_wait_for():
    updated, deleted = Told(updating(), BUILT), Told(running(), worlds.delete())
    types = {*updated.sent(Kind.CDEVENTS), *deleted.sent(Kind.CDEVENTS)}
    incident = Told(building(), FAILED).sent(Kind.CDEVENTS)["dev.cdevents.incident.detected.0.2.0"]["data"]
    content = incident["subject"]["content"]
    assert {*EVENTS[CDEVENTS][LIFECYCLE], *EVENTS[CDEVENTS][BUILD]} <= types
    assert incident["customData"]["severity"] == "warning"
    assert "lambda-tp1-parser1" in content["description"]
    assert content["artifactId"] == "pkg:generic/tp1/parser1", "Flux refuses it without a package URL"


def pending(percent=100, is_first=False):
    """Return a function whose fourth revision is on its way."""
    third = replace(worlds.grown().deployment, revision="fn-00003")
    stable = {} if is_first else {"stable": 3, "stable_revision": "fn-00003"}
    policy = RolloutPolicy(pause_seconds=60)
    rollout = Rollout(policy=policy, percent=percent, began_at=worlds.at(-120), **stable)
    fourth = replace(worlds.deployment("v4"), number=4, cause="e4")
    return replace(running(), deployment=fourth, previous=() if is_first else (third,), rollout=rollout)


def seen(state, failure="", revision="fn-00004"):
    """Return what follows from an observation of the function's Service."""
    how = {"failed_since": worlds.at(-60), "message": failure} if failure else {"revision": revision}
    return Told(state, RolloutObserved(number=state.deployment.number, ready=not failure, **how))


@cases({"fn-00004": 100}, {"fn-00004": 10, "fn-00003": 90})
def test_a_ready_revision_emits_its_events_once_with_its_share(traffic):
    told = seen(pending(traffic["fn-00004"]))
    function, service = told.data()
    assert (told.types(), told.data(Kind.ALERTS)) == ("function.ready service.ready", [])
    assert function["conditions"] == [{"type": "Ready", "status": "True"}]
    assert service["latestReadyRevision"] == "fn-00004"
    assert service["traffic"] == [{"revisionName": name, "percent": share} for name, share in traffic.items()]
    assert not [type for type in told.sent(Kind.CDEVENTS) if "deployed" in type or "updated" in type]
    assert seen(told.after).emitted == ()


@cases(
    (pending(), "function.updated service.updated function.degraded", "RolledBack"),
    (pending(is_first=True), "function.degraded", "RevisionFailed"),
)
def test_a_revision_that_fails_is_degraded_and_the_next_ready_one_ends_the_alert(state, types, reason):
    failed = seen(state, "no image")
    recovered = seen(failed.after, revision="fn-00005")
    degraded = failed.data()[-1]
    assert (failed.types(), recovered.types()) == (types, "function.ready service.ready")
    assert degraded["conditions"][0].items() >= {"reason": reason, "message": "no image"}.items()
    assert (degraded["observedGeneration"], recovered.data()[0]["phase"]) == (4, "Ready")
    assert (failed.types(Kind.ALERTS), recovered.types(Kind.ALERTS)) == ("alert.warning", "alert.info")
    assert failed.data(Kind.ALERTS)[0]["startsAt"] == recovered.data(Kind.ALERTS)[0]["startsAt"]
    assert not {one.id for one in failed.emitted} & {one.id for one in recovered.emitted}
    if not state.previous:
        assert (degraded["phase"], seen(failed.after, "other words").emitted) == ("Failed", ())
