"""Function specs: parsing of each section, validation errors and plan summaries."""

import json
from dataclasses import replace

from automation.events.configuration import (
    ALL_FIELDS,
    Configuration,
    Durable,
    FailureLimit,
    RolloutPolicy,
    Schedule,
    SecretVariable,
)
from automation.events.job_limits import JobLimits
from automation.functions.plan_model import Plan
from automation.functions.plan_summary import summarize_plan
from kn_common import quantities
from tests.automation import factories
from tests.automation.events import parsing
from tests.automation.events.parsing import DIGEST
from tests.automation.tables import cases

DEPLOY, UPDATE = "io.knative.lambda.command.function.deploy", "io.knative.lambda.command.service.update"
BUCKET, PYTHON = {"bucket": "code", "key": "acme/greeter/"}, {"language": "python", "version": "3.12"}
SPEC = {"source": {"type": "s3", "s3": BUCKET}, "runtime": PYTHON}


def data(spec):
    return {"metadata": {"name": "greeter", "namespace": "acme"}, "spec": spec, "reason": "ticket 42"}


def read(sections):
    return parsing.read(DEPLOY, data(SPEC | sections))


def problems(sections):
    return parsing.problems(DEPLOY, data(SPEC | sections))


def source(kind, **block):
    return {"source": {"type": kind, kind: block}}


def inline(language):
    return source("inline", code="code", dependencies=["a==1"]) | {"runtime": {"language": language}}


def secret(name, secret="function-a"):
    return {"name": name, "valueFrom": {"secretKeyRef": {"name": secret, "key": "k"}}}


def schedule(cron="@daily", name="a", **fields):
    return {"name": name, "schedule": cron, **fields}


def handler(name):
    return {"runtime": {"language": "python", "handler": name}}


HANDLERS = "orders Handle shop.app.orders a_b.c_d dist/index.handler src/shop/app.handler a/b.Handle"
JOBS = {"timeoutSeconds": 60, "resources": {"memory": "2Gi"}, "gpu": 1, "schedules": ["b", "a"]}
LIMITS = JobLimits(timeout_seconds=60, memory="2Gi", devices=(("nvidia.com/gpu", 1),), schedules=("a", "b"))


@cases(
    ({}, {"source_bucket": "code", "source_prefix": "acme/greeter/"}),
    ({}, {"code": None, "image": "", "jobs": None}),
    (
        {},
        {
            "language": "python",
            "runtime": "python3.12",
            "specified_fields": ALL_FIELDS,
            "reason": "ticket 42",
        },
    ),
    ({"runtime": {"command": "gunicorn shop.wsgi"}}, {"handler": "web: gunicorn shop.wsgi"}),
    ({"runtime": {}}, {"language": None, "handler": ""}),
    *((handler(name), {"handler": name, "runtime": None}) for name in HANDLERS.split()),
    (source("minio", endpoint="m:9000", **BUCKET), {"source_bucket": "code", "source_endpoint": "m:9000"}),
    (inline("python"), {"code": {"parser.py": b"code", "requirements.txt": b"a==1\n"}}),
    (inline("nodejs"), {"code": {"parser.js": b"code", "package.json": b"a==1\n"}}),
    (inline("go"), {"code": {"parser.go": b"code", "go.mod": b"a==1\n"}}),
    (source("image", repository="r.test/a", tag="v1"), {"image": "r.test/a:v1"}),
    (source("image", repository="r.test/a", tag="v1", digest=DIGEST), {"image": f"r.test/a@{DIGEST}"}),
    (source("image", repository="r.test/a:v2"), {"image": "r.test/a:v2"}),
    ({"jobs": {}}, {"jobs": JobLimits()}),
    ({"jobs": JOBS}, {"jobs": LIMITS}),
)
def test_parses_source_and_runtime(sections, expected):
    event = read(sections)
    assert {name: getattr(event, name) for name in expected} == expected
    assert str(event.function) == "acme/greeter"


def resources(kind, **quantities):
    return {"resources": {kind: quantities}}


def rollout(**fields):
    return {"rollout": fields}


ALLOWED_VARIABLES = ("LOG_LEVEL", "OTEL_SERVICE_NAME", "MAX_CONCURRENCY", "durable", "DURABLE_", "HOST")
NIGHTLY = schedule("0 3 * * mon-fri", timeZone="UTC", payload={"a": 1})
NIGHTS = Schedule(name="a", cron="0 3 * * mon-fri", time_zone="UTC", payload='{"a":1}')
DAYS, TENTH = Schedule(name="b", cron="@daily"), RolloutPolicy(steps=(10,))
FAILURES, IN_STEPS = FailureLimit(percent=40, min_calls=50), RolloutPolicy(steps=(10, 50), pause_seconds=60)


@cases(
    ({}, {}),
    ({"scaling": {"minReplicas": 1, "maxScale": 5}}, {"min_scale": 1, "max_scale": 5}),
    ({"scaling": {"maxReplicas": 5.0, "max_replicas": 5}}, {"max_scale": 5}),
    ({"scaling": {"targetConcurrency": 7}}, {"target_concurrency": 7}),
    ({"scaling": {"containerConcurrency": 0}}, {"container_concurrency": 0}),
    ({"scaling": {"targetBurstCapacity": 0}}, {"target_burst_capacity": 0}),
    (resources("requests", cpu="250m", memory="64Mi"), {"cpu_request": "250m", "memory_request": "64Mi"}),
    (resources("requests", cpu=0.25, memory=1e6), {"cpu_request": "0.25", "memory_request": "1000000"}),
    (resources("limits", cpu=1, memory=134217728), {"cpu_limit": "1", "memory_limit": "134217728"}),
    (resources("requests", memory="1.5Gi"), {"memory_request": "1536Mi"}),
    (resources("requests", memory="0.25Mi"), {"memory_request": "256Ki"}),
    (resources("requests", memory="1.1G"), {"memory_request": "1100M"}),
    (resources("requests", memory="0.1Gi"), {"memory_request": "103Mi"}),
    ({"timeoutSeconds": 30.0}, {"timeout_seconds": 30}),
    ({"env": [{"name": "MODE", "value": "fast"}]}, {"env": (("MODE", "fast"),)}),
    ({"env": [secret("KEY")]}, {"secrets": (SecretVariable(name="KEY", secret="function-a", key="k"),)}),
    (
        {"env": dict.fromkeys(ALLOWED_VARIABLES, "x")},
        {"env": tuple((name, "x") for name in sorted(ALLOWED_VARIABLES))},
    ),
    ({"schedules": [schedule(name="b"), NIGHTLY]}, {"schedules": (NIGHTS, DAYS)}),
    (rollout(steps=[10.0, 50], pauseSeconds=60.0), {"rollout": IN_STEPS}),
    (rollout(percent=10), {"rollout": TENTH}),
    (rollout(percent=10, failures={"percent": 99}), {"rollout": TENTH, "failures": FailureLimit(percent=99)}),
    (rollout(failures={"percent": 40, "minCalls": 50}), {"failures": FAILURES}),
    ({"connections": ["mail", "db", "mail"]}, {"connections": ("db", "mail")}),
    ({"connections": [], "durable": False, "http": False}, {}),
    ({"durable": {}}, {"durable": Durable()}),
    ({"durable": {"timeoutSeconds": 60}}, {"durable": Durable(timeout_seconds=60)}),
    ({"durable": {"retentionDays": 1}}, {"durable": Durable(retention_days=1)}),
    *(({"http": specified_fields}, {"http": True}) for specified_fields in ({}, True, {"public": False})),
)
def test_spec_sets_only_given_settings(sections, settings):
    """Compared as texts: 5.0 has to become 5."""
    assert repr(read(sections).configuration) == repr(Configuration(**settings))


SIZES = ("min_scale", "max_scale", "cpu_limit")
TRIGGER = {"filter": {"attributes": {"type": "order.paid", "source": ""}}}


@cases(
    ({"on": "order.paid"}, [{"type": "order.paid"}]),
    ({"on": ["order.*", {"source": "shop"}]}, [{"type": "order.*"}, {"source": "shop"}]),
    ({"eventing": {"triggers": [TRIGGER]}}, [{"filters": [{"exact": {"type": "order.paid"}}]}]),
)
def test_parses_all_subscription_forms(sections, entries):
    assert json.loads(read(sections).configuration.on) == entries


@cases(
    schedule=({"schedules": [{"name": "a", "schedule": "1," * 70_000 + "1 * * * *"}]}, "shorten `schedules`"),
    node_labels=({"jobs": {"nodeSelector": {f"a{n}": "b" * 60 for n in range(3000)}}}, "limit of 131072"),
    emits=({"emits": [f"a{number}" for number in range(257)]}, "257 types exceed the limit of 256"),
    long_trigger=({"eventing": {"filters": [{"cesql": "1 = 1 OR " * 2000 + "1"}]}}, "triggers: too large"),
    many_triggers=({"eventing": {"triggers": [TRIGGER] * 21}}, "at most 20 entries"),
    invalid_trigger=({"eventing": {"triggers": [{"filters": [{"cesql": "a ="}]}]}}, "expected a value"),
)
def test_rejects_spec_above_a_limit(sections, problem):
    (message,) = problems(sections)
    assert problem in message


def test_largest_sections_fit_the_size_limit_together():
    env = {f"VARIABLE_{number}": '"' * 655 for number in range(100)}
    schedules = [{"name": "a", "schedule": "@daily", "payload": "a" * 16_000}]
    on = [{"filters": [{"cesql": "1 = 1 OR " * 1800 + "1"}]}]
    source = {"type": "inline", "inline": {"code": "#" * 200_000}}
    assert (
        len(read({"source": source, "env": env, "schedules": schedules, "on": on}).configuration.env) == 100
    )


@cases(
    ({"durable": False}, {"durable"}),
    ({"http": False}, {"http"}),
    ({"env": []}, {"env", "secrets"}),
    ({"scaling": {"maxReplicas": 3}}, {"min_scale", "max_scale"}),
)
def test_update_affects_only_given_sections(sections, specified_fields):
    event = parsing.read(UPDATE, data(sections))
    assert (event.has_source, event.specified_fields & {"durable", "http", "env", "secrets", *SIZES}) == (
        False,
        specified_fields,
    )


RESERVED_VARIABLES = ("DURABLE", "REPORT_CONTEXT", "REPORT_REFUSED", "PARSER_ID", "K_REVISION", "PORT")
INVALID_HANDLERS = ("", "/app.run", "../app.run", "a b.run", "dist/index", "app.", 'a".run', "a" * 129)
BAD, NO_NAMES = "is not allowed; allowed:", "is not allowed; allowed: a list of names, such as [orders-db]"


@cases(
    ({"source": {"type": "s3"}}, "spec.source.s3: missing; required for type s3"),
    ({"source": {"type": "ftp"}}, f'spec.source.type: "ftp" {BAD} s3, minio, inline'),
    ({"source": {**SPEC["source"], "inline": {}}}, "spec.source.inline: unknown field; allowed: type, s3"),
    (source("git", url="x"), "spec.source.type: git is not supported; "),
    (source("gcs", url="x"), "spec.source.type: gcs is not supported; "),
    ({"runtime": {"version": "3.13"}}, "spec.runtime.language: missing; send one of python, nodejs, go"),
    ({"runtime": {"language": "cobol", "version": "1"}}, 'language: "cobol" is not allowed'),
    (
        {"runtime": PYTHON | {"version": 3.1}},
        "3.15; quote the version, because a number loses its trailing zero",
    ),
    *((handler(name), "spec.runtime.handler: ") for name in INVALID_HANDLERS),
    ({"scaling": {"minReplicas": 11}}, "spec.scaling.minReplicas: 11 is greater than maxReplicas 10"),
    ({"scaling": {"maxReplica": 11}}, "spec.scaling.maxReplica: unknown field; allowed: minReplicas"),
    (
        {"resources": {"requests": {"memory": "2Gi"}, "limits": {"memory": "1G"}}},
        "is greater than the limit 1G",
    ),
    (resources("limits", cpu="0m"), 'cpu: "0m" is not allowed'),
    (resources("limits", cpu="0.000"), 'cpu: "0.000" is not allowed'),
    (resources("limits", cpu=0), f"cpu: 0 {BAD} a CPU quantity"),
    (resources("limits", cpu=True), "cpu: true is not allowed"),
    (resources("limits", memory=0.5), "memory: 0.5 is not allowed"),
    *((resources("limits", memory=one), "bytes; add a unit, such as 512Mi") for one in (512, "512", "512k")),
    ({"env": "A=1"}, 'spec.env: "A=1" is not allowed'),
    ({"env": {"A": 5}}, f'A: 5 {BAD} a string without NUL characters; quote the value: "5"'),
    *(
        ({"env": {name: "1"}}, f"spec.env: {name} is reserved by the platform; choose another name")
        for name in RESERVED_VARIABLES
    ),
    ({"env": [secret("DURABLE")]}, "spec.env: DURABLE is reserved by the platform; choose another name"),
    ({"env": [{"name": "A"}, {"name": "A"}]}, "spec.env: duplicate variable A"),
    ({"env": {"HANDLER_EVENT": "all"}}, f'HANDLER_EVENT: "all" {BAD} data, mixed'),
    ({"env": [{"name": "HANDLER_EVENT"}]}, "spec.env.HANDLER_EVENT: null is not allowed"),
    ({"env": {f"A{number}": "" for number in range(101)}}, "101 variables exceed the limit of 100"),
    (
        {"env": [secret("A", "pulumi")]},
        f'"pulumi" {BAD} the name of a function Secret, which starts with function-',
    ),
    ({"env": [{"name": "A", "valueFrom": {"fieldRef": {}}}]}, "spec.env.A.valueFrom.fieldRef: unknown field"),
    ({"schedules": {}}, f"spec.schedules: an object {BAD} a list of objects"),
    ({"schedules": [schedule("60 * * * *")]}, f'schedule: "60 * * * *" {BAD} a cron'),
    ({"schedules": [schedule(timeZone="Europe/Nowhere")]}, "allowed: a time zone name"),
    ({"schedules": [schedule(timezone="UTC")]}, "spec.schedules.timezone: unknown field; allowed: name,"),
    ({"schedules": [schedule(), schedule()]}, "spec.schedules: duplicate schedule name a"),
    (
        {"schedules": [schedule(payload="x" * 20_000)]},
        "spec.schedules: too large; allowed: at most 20 schedules",
    ),
    *((rollout(steps=one), "spec.rollout.steps: a list is not allowed") for one in ([50, 10], [True], [0])),
    (
        rollout(steps=[10], percent=10),
        "spec.rollout: percent and steps are mutually exclusive; send only one of them",
    ),
    (rollout(failures={"minCalls": 5}), "spec.rollout.failures.percent: missing; send the percentage of a"),
    ({"canary": [50, 10]}, f"spec.canary: a list {BAD} increasing percentages from 1 to 99"),
    ({"connections": "mail"}, f'spec.connections: "mail" {NO_NAMES}'),
    ({"connections": ["db", "Mail"]}, f'spec.connections: "Mail" {NO_NAMES}'),
    ({"connections": False}, f"spec.connections: false {NO_NAMES}"),
    ({"durable": True}, f"durable: true {BAD} an object"),
    ({"http": {"tokenFrom": "TOKEN"}}, "spec.http: token and signature authentication apply only to public"),
    ({"http": {"public": True, "tokenFrom": "a b"}}, f'spec.http.tokenFrom: "a b" {BAD}'),
    ({"jobs": {"devices": {"gpu": 1}}}, "allowed: an extended resource name, such as amd"),
    ({"jobs": {"nodeSelector": {"a b": "c"}}}, "spec.jobs.nodeSelector: an object is not allowed"),
    ({"on": 5}, f"spec.on: 5 {BAD} a list of event types"),
    ({"on": [{}]}, "spec.on[0]: does not select any events; send type, source, subject or filters"),
    ({"on": ["*.paid"]}, "'*' is valid only at the end, as a prefix match; for other patterns, use"),
    ({"on": [{"filters": [{"like": {}}]}]}, "unknown filter like; allowed: exact, prefix, suffix"),
    ({"on": ["a"] * 21}, "spec.on: too large; allowed: at most 20 entries"),
    ({"on": [5]}, f"spec.on[0]: 5 {BAD} an event type or an object"),
    ({"on": [{"filters": 5}]}, f"spec.on[0].filters: 5 {BAD} a list of filters"),
    ({"runtime": {"command": "a\nb"}}, "a shell command in one line"),
    ({"runtime": {"command": "a", "handler": "b"}}, "spec.runtime.command: cannot be combined with"),
    ({"env": {"HANDLER_PAYLOAD_FORMAT": 1.0}}, f"1.0 {BAD} 1.0, 2.0; quote the value"),
    ({"calls": {"mask": 5}}, f"spec.calls.mask: 5 {BAD} a list of"),
    (source("inline", code="1") | {"runtime": {}}, "spec.runtime.language: missing"),
)
def test_errors_list_allowed_values(sections, told):
    """Plain bounds, types and unknown fields are tried for every field in test_schema_agreement.py."""
    assert told in "\n".join(problems(sections))


def test_flags_win_over_the_file():
    file, flags = {"env": [secret("A"), secret("B")]}, {"env": {"A": "1"}, "scaling": {"maxReplicas": 3}}
    configuration = parsing.read(UPDATE, data({}) | {"layers": {"file": file, "flags": flags}}).configuration
    assert (
        configuration.env,
        [variable.name for variable in configuration.secrets],
        configuration.max_scale,
    ) == ((("A", "1"),), ["B"], 3)


@cases("memory", ["env.A"], {"env.A": 1})
def test_unset_accepts_only_known_settings(wrong):
    message = parsing.problem(UPDATE, data({}) | {"layers": {"unset": ["env.A", wrong]}})
    allowed = message.rpartition("allowed: ")[2].split(", ")
    assert {"scaling.minReplicas", "resources.limits.memory", "runtime.version", "env.NAME"} <= set(allowed)


def test_errors_are_reported_together_once():
    wrong = {"scaling": {"minReplicas": -1}, "timeoutSeconds": 0, "env": {"1A": ""}}
    assert len(parsing.problems(DEPLOY, data(wrong))) == 4
    assert [len(problems(section)) for section in (source("git"), handler(""), {"connections": 1})] == [
        1,
        1,
        1,
    ]
    assert parsing.problem(UPDATE, data({"runtime": {"version": "3.12"}})).startswith("spec.runtime.language")
    assert "needs a build" in parsing.problem(UPDATE, data({"runtime": {"command": "gunicorn shop.wsgi"}}))
    half = data(SPEC) | {"metadata": {"organizationId": "acme"}}
    assert parsing.problem(DEPLOY, half).startswith("metadata.parserId: missing")


@cases("a", "\u00e4", "\U0001f600")
def test_variables_are_measured_in_bytes(character):
    """Linux starts no program with one of over 128 KiB, and counts its bytes."""
    size = len(character.encode())
    largest = character * (65536 // size)
    assert read({"env": {"A": largest}}).configuration.env == (("A", largest),)
    for env in ({"A": largest + character}, {"A": largest, "B": character}):
        (message,) = problems({"env": env})
        assert message.startswith(
            f"spec.env: the values total {65536 + size} bytes in UTF-8, which exceeds the limit of 65536"
        )


def test_parses_cpu_and_memory_quantities():
    assert [*map(quantities.number, ["250m", "1.5", "2"])] == [0.25, 1.5, 2]
    assert [*map(quantities.number, ["512", "64Ki", "1G", "1Gi"])] == [512, 65_536, 10**9, 2**30]


DAILY = {"schedules": [schedule()]}
SHOP = {"type": ["a", "b"], "source": "shop", "filters": [{"cesql": "EXISTS vip"}]}


@cases(
    ({"env": {"GONE": "1", "SAME": "1"}}, {"env": {"SAME": "1"}}, "variables: GONE is removed"),
    ({"env": {"MODE": "slow"}}, {"env": {"MODE": "fast"}}, "variables: MODE changes from slow to fast"),
    ({}, {"env": [secret("KEY")]}, "variables: KEY is added: key k of Secret function-a"),
    ({}, {"scaling": {"maxReplicas": 50}}, "settings: maximum replicas changes from 10 to 50"),
    (
        {},
        {"scaling": {"targetBurstCapacity": 0}},
        "settings: target burst capacity changes from Knative's default to 0",
    ),
    ({}, resources("limits", memory="1Gi"), "settings: memory limit changes from 512Mi to 1Gi"),
    ({}, {"timeoutSeconds": 9}, "settings: timeout in seconds changes from the platform default to 9"),
    ({}, rollout(percent=10), "settings: new revisions receive 10%, then all traffic"),
    (
        {},
        {"schedules": [schedule(timeZone="Europe/Berlin")]},
        "schedules: a is added: @daily in Europe/Berlin",
    ),
    (DAILY, {}, "schedules: a is removed"),
    (DAILY, {"schedules": [schedule(payload=1)]}, "schedules: the payload of a changes from null to 1"),
    ({}, {"on": [SHOP]}, 'events: subscribes to a or b from shop matching {"cesql": "EXISTS vip"}'),
    ({"on": ["order.sent", "same"]}, {"on": ["same"]}, "events: unsubscribes from order.sent"),
)
def test_plan_lists_only_spec_changes(old, new, line):
    deployments = (
        factories.with_spec(factories.deployment(), configuration=read(one).configuration)
        for one in (old, new)
    )
    before, after = (replace(factories.running(), deployment=one) for one in deployments)
    lines = summarize_plan(before, after, after, Plan(version="", steps=()), None)
    assert [f"{one.about}: {one.text}" for one in lines] == [line]
