"""Registries other than ECR: authentication, image lookups, pushes and the compiler cache.

tests/emulator/builder/test_reused_images.py compiles with a cached compiler and compares the images.
"""

import datetime
import io
import json
import tarfile
import threading
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
import urllib3

from automation.adapters import code_layer, compiler_cache
from automation.adapters.registries import OciRegistry
from automation.adapters.registry_client import Repository
from automation.adapters.registry_credentials import create_repository_client, read_docker_auth
from automation.errors import DependencyUnavailable
from automation.source.go_compilation import COMPILER_ARCHIVES_FOLDER, COMPILER_FOLDERS, COMPLETION_MARKER
from automation.source.image_layers import CompileError, NotReplaceable, PushedImage, digest_of
from components.settings.registry import RegistrySettings
from tests.automation.environments import settings
from tests.automation.source.projects import context
from tests.automation.tables import cases, expect_error
from tests.support import image_registry
from tests.support.tinyserver import Response, TinyServer
from tests.support.waiting import eventually

MANIFEST = json.dumps({"config": {"size": 100}, "layers": [{"size": 2000}, {"size": 30000}]}).encode()
IMAGE, INDEX = PushedImage(digest=digest_of(MANIFEST), image_bytes=32100), b'{"manifests": []}'
ANN, INSECURE = "YW5uOnBhc3M=", {"INSECURE_REGISTRY": "true"}


def test_lists_tags_of_all_pages():
    with TinyServer() as server, urllib3.PoolManager() as http:
        link = {"Link": '</v2/f/tags/list?n=1&last=a>; rel="next"'}
        server.answers += [Response(200, {"tags": ["a"]}, link), Response(200, {"tags": ["b"]})]
        repository = Repository(http, f"127.0.0.1:{server.port}", "f", dict, insecure=True)

        assert list(repository.list_tags()) == ["a", "b"]
        assert server.requests[1].query == {"n": "1", "last": "a"}


def oci(faults, **values):
    """Return the registry that images of r.test are pushed to."""
    options = RegistrySettings(push_address=faults.address, insecure=True)
    return OciRegistry(settings(**{"registry": "r.test", "registry_options": options, **values}))


@cases(
    (":t", 200, MANIFEST, IMAGE),
    (f":t@{IMAGE.digest}", 200, MANIFEST, IMAGE),
    (":t", 200, INDEX, PushedImage(digest=digest_of(INDEX), image_bytes=None)),
    (":t", 404, b"{}", PushedImage(digest="", image_bytes=None)),
    (":t", 401, b"", None),
    (":t", 403, b"", None),
)
def test_resolves_tag_or_digest(name, status, reported, found, faults):
    faults.fail(
        "GET",
        f"/v2/functions/manifests/{name.partition('@')[2] or 't'}",
        faults.respond_with(status, reported),
    )
    assert oci(faults).find(f"r.test/functions{name}") == found
    assert oci(faults).has_image(f"r.test/functions{name}") is (found and bool(found.digest))


@cases(
    (200, {"config": {"Entrypoint": ["/entry.sh"], "Cmd": ["a.b"]}}, (("/entry.sh", "a.b"), "")),
    (200, {"config": {"Entrypoint": None, "Cmd": ["serve"]}, "architecture": "arm64"}, (("serve",), "arm64")),
    (200, {"architecture": "no label!"}, ((), "")),
    (403, {}, None),
)
def test_reads_the_configuration_of_an_image(status, config, expected):
    with TinyServer() as server, urllib3.PoolManager() as http:
        server.answers += [Response(200, {"config": {"digest": "sha256:c"}}), Response(status, config)]
        repository = Repository(http, f"127.0.0.1:{server.port}", "f", dict, insecure=True)

        assert repository.read_config("sha256:m") == expected


def test_check_fails_only_if_the_registry_is_down(faults, nobody):
    faults.fail("GET", "/v2/", faults.respond_with(401, b""))
    oci(faults).check()
    closed_port = SimpleNamespace(address=nobody.removeprefix("http://"))
    with pytest.raises(DependencyUnavailable, match="did not respond: Connection refused"):
        oci(closed_port).check()


def test_queries_only_own_remote_registry(faults):
    assert oci(faults).find("other.test/functions:t") is None
    assert (oci(faults, environment="local").find("r.test/functions:t"), faults.requests) == (None, [])


@cases(
    (lambda it: it.respond_with(429, b"", Retry_After="60"), "429"), (lambda it: it.drop, "did not respond")
)
def test_failing_registry_fails_fast(how, problem, faults):
    faults.fail("GET", "/manifests/t", how(faults))
    with expect_error(problem, DependencyUnavailable):
        oci(faults).find("r.test/functions:t")
    assert len(faults.requests) <= 2


def logins(folder, **entries):
    file = folder / "config.json"
    file.write_text(json.dumps({"auths": {"other.test": {"auth": "b3RoZXI="}, **entries}}))
    return file


def test_authenticates_with_pull_secret_token(faults, tmp_path):
    file = logins(tmp_path, **{f"https://{faults.address}/v1/": {"auth": ANN}})
    plain = RegistrySettings(insecure=True)
    challenge = f'Bearer realm="{faults.url}/token",service="images",scope="pull"'
    faults.fail("GET", "/manifests/t", faults.respond_with(401, b"", WWW_Authenticate=challenge), times=1)
    faults.fail("GET", "/token?service=images&scope=pull", faults.respond_with(200, b'{"token": "t0k3n"}'))
    faults.fail("GET", "/manifests/t", faults.respond_with(200, MANIFEST))
    registry = oci(faults, registry=faults.address, registry_options=plain, registry_login_file=file)
    assert registry.find(f"{faults.address}/functions:t") == IMAGE
    assert faults.credentials == [None, f"Basic {ANN}", "Bearer t0k3n"]


@cases(
    ("registry.test", {"auth": ANN}, "registry.test"),
    ("registry.test:5000", {"username": "ann", "password": "pass"}, "registry.test:5000"),
    ("https://index.docker.io/v1/", {"auth": ANN}, "docker.io"),
)
def test_finds_login_by_host(place, entry, host, tmp_path):
    file = logins(tmp_path, **{place: entry})
    assert read_docker_auth(file, "unknown.test", host) == {"Authorization": f"Basic {ANN}"}
    assert read_docker_auth(file, "unknown.test") == read_docker_auth(None, host) == {}
    with expect_error("cannot read the registry credentials", DependencyUnavailable):
        read_docker_auth(tmp_path / "absent.json", host)


@pytest.fixture
def registry():
    with image_registry.serving() as server:
        yield server


@cases(
    as_specified=(202, "", io.BytesIO(b"layer"), ""),
    as_ecr_answers=(201, "", io.BytesIO(b"layer"), ""),
    again_with_a_login=(202, "Basic eA==", b"layer", ""),
    other_content=(202, "", b"other", "the registry returned 400"),
)
def test_pushes_blob_or_reports_status(status, login, content, problem, registry):
    registry.written, registry.login = status, login or registry.login
    pool, headers = urllib3.PoolManager(), {"Authorization": login}
    repository = Repository(pool, registry.address, "functions", lambda: headers, insecure=True)
    with expect_error(problem, DependencyUnavailable):
        repository.push_blob(digest_of(b"layer"), 5, content)
        assert registry.blobs == {digest_of(b"layer"): b"layer"}


@cases(
    (["COPY code ./", "COPY --from=build /build/program ./program"], "sparc", DependencyUnavailable),
    (["COPY code ./code"], "amd64", NotReplaceable),
)
def test_binary_replaces_only_compatible_layer(steps, architecture, error, registry, tmp_path):
    (tmp_path / "program").write_bytes(b"new")
    config = {"history": [{"created_by": step} for step in steps], "rootfs": {"diff_ids": steps}}
    digest = registry.add([step.encode() for step in steps], {**config, "architecture": architecture}, "old")
    old, new = (f"{registry.address}/functions{name}" for name in (f"@{digest}", ":new"))
    with pytest.raises(error):
        code_layer.push(create_repository_client(old, INSECURE), old, new, io.BytesIO(), tmp_path / "program")
    assert "new" not in registry.manifests


@cases(
    ("team/app", "team"),
    ("team/ml/app", "ml"),
    ("team", "team"),
    ("teamwork/app", "host"),
    ("vendor/a", "vendor"),
)
def test_finds_login_by_the_longest_path(repository, expected, tmp_path):
    places = {
        "r.test/vendor": "vendor",
        "r.test": "host",
        "https://r.test/team/": "team",
        "r.test/team/ml": "ml",
    }
    file = logins(tmp_path, **{place: {"auth": name} for place, name in places.items()})
    assert read_docker_auth(file, "r.test", repository=repository) == {"Authorization": f"Basic {expected}"}


def test_blob_transfers_wait_longer_than_lookups(registry):
    timeouts = {}

    class Pool(urllib3.PoolManager):
        def request(self, method, url, **options):
            timeouts[method] = options.get("timeout")
            return super().request(method, url, **options)

    with Pool() as pool:
        repository = Repository(
            pool, registry.address, "functions", lambda: {"Authorization": registry.login}, insecure=True
        )
        repository.push_blob(digest_of(b"layer"), 5, b"layer")
        assert b"".join(repository.stream_blob(digest_of(b"layer"))) == b"layer"
    assert (timeouts["PATCH"].connect_timeout, timeouts["GET"].read_timeout) == (60, 60)


def test_code_never_goes_into_an_image_of_another_architecture(registry):
    config = {"history": [{"created_by": "COPY code ./code"}], "rootfs": {"diff_ids": ["a"]}}
    digest = registry.add([b"a"], {**config, "architecture": "amd64"}, "old")
    old, new = (f"{registry.address}/functions{name}" for name in (f"@{digest}", ":new"))
    with expect_error("built for amd64, and not for arm64", DependencyUnavailable):
        code_layer.push(create_repository_client(old, INSECURE), old, new, io.BytesIO(), architecture="arm64")


NEEDED = """GOROOT/bin/go GOROOT/pkg/tool/linux_amd64/compile GOROOT/src/fmt/print.go GOCACHE/0a/0a1b-d
    GOMODCACHE/example.com/tea@v1.0.0/tea.go GOMODCACHE/cache/download/example.com/tea/@v/v1.0.0.mod"""
NEEDLESS = """GOROOT/bin/gofmt GOROOT/pkg/tool/linux_amd64/vet GOROOT/src/fmt/fmt_test.go
    GOROOT/src/cmd/go/main.go GOMODCACHE/cache/download/example.com/tea/@v/v1.0.0.zip"""


def test_compiler_cache_contents_and_expiry(registry, tmp_path):
    def run_cache_writer(output, ended):
        (tmp_path / output).mkdir()
        compiler_cache.main(image, {**INSECURE, "BUILDER_OUTPUT": str(tmp_path / output)}, ended)
        return (tmp_path / output / COMPILER_ARCHIVES_FOLDER).exists()

    image, archive_folder = (
        f"{registry.address}/functions:compiler",
        tmp_path / "first" / COMPILER_ARCHIVES_FOLDER,
    )
    for file in (tmp_path / path for path in f"{NEEDED} {NEEDLESS}".split()):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("content")
    with ThreadPoolExecutor() as threads:
        keeping = threads.submit(run_cache_writer, "first", ended := threading.Event())
        eventually(archive_folder.is_dir)
        for name in COMPILER_FOLDERS:  # as the last command of a build does
            with tarfile.open(archive_folder / name, "w") as archive:
                archive.add(tmp_path / name, arcname=".")
        (archive_folder / COMPLETION_MARKER).touch()
        keeping.result()
    (folder := tmp_path / "used").mkdir()
    folders = compiler_cache.download_compiler(image, folder, INSECURE)
    files = {str(path.relative_to(folder)) for path in folder.rglob("*") if path.is_file()}
    assert (folders, files) == ({name: str(folder / name) for name in COMPILER_FOLDERS}, {*NEEDED.split()})
    ended.set()  # further builds fail before they pack anything
    layers, config = registry.image("compiler")
    for hours, is_wanted in ((11, False), (13, True), (25, True)):
        created = datetime.datetime.now(datetime.UTC) - datetime.timedelta(hours=hours)
        registry.add(layers, {**config, "created": created.isoformat()}, "compiler")
        assert run_cache_writer(f"after-{hours}", ended) == is_wanted
    with expect_error("no compiler was cached in the last 24 hours", DependencyUnavailable):
        compiler_cache.download_compiler(image, folder, INSECURE)


@cases(
    ("# parser\n./parser.go:3:47: undefined: x", CompileError),
    ("fatal error: out of memory", DependencyUnavailable),
    ("parser.go:4:2: module lookup disabled by GOPROXY=off", DependencyUnavailable),
)
def test_only_code_errors_skip_fallback_build(reported, error, tmp_path, capfd):
    (go := tmp_path / "go/bin/go").parent.mkdir(parents=True)
    go.write_text(f"#!/bin/sh\ncat <<'END'\n{reported}\nEND\nexit 1\n")
    go.chmod(0o755)
    build_context = context(
        {"parser.go": "package parser\nfunc Handler(event any) {}\n"}, wrapper={"go.mod": b""}
    )
    (tmp_path / "context.tar.gz").write_bytes(build_context.archive)
    with pytest.raises(error) as failure:
        compiler_cache.compile_context(
            tmp_path / "context.tar.gz", tmp_path, {"GOROOT": str(tmp_path / "go")}
        )
    assert reported in capfd.readouterr().out
    assert str(failure.value).endswith(
        "exit status 1" if error is CompileError else "compiler exited with status 1"
    )
