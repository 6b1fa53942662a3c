"""Build preparation: source location, runtime version, handler, function kind and architecture."""

import asyncio
import itertools
import threading
from dataclasses import replace
from pathlib import Path

import runtimes
from automation.builds.code_location import source_locations
from automation.builds.preparation import prepare
from automation.builds.wrappers import read_wrappers
from automation.errors import SourceNotFound
from automation.events.configuration import Configuration, Durable, Layers
from automation.functions.inputs import CodeRequest
from components.manifests.function import METRICS_PATH
from components.settings.builds import BuildSettings
from components.settings.functions import FunctionSettings
from components.settings.tenants import TenantSettings
from tests.automation import factories
from tests.automation.conftest import CODE, WRAPPERS
from tests.automation.environments import settings
from tests.automation.memory_stores import MemoryStore
from tests.automation.tables import cases, expect_error

SHARED, OWN = "global/parser/parser1/", "third-party/tp1/parser/parser1/"
ELSEWHERE = "third-party/tp1/parser/p1/v2/"
AUTO = frozenset({"handler"})


def environment(**build):
    return settings(source_bucket="code", context_bucket="contexts", build=BuildSettings(**build))


def prepare_build(files, **build):
    """Return the build of an event, with these objects in the bucket."""
    store = MemoryStore()
    store.objects = {("code", key): data for key, data in files.items()}
    preparation = prepare(
        CodeRequest(event=factories.start(may_read_shared=True)), store, environment(**build), WRAPPERS
    )
    preparation.close()
    return preparation.build


@cases(
    ("own-first", [SHARED, OWN], OWN),
    ("own-first", [SHARED], SHARED),
    ("own", [SHARED, OWN], OWN),
    ("own", [SHARED], None),
)
def test_source_location_follows_setting(place, folders, chosen):
    with expect_error("" if chosen else OWN, SourceNotFound):
        files = {f"{folder}parser.py": CODE for folder in folders}
        assert prepare_build(files, source_place=place).location == f"s3://code/{chosen}"


@cases(
    *((None, key, False) for key in (SHARED, OWN.replace("tp1", "other"), f"{OWN[:-1]}0")),
    (None, f"{OWN}v2/", True),
    (None, OWN.rstrip("/"), True),
    ("contexts", "build-context/parser1/tp1/code/0123", True),
)
def test_isolated_tenants_may_use_only_own_code(bucket, key, is_own):
    event = factories.start(source_bucket=bucket, source_prefix=key)
    trusting = settings(source_bucket="code", tenants=TenantSettings(isolation=False))
    assert source_locations(event, trusting)[0].key == key
    with expect_error("" if is_own else f"allowed: {OWN}"):
        assert source_locations(event, environment())[0].key == key


@cases(
    ("m.test/python:3.12-slim", b"", None),
    ("m.test/python:3.12.4-slim", b"3.12", None),
    ("m.test/python:3.12-slim", b"3.13", "python3.13"),
    ("m.test/python:3.12-slim", b"3.13.1", "python3.13"),
    ("m.test/python:3.12-slim", b"system", None),
    ("m.test/our-base:7", b"3.13", None),
)
def test_project_version_overrides_base_image(image, version, runtime):
    files = {f"{SHARED}parser.py": CODE, f"{SHARED}.python-version": version}
    assert prepare_build(files, python_image=image).event.runtime == runtime


@cases(
    ("local", b"", ["the local platform uses python3.11, but a cluster would use python3.14"]),
    ("local", b"3.11", []),
    ("local", b"3.13", []),
    ("dev", b"", []),
)
def test_local_platform_says_once_that_a_cluster_uses_another_version(name, version, notes):
    store, build = MemoryStore(), BuildSettings(python_image="python:3.11-slim")
    store.objects = {("code", f"{OWN}parser.py"): CODE, ("code", f"{OWN}.python-version"): version}
    platform = settings(environment=name, source_bucket="code", context_bucket="contexts", build=build)
    deployed = factories.with_spec(factories.running().deployment, runtime="", default_runtime="python3.11")
    for base, expected in ((None, notes), (deployed, [])):
        preparation = prepare(CodeRequest(event=factories.start(), base=base), store, platform, WRAPPERS)
        preparation.close()
        assert list(preparation.notes) == expected


def test_plan_of_a_new_function_names_the_runtime(world):
    summary = world.do(factories.dry(world.function_deploy(code={"parser.py": CODE}))).fields["summary"]
    assert {"about": "runtime", "text": "python3.14", "attention": False} in summary


@cases(
    ("parser.py", b"", "parser.py … is empty"),
    (".python-version", b"2.7\n", ".python-version requires python 2.7; … 3.15; …python3.14"),
)
def test_rejects_unbuildable_code_early(name, data, problem, world):
    world.put(data, name)
    with expect_error(problem):
        world.start()
    assert (world.contexts(), world.cluster.kinds()) == ([], [])


@cases(
    python=({"parser.py": CODE, ".python-version": b"3.12\n"}, "python3.13", "python3.12"),
    go=(
        {
            "parser.go": b"package main\nfunc Handler(e map[string]any) (any, error) { return e, nil }\n",
            "go.mod": b"module f\ngo 1.22\n",
        },
        "go1.27",
        None,
    ),
)
def test_runtime_flag_holds_until_it_is_reset(files, flag, from_files, world):
    def built(runtime=None, **layers):
        layers = Layers(in_file=frozenset(), **layers)
        reply = world.specify(code=files, runtime=runtime, layers=layers, force=True)
        world.complete(reply)
        return reply.fields.get("runtime")

    assert built(flag, by_flags=frozenset({"runtime"})) == built() == flag
    assert built(unset=frozenset({"runtime"})) == built() == from_files


def test_runtime_version_is_sticky(world):
    def built(**fields):
        return world.start(force=True, **fields).fields["runtime"]

    def simulate_old_record():
        world.record(build=factories.with_spec(world.recorded.build, runtime=""))

    assert built(language="python") == "python3.14"
    assert "takes the place" not in world.start(force=True, runtime="python3.11").message
    simulate_old_record()
    assert built() == "python3.11"
    assert built(runtime="python3.13") == built() == "python3.13"
    world.put(b"3.12\n", ".python-version")
    assert built() == "python3.12"
    simulate_old_record()
    assert built() == "python3.11", "it was built against its file, which says the same"
    assert (
        "python3.9 is no longer supported; using python3.11 instead"
        in world.start(force=True, runtime="python3.9").message
    )
    world.put(b"3.10.13\n", ".python-version")
    for _ in range(2):
        reply = world.start(force=True)
        assert (
            "; version 3.10.13 in .python-version is no longer supported; using python3.11" in reply.message
        )


async def test_concurrent_equal_builds_create_one_job(world):
    def reading(source):
        if next(reads) < 2:
            both_read.wait(10)
        return read(source)

    both_read, reads, read = threading.Barrier(2), itertools.count(), world.store.read
    world.store.read, other = reading, world.replica()
    replies = await asyncio.gather(*(replica.send(replica.build_start()) for replica in (world, other)))
    ((_, job),) = world.cluster.writes_to("Job")
    assert {(reply.status, reply.fields["job_name"]) for reply in replies} == {("started", job)}
    assert len(world.contexts()) == 1


@cases(((), "data"), ((("HANDLER_EVENT", "mixed"),), "mixed"))
def test_event_format_does_not_depend_on_the_code(env, gets, world):
    code = {"parser.py": b"def handler(event):\n    return event['source'], event.envelope\n"}
    world.specify(code=code, configuration=Configuration(env=env))
    assert world.recorded.configuration.env == (("HANDLER_EVENT", gets),)


REST_API_CODE = {"parser.py": b"def lambda_handler(event, context):\n    return event['httpMethod']\n"}


def test_new_function_gets_payload_format_1_and_keeps_it(world):
    message = world.specify(code=REST_API_CODE).message
    assert "HANDLER_PAYLOAD_FORMAT is set to 1.0" in message
    assert "each instance handles one invocation at a time" in message
    world.specify(code={"parser.py": CODE})
    expected = {("HANDLER_PAYLOAD_FORMAT", "1.0"), ("HANDLER_AWS_VARIABLES", "true")}
    assert expected <= set(world.recorded.configuration.env)


def test_existing_function_keeps_payload_format_2(world):
    world.roll_out()
    world.specify(code=REST_API_CODE)
    assert world.recorded.configuration.variables == {"HANDLER_EVENT"}


def test_start_command_applies_to_later_builds_until_it_is_removed(world):
    world.put(b"app = Flask('shop')\ndef handler(event): ...\n")
    reply = world.specify(handler="web: gunicorn parser:app")
    assert "it serves parser:app, which spec.runtime.command names" in reply.message
    world.complete(reply)
    world.put(b"app = Flask('other')\ndef handler(event): ...\n")
    world.start()
    assert world.recorded.build.handler == "web:parser.app"
    world.specify(handler="")
    assert world.recorded.build.handler == "parser.handler"


@cases(
    elsewhere={"source_bucket": "elsewhere", "source_prefix": ELSEWHERE, "priority": "high"},
    python={"code": {"main.py": CODE, "requirements.txt": b"six\n", "lib/tool.sh": b"#!/bin/sh\n"}},
    nodejs={"code": {"index.js": b"exports.handler = () => 7\n"}},
    dockerfile={"code": {"Dockerfile": b"FROM scratch\n", "code/app": b"\x7fELF"}},
)
def test_retries_build_original_code(source, world):
    world.store.objects["elsewhere", f"{ELSEWHERE}parser.py"] = CODE + b"# elsewhere"
    world.fail_build(first := world.specify(**source))
    second = world.start(retry=True, reason="the mirror is back")
    assert world.describe()["events"][0]["reason"] == "the mirror is back"
    for _ in range(2):
        world.do(world.cancel("repeated"))
    third = world.start(retry=True)
    assert len({reply.fields["content_hash"] for reply in (first, second, third)}) == 1
    assert len({reply.fields["job_name"] for reply in (first, second, third)}) == 3


@cases(({"language": "python"}, "parser.py", CODE), ({}, "Dockerfile", b"FROM scratch\n"))
def test_retry_with_new_source_replaces_code(fields, name, data, world):
    world.fail_build(first := world.specify(code={"index.js": b"exports.handler = 7"}, runtime="nodejs24"))
    world.store.objects["elsewhere", ELSEWHERE + name] = data
    other = world.start(retry=True, source_bucket="elsewhere", source_prefix=ELSEWHERE, **fields)
    assert other.fields["content_hash"] != first.fields["content_hash"]


def test_rejects_retry_of_deleted_inline_code(world):
    world.fail_build(world.specify(code={"parser.py": CODE}))
    world.store.remove_contexts("")
    with expect_error("no longer stored; resend the spec with the code in spec.source", SourceNotFound):
        world.start(retry=True)


APP = b"def handler(event): ...\n\ndef orders(event): ...\n"


def template(world, kind="Service"):
    return world.cluster.the(kind)["spec"]["template"]


def deployed_handler(world, event, **files):
    """Sends an event, replacing the bucket's files if any are given. Returns the deployed handler."""
    for key in [key for key in world.store.objects if files and key[0] == world.settings.source_bucket]:
        del world.store.objects[key]
    for name, data in files.items():
        world.put(data, name.replace("_", "."))
    if (reply := world.do(event)).status == "started":
        world.complete(reply)
    return next(
        (variable["value"] for variable in world.container()["env"] if variable["name"] == "HANDLER"), None
    )


def test_explicit_handler_persists_and_rolls_back(world):
    deploy, start = world.function_deploy, world.build_start
    assert (
        deployed_handler(world, deploy(handler="app.orders", language="python"), app_py=APP) == "app.orders"
    )
    update = deploy(handler=None, has_source=False, configuration=Configuration(min_scale=1))
    for event in (start(), start(retry=True, force=True), update, start(force=True)):
        assert deployed_handler(world, event, app_py=APP + b"# edited") == "app.orders"
    world.ready()
    with expect_error("the handler is set to app.orders… source files: shop.py"):
        deployed_handler(world, start(), shop_py=APP)
    assert deployed_handler(world, deploy(handler="")) == "shop.handler"
    assert deployed_handler(world, start(), parser_py=APP) == "parser.handler", "it follows its file"
    assert deployed_handler(world, world.rollback()) == "app.orders"
    assert deployed_handler(world, start(), app_py=APP + b"# again") == "app.orders"


def test_handler_update_during_build_applies_afterwards(world):
    world.put(APP)
    started = world.start()
    world.specify(handler="parser.orders", has_source=False)
    for event in (world.build_complete(started), world.build_start(force=True)):
        assert deployed_handler(world, event) == "parser.orders"


@cases(("app.orders", {"app_py": APP}, "app.orders"), ("", {}, "parser.handler"))
def test_old_records_infer_handler_from_deployment(named, stays, kept, world):
    deployed_handler(world, world.function_deploy(handler=named), app_py=APP)
    world.record(deployment=factories.with_spec(world.recorded.deployment, handler=None))
    assert deployed_handler(world, world.build_start(), parser_py=APP, **stays) == kept


def test_dockerfile_build_has_no_handler(world):
    dockerfile = {"Dockerfile": b"FROM scratch\n"}
    assert deployed_handler(world, world.build_start(), **dockerfile, server_py=b"serve()\n") is None
    assert world.container()["readinessProbe"]["tcpSocket"] == {"port": 8080}
    assert world.container()["securityContext"]["runAsNonRoot"]
    assert "HANDLER" not in world.cluster.the("ConfigMap")["data"]
    for event in (world.build_start(), world.rollback("1"), world.build_start(retry=True, force=True)):
        assert deployed_handler(world, event, **dockerfile, server_py=b"serve(2)\n") is None
    assert deployed_handler(world, world.build_start(), **dockerfile, parser_py=CODE) is None, "it is kept"
    assert deployed_handler(world, world.build_start(), parser_py=CODE) == "parser.handler"
    code = {
        **dockerfile,
        "go.mod": b"module shop\n",
        "orders/a.go": b"package orders\nfunc Handler(event any) {}\n",
    }
    assert (
        "project's Dockerfile, because no handler was specified or detected"
        in world.specify(code=code, handler=None).message
    )
    assert "Dockerfile" not in world.specify(code=code, handler="orders.Handler").message


def test_kind_and_probe_paths_follow_revision(world):
    def kind(event, **files):
        handler, notes = deployed_handler(world, event, **files), template(world)["metadata"]["annotations"]
        return handler, world.container()["readinessProbe"]["httpGet"]["path"], notes.get(METRICS_PATH)

    events, web = ("parser.handler", "/health", None), ("/_knative-lambda/health", "/_knative-lambda/metrics")
    assert kind(world.build_start()) == events
    world.ready()
    assert kind(world.build_start(), parser_py=b"app = Flask(__name__)\n") == ("web:parser.app", *web)
    named = world.function_deploy(has_source=False, handler="parser.app")
    assert kind(named) == ("web:parser.app", *web)
    assert kind(world.rollback()) == events
    http_config = Configuration(http=True)
    declared = world.function_deploy(has_source=False, configuration=http_config)
    assert kind(declared) == ("web:parser.handler", *web)
    with expect_error("a durable function cannot serve HTTP requests"):
        world.specify(configuration=replace(http_config, durable=Durable()))


def test_node_architecture_follows_build(world):
    def nodes(kind):
        return template(world, kind)["spec"].get("nodeSelector", {}).get("kubernetes.io/arch")

    world.roll_out()
    world.reconfigure(functions=FunctionSettings(architecture="arm64"))
    world.specify(has_source=False, configuration=Configuration(min_scale=1))
    assert nodes("Job") is nodes("Service") is None
    world.specify(image="registry.test/knative-lambdas:1")
    assert nodes("Service") == "arm64"
    world.complete(world.start(force=True))
    assert nodes("Job") == nodes("Service") == "arm64"


def find_architecture(world, kind="Service"):
    return template(world, kind)["spec"].get("nodeSelector", {}).get("kubernetes.io/arch")


def test_function_runs_on_the_architecture_of_its_image(world):
    world.destination.command, world.destination.architecture = (), "arm64"
    world.roll_out()
    assert (find_architecture(world, "Job"), find_architecture(world)) == (None, "arm64")

    world.destination.architecture = "amd64"
    world.specify(image="registry.test/mine:1")
    assert find_architecture(world) == "amd64"


def test_build_runs_where_its_monitor_can(make_world):
    world = make_world(monitor_architecture="arm64")
    world.destination.read_config = None  # The registry need not be asked.
    world.roll_out()
    assert find_architecture(world, "Job") == find_architecture(world) == "arm64"


def test_same_code_is_built_again_for_another_architecture(world):
    world.destination.command, world.destination.architecture = (), "amd64"
    world.roll_out()
    world.reconfigure(functions=FunctionSettings(architecture="amd64"))
    assert world.start().status != "started"

    world.reconfigure(functions=FunctionSettings(architecture="arm64"))
    assert (world.start().status, find_architecture(world, "Job")) == ("started", "arm64")


def test_reads_wrappers_and_reports_missing_folder(tmp_path):
    assert not [name for name in read_wrappers(Path(runtimes.__file__).parent)["python"] if ".pyc" in name]
    with expect_error("set RUNTIMES_FOLDER", FileNotFoundError):
        read_wrappers(tmp_path)


def test_new_function_with_aws_lambda_code_handles_one_invocation_at_a_time(world):
    def deploy(code, **settings):
        reply = world.specify(code={"a.py": code}, handler=None, configuration=Configuration(**settings))
        world.complete(reply)
        return template(world)["spec"]["containerConcurrency"], "one invocation at a time" in reply.message

    code = b"def lambda_handler(event, context): ...\n"
    assert deploy(code) == (1, True)
    assert deploy(code + b"\n") == (1, False)
    assert deploy(code + b"\n\n", container_concurrency=5) == (5, False)


def test_existing_function_keeps_kind_and_concurrency(world):
    handler, application = b"def lambda_handler(event, context): ...\n", b"app = Flask(__name__)\n"
    world.complete(world.specify(code={"main.py": CODE}, handler=None))
    world.ready()
    reply = world.specify(code={"main.py": application + handler}, handler=None)
    world.complete(reply)
    assert "it serves main.handler, as in earlier revisions" in reply.message
    assert template(world)["spec"]["containerConcurrency"] == 10
    detected = world.specify(
        code={"main.py": application, "other.py": handler}, handler=None, layers=Layers(unset=AUTO)
    )
    assert "it serves main:app" in detected.message


def test_entry_point_of_earlier_release_stays_until_handler_is_reset(world, monkeypatch):
    def deploy(files, **fields):
        reply = world.specify(code=files, handler=None, **fields)
        world.complete(reply)
        world.ready()
        return reply.message

    application = {"app.py": b"app = Flask(__name__)\n"}
    wrapped = application | {"wsgi.py": b"from app import app\napplication = guarded(app)\n"}
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr("automation.source.handler_selection.DETECTION_VERSION", None)
        deploy(application)
    for change in (b"1", b"2"):
        assert "it serves app.app, as in earlier revisions" in deploy(wrapped | {"a.txt": change})
    assert "it serves wsgi:application" in deploy(wrapped, layers=Layers(unset=AUTO))
