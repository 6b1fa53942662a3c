"""`runtime.protocol`: a Dockerfile's program behind the proxy, from the event to the Kubernetes objects."""

import io
import json
import tarfile

import pytest

from automation.events.configuration import Configuration, Durable, Public
from automation.events.parser import parse
from automation.functions import serialization
from automation.functions.program import replay_test_job
from automation.source import build_context, proxy_builds
from automation.source.code import in_memory
from components.settings.functions import FunctionSettings
from tests.automation.tables import cases, expect_error

PROXY = "/.kn-lambda/proxy"
CODE = {"Dockerfile": b"FROM base\nCOPY . .\n", "handler.py": b"def handler(event): ...\n"}
PUBLIC = Configuration(http=True, public=Public())


@pytest.fixture
def world(make_world):
    world = make_world(environment="dev", functions=FunctionSettings(domain="fn.example.com"))
    world.destination.command = ("/entry.sh", "$(HOME)")
    return world


def deploy(world, setting="lambda: ", code=CODE, digest="1", **fields):
    started = world.specify(code=code, handler=setting, **fields)
    return world.complete(started, image_digest=f"sha256:{digest * 64}")


def read_context(world):
    return world.store.objects[world.settings.context_bucket, world.recorded.build.context_key]


def read_files(archive):
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        return {member.name: tar.extractfile(member).read() for member in tar}


def parse_spec(**spec):
    attributes = {"id": "1", "source": "ci", "type": "io.knative.lambda.command.service.update"}
    data = {"metadata": {"namespace": "tp1", "name": "p1"}, "spec": spec}
    return parse({"specversion": "1.0", **attributes}, data, correlation_id="c", traceparent=None)


@cases(
    ("lambda: ", ["-lambda"], "Dockerfile", "/health", 1),
    ("http: ", [], "web:Dockerfile", "/_knative-lambda/health", 10),
)
def test_proxy_starts_the_command_of_the_image(setting, flags, handler, probe, concurrency, world):
    deploy(world, setting)

    container = world.container()
    variables = {variable["name"]: variable["value"] for variable in container["env"]}
    assert container["command"] == [PROXY, *flags, "-exec", "--", "/entry.sh", "$$(HOME)"]
    assert (variables["HANDLER"], container["readinessProbe"]["httpGet"]["path"]) == (handler, probe)
    assert "KNATIVE_LAMBDA_RECORDS" in variables
    assert world.cluster.the("Service")["spec"]["template"]["spec"]["containerConcurrency"] == concurrency
    assert world.describe()["revisions"][0]["protocol"] == setting.rstrip(": ")


@cases(("", {"Dockerfile": b"FROM base\n"}), ("cloudevents: ", CODE))
def test_dockerfile_without_a_proxy_is_built_and_run_as_it_is(setting, code, world):
    deploy(world, setting, code)

    assert read_files(read_context(world)) == code
    assert "--dockerfile=Dockerfile" in json.dumps(world.cluster.the("Job"))
    assert "command" not in world.container()
    assert "tcpSocket" in world.container()["readinessProbe"]


def test_stored_code_has_only_the_files_of_the_user(world):
    deploy(world, code=(code := {**CODE, ".dockerignore": b"*"}))

    context = read_context(world)
    assert f"--dockerfile={proxy_builds.DOCKERFILE}" in json.dumps(world.cluster.the("Job"))
    assert read_files(context)[f"{proxy_builds.DOCKERFILE}.dockerignore"] == b"*\n!.kn-lambda-proxy/\n"
    with build_context.source_archive(io.BytesIO(context), "Dockerfile") as source:
        assert read_files(source.read()) == code


@cases(
    one_stage=("ARG V=1\n", "FROM base:$V\n"),
    numbered_stages=("FROM a\nFROM b\n", "  from c\nCOPY --from=1 /x /x\n"),
    continuation=("", 'FROM a\nRUN python -c "\\\n# a comment\n\nfrom x import y"\n'),
    here_document=("", "FROM a\nRUN python <<'END'\nfrom x import y\nEND\nUSER 5\n"),
)
def test_proxy_is_compiled_before_the_last_stage_and_copied_last(earlier, last, world):
    saved_on_windows = f"\ufeff{earlier}{last}".replace("\n", "\r\n")
    world.specify(code={"Dockerfile": saved_on_windows.encode()}, handler="http: ")

    before, _, after = read_files(read_context(world))[proxy_builds.DOCKERFILE].decode().partition(last)
    assert before.removeprefix(earlier).split("\n")[0].endswith(" AS kn-lambda-proxy")
    assert before.count("FROM ") == earlier.count("FROM ") + 1
    assert after.endswith(f" {PROXY}\n")


@cases(
    ({"handler.py": b"x"}, "spec.runtime.protocol is http, but the function's folder has no Dockerfile"),
    ({"Dockerfile": b"RUN true\n"}, "has no FROM instruction"),
    ({"Dockerfile": b"FROM a\nRUN true \\\n"}, "ends with a backslash"),
    ({**CODE, ".kn-lambda-proxy/Dockerfile": b"FROM a"}, "the name .kn-lambda-proxy is reserved"),
)
def test_rejects_code_that_cannot_get_a_proxy(code, problem, world):
    with expect_error(problem):
        world.specify(code=code, handler="http: ")


@cases(
    (None, "cannot read the image's command from the registry; set spec.runtime.command"),
    ([], "needs a CMD or an ENTRYPOINT"),
    (["x" * 5000], "at most 4000 characters"),
)
def test_build_fails_if_the_command_is_unknown_until_the_function_sets_one(command, problem, world):
    world.destination.command = command
    deploy(world)
    assert (world.recorded.build.status, world.recorded.deployment) == ("failed", None)
    assert problem in world.recorded.build.message

    deploy(world, "lambda: ./start")
    assert world.container()["command"][-3:] == ["/bin/sh", "-c", "./start"]


@cases(
    ('CMD ["a"]\nFROM b\nCMD ["b", "c"]', ("b", "c")),
    ('CMD ["c"]\nentrypoint ["b", \\\n "$X"]', ("b", "$X", "c")),
    ("CMD serve --port $PORT", ("/bin/sh", "-c", "serve --port $PORT")),
    ("CMD [ -e x ] && serve", ("/bin/sh", "-c", "[ -e x ] && serve")),
)
def test_local_platform_reads_the_command_from_the_dockerfile(instructions, command):
    code = in_memory({"Dockerfile": f"FROM a\n{instructions}\n".encode()})
    assert proxy_builds.find_declared_command(code) == command


def test_another_protocol_needs_a_build_and_a_rollback_restores_the_first(world):
    deploy(world)
    world.ready()
    first = world.container()["command"]
    assert world.specify(code=CODE, handler="lambda: ").status == "skipped"

    deploy(world, "http: ", digest="2")
    world.ready()
    assert "-lambda" not in world.container()["command"]

    world.do(world.rollback())
    assert world.container()["command"] == first


def test_retry_and_new_settings_keep_the_proxy(world):
    world.fail_build(world.specify(code=CODE, handler="lambda: "))
    content_hash = world.recorded.build.content_hash
    world.complete(world.start(retry=True))
    assert world.recorded.deployment.content_hash == content_hash

    world.specify(has_source=False, configuration=Configuration(max_scale=2))
    assert world.container()["command"][0] == PROXY


def test_public_address_is_closed_for_a_release_that_ignores_the_proxy(world):
    deploy(world, configuration=PUBLIC)
    world.ready()
    assert world.describe()["public_url"]

    stored = json.loads(serialization.dumps(world.recorded))["deployment"]
    assert stored["handler"] == "Dockerfile"  # which no earlier release makes public
    with expect_error("set spec.runtime.protocol to http or lambda"):
        world.specify(code=CODE, handler="cloudevents: ", configuration=PUBLIC)
    with expect_error("set spec.runtime.protocol to http or lambda"):
        world.specify(image="registry.test/other:1", configuration=PUBLIC)


def test_replay_test_runs_both_revisions_behind_their_proxies(world):
    deploy(world)
    world.ready()
    world.destination.command = ("/new",)
    deploy(world, code={**CODE, "handler.py": b"changed"}, digest="2", tries=True)

    containers = replay_test_job(world.recorded, world.settings)["spec"]["template"]["spec"]["containers"]
    assert world.recorded.replay_test.is_running
    assert [container["command"][4] for container in containers[:3]] == ["/entry.sh", "/entry.sh", "/new"]


@cases(
    ({"protocol": "grpc"}, "spec.runtime.protocol…cloudevents, http, lambda"),
    ({"protocol": "http", "language": "go"}, "spec.runtime.language: cannot be combined with the protocol"),
    ({"protocol": "lambda", "handler": "a.b"}, "spec.runtime.handler: cannot be combined"),
    ({"protocol": "cloudevents", "command": "a"}, "spec.runtime.command: cannot be combined"),
)
def test_rejects_invalid_settings(runtime, problem):
    with expect_error(problem):
        parse_spec(source={"type": "s3", "s3": {"key": "code.zip"}}, runtime=runtime)


def test_protocol_needs_code():
    with expect_error("spec.runtime.protocol: it becomes part of the image, so it needs a build"):
        parse_spec(runtime={"protocol": "http"})


@cases("http: ", "lambda: ")
def test_function_behind_the_proxy_cannot_be_durable(setting, world):
    deploy(world, setting)
    for source in ({"code": CODE, "handler": setting}, {"has_source": False, "handler": None}):
        with expect_error("spec.durable: a function with the protocol … cannot be durable"):
            world.specify(**source, configuration=Configuration(durable=Durable()))
