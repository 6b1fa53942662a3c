"""What a build can and cannot do through its registry proxy. `tests/node` runs it with a real registry."""

import json
from collections import defaultdict
from dataclasses import replace
from functools import partial

import pytest

from automation.adapters.registry_client import RawManifest
from automation.errors import DependencyUnavailable, RegistryAccessDenied
from components.manifests.registry_proxy import ProxyRules
from monitor.kaniko import pushed_digest
from service.registry_proxy import __main__ as program
from service.registry_proxy.access import BuildAccess
from service.registry_proxy.app import create_app
from tests.service.clients import Client
from tests.support import image_registry
from tests.support.image_registry import LAYER, MANIFEST, digest_of

CONFIG, BASE, SECRET = b"{}", b"base layer", b"another tenant's code"
RULES = ProxyRules(
    image="registry.test/functions:mine",
    cache_repository="registry.test/cache",
    cache_tag_prefix="acme-",
    private_bases=("registry.test/acme", "registry.test/bases/python", "other.test/ours"),
)


def describe(*layers, **fields):
    config = {"mediaType": "application/vnd.oci.image.config.v1+json", "digest": digest_of(CONFIG), "size": 2}
    described = [{"mediaType": LAYER, "digest": digest_of(layer), "size": len(layer)} for layer in layers]
    return json.dumps({"schemaVersion": 2, "config": config, "layers": described, **fields}).encode()


class Registries:
    """Repositories by name. Only those under `public` can be read without credentials."""

    def __init__(self):
        self.blobs, self.manifests = defaultdict(dict), defaultdict(dict)

    def add(self, repository, tag, *layers):
        self.blobs[repository] |= {digest_of(blob): blob for blob in (CONFIG, *layers)}
        manifest = describe(*layers)
        self.manifests[repository] |= {tag: manifest, digest_of(manifest): manifest}


class FakeRepository:
    def __init__(self, registries, name, has_credentials):
        self.registries, self.name, self.is_denied = (
            registries,
            name,
            not (has_credentials or "/public/" in name),
        )
        self.blobs, self.manifests = registries.blobs[name], registries.manifests[name]

    def raw_manifest(self, reference):
        if self.is_denied:
            raise RegistryAccessDenied("the registry returned 401")
        body = self.manifests.get(reference)
        return body and RawManifest(body, MANIFEST, json.loads(body))

    def push_raw_manifest(self, tag, body, content_type):
        self.manifests |= {tag: body, digest_of(body): body}
        return digest_of(body)

    def has_blob(self, digest):
        return digest in self.blobs

    def blob_size(self, digest):
        return len(self.blobs[digest]) if digest in self.blobs else None

    def stream_blob(self, digest):
        if digest not in self.blobs:
            raise DependencyUnavailable("the registry returned 404")
        yield self.blobs[digest]

    def push_blob(self, digest, size, file):
        file.seek(0)
        self.blobs[digest] = file.read()

    def mount_blob(self, digest, source):
        self.blobs[digest] = self.registries.blobs[f"registry.test/{source}"][digest]
        return True


class Build(Client):
    """A client of a proxy."""

    def __init__(self, registries, result_file, rules=RULES):
        access = BuildAccess(rules, lambda *arguments: FakeRepository(registries, *arguments), result_file)
        super().__init__(create_app(access))

    async def upload(self, name, content, digest=None):
        location = (await self.post(f"/v2/{name}/blobs/uploads/")).headers["location"]
        location = (await self.patch(location, content=content[:1])).headers["location"]
        return await self.put(location, params={"digest": digest or digest_of(content)}, content=content[1:])

    async def push(self, name, tag, manifest, content_type=MANIFEST):
        await self.upload(name, CONFIG)
        return await self.put(
            f"/v2/{name}/manifests/{tag}", content=manifest, headers={"content-type": content_type}
        )


@pytest.fixture
def registries():
    registries = Registries()
    registries.add("registry.test/functions", "theirs", SECRET)
    registries.add("registry.test/cache", "bank-key", SECRET)
    registries.add("registry.test/cache", "key", SECRET)
    for repository in ("registry.test/bank/app", "registry.test/acme-x/app", "other.test/theirs"):
        registries.add(repository, "1", SECRET)
    for repository in (
        "registry.test/bases/python",
        "registry.test/acme/base",
        "registry.test/public/go",
        "other.test/ours/base",
    ):
        registries.add(repository, "1", BASE)
    return registries


@pytest.fixture
def build(registries, tmp_path):
    return Build(registries, tmp_path / "images")


async def test_pushes_image_on_base_and_records_digest(build, registries, tmp_path):
    await build.get("/v2/registry-0/bases/python/manifests/1")
    mounted = await build.post("/v2/image/blobs/uploads/", params={"mount": digest_of(BASE)})
    await build.upload("image", b"code")

    pushed = await build.push("image", "mine", manifest := describe(BASE, b"code"))

    assert (mounted.status_code, pushed.status_code) == (201, 201)
    assert registries.manifests["registry.test/functions"]["mine"] == manifest
    assert {BASE, b"code"} <= set(registries.blobs["registry.test/functions"].values())
    assert pushed_digest(tmp_path / "images", RULES.image) == digest_of(manifest)


@pytest.mark.parametrize(
    "name",
    ["registry-0/bases/python", "registry-0/acme/base", "registry-0/public/go", "registry-1/ours/base"],
)
async def test_pulls_allowed_base_images(build, name):
    blob = f"/v2/{name}/blobs/{digest_of(BASE)}"
    assert await build.status(blob) == 404

    manifest = await build.get(f"/v2/{name}/manifests/1")

    assert (manifest.content, manifest.headers["content-type"]) == (describe(BASE), MANIFEST)
    assert (await build.get(blob)).content == BASE


@pytest.mark.parametrize(
    ("path", "status"),
    [
        ("image/manifests/theirs", 404),
        (f"image/manifests/{digest_of(describe(SECRET))}", 404),
        (f"image/blobs/{digest_of(SECRET)}", 404),
        ("cache/manifests/key", 404),
        ("cache/manifests/bank-key", 404),
        (f"cache/manifests/{digest_of(describe(SECRET))}", 404),
        (f"cache/blobs/{digest_of(SECRET)}", 404),
        ("registry-0/functions/manifests/theirs", 403),
        ("registry-0/cache/manifests/bank-key", 403),
        ("registry-0/bank/app/manifests/1", 403),
        ("registry-0/acme-x/app/manifests/1", 403),
        ("registry-0/acme/%2E%2E/functions/manifests/theirs", 403),
        ("registry-1/theirs/manifests/1", 403),
        ("registry-2/acme/base/manifests/1", 403),
        ("functions/manifests/theirs", 403),
        ("image/tags/list", 404),
        ("_catalog", 404),
    ],
)
async def test_hides_other_tenants(build, path, status):
    assert await build.status(f"/v2/{path}") == status
    assert (await build.head(f"/v2/{path}")).status_code == status


async def test_own_path_never_includes_shared_repositories(registries, tmp_path):
    build = Build(registries, tmp_path / "images", replace(RULES, private_bases=("registry.test/functions",)))

    assert await build.status("/v2/registry-0/functions/manifests/theirs") == 403


@pytest.mark.parametrize(("name", "tag"), [("image", "mine"), ("cache", "key")])
async def test_digest_alone_gives_no_blob(build, registries, name, tag):
    registries.manifests["registry.test/acme/base"]["lists-it"] = describe(SECRET)
    await build.get("/v2/registry-0/acme/base/manifests/lists-it")
    mount = {"mount": digest_of(SECRET), "from": "functions"}

    assert (await build.post(f"/v2/{name}/blobs/uploads/", params=mount)).status_code == 202
    assert (await build.upload(name, b"other", digest_of(SECRET))).status_code == 400
    assert (await build.push(name, tag, describe(SECRET))).status_code == 403
    assert await build.status(f"/v2/{name}/blobs/{digest_of(SECRET)}") == 404


HIDDEN = json.loads(describe(SECRET))["layers"]
OWN = json.loads(describe(CONFIG))["layers"][0]


@pytest.mark.parametrize(
    "manifest",
    [
        describe(Layers=HIDDEN),
        describe(SECRET)[:-1] + b', "layers": []}',
        describe(subject=HIDDEN[0]),
        describe(manifests=HIDDEN),
        describe(mediaType="application/vnd.oci.image.index.v1+json"),
        describe(schemaVersion=1),
        describe(layers=[{**OWN, "Digest": digest_of(SECRET)}]),
        describe(layers=[{**OWN, "urls": ["https://registry.test/"]}]),
        describe(layers=[{**OWN, "mediaType": MANIFEST}]),
        describe(layers=[{**OWN, "digest": "../x"}]),
        describe(layers={"a": 1}),
        describe(config=None),
        describe(annotations={"a": "b" * 2**20}),
        b"[]",
        b"\xff",
    ],
    ids=lambda manifest: str(manifest[-40:]),
)
async def test_rejects_ambiguous_manifests(build, manifest):
    response = await build.push("image", "mine", manifest)

    assert response.json()["errors"][0]["code"] == "MANIFEST_INVALID"


async def test_writes_only_own_tag_and_only_once(build, registries, tmp_path):
    assert (await build.push("image", "theirs", describe())).status_code == 403
    assert (await build.push("image", digest_of(describe()), describe())).status_code == 403
    assert (await build.post("/v2/registry-0/acme/base/blobs/uploads/")).status_code == 403
    assert (await build.delete("/v2/image/manifests/theirs")).status_code == 405

    assert [(await build.push("image", "mine", describe())).status_code for _ in range(2)] == [201, 201]

    restarted = Build(registries, tmp_path / "images")
    assert (await restarted.push("image", "mine", describe(CONFIG))).status_code == 403
    assert registries.manifests["registry.test/functions"]["theirs"] == describe(SECRET)


async def test_cache_belongs_to_the_tenant(build, registries, tmp_path):
    await build.upload("cache", b"packages")
    await build.push("cache", "key", describe(b"packages"))

    later = Build(registries, tmp_path / "later")

    assert (await later.get("/v2/cache/manifests/key")).content == describe(b"packages")
    assert (await later.push("image", "mine", describe(b"packages"))).status_code == 201
    assert registries.manifests["registry.test/cache"]["key"] == describe(SECRET)


async def test_reused_image_is_readable(registries, tmp_path):
    registries.add("registry.test/functions", "earlier", BASE)
    digest = digest_of(describe(BASE))
    build = Build(
        registries, tmp_path / "images", replace(RULES, reused_image=f"registry.test/functions@{digest}")
    )

    assert await build.status(f"/v2/image/manifests/{digest}") == 200
    assert (await build.push("image", "mine", describe(BASE))).status_code == 201


def test_only_allowed_repositories_get_the_login(tmp_path):
    with image_registry.serving() as registry:
        registry.login = "Basic c2VjcmV0"
        registry.add([BASE], {}, "1")
        (tmp_path / "config.json").write_text(json.dumps({"auths": {registry.address: {"auth": "c2VjcmV0"}}}))
        environ, name = {"DOCKER_CONFIG": str(tmp_path)}, f"{registry.address}/functions"
        rules = ProxyRules.from_json(replace(RULES, insecure_hosts=(registry.address,)).to_json())

        assert program.connect(rules, environ, name, True).raw_manifest("1").body == registry.manifests["1"]
        with pytest.raises(RegistryAccessDenied):
            program.connect(rules, environ, name, False).raw_manifest("1")


def test_only_listed_hosts_get_plain_http():
    with image_registry.serving() as registry:
        rules = replace(RULES, insecure_hosts=("127.0.0.1", "registry.test"))
        client = program.connect(rules, {"INSECURE_REGISTRY": "true"}, f"{registry.address}/functions", False)

        with pytest.raises(DependencyUnavailable, match="SSL"):
            client.raw_manifest("1")


@pytest.mark.parametrize("rejects_head", [False, True])
async def test_head_reports_size_of_base_layer(rejects_head, tmp_path):
    with image_registry.serving() as registry:
        registry.rejects_head = rejects_head
        registry.add([BASE], {}, "1")
        rules = replace(RULES, private_bases=(f"{registry.address}/a",), insecure_hosts=(registry.address,))
        access = BuildAccess(rules, partial(program.connect, rules, {}), tmp_path / "images")
        build, path = Client(create_app(access)), f"/v2/registry-0/functions/blobs/{digest_of(BASE)}"
        await build.get("/v2/registry-0/functions/manifests/1")

        first = await build.request("HEAD", path)
        registry.asked.clear()
        await build.request("HEAD", path)
        assert (first.status_code, first.headers["content-length"]) == (200, str(len(BASE)))
        assert len(registry.asked) == 1
        registry.blobs.clear()
        assert (await build.request("HEAD", path)).status_code == 404


def test_only_ecr_gets_the_role(monkeypatch):
    monkeypatch.setattr(program, "create_repository_client", lambda _, options: options)
    environ = {"ECR_REGION": "us-west-2", "INSECURE_REGISTRY": "true"}

    assert program.connect(RULES, environ, "other.test/ours", True) == {"DOCKER_CONFIG": "", "ECR_REGION": ""}
    ecr = "123456789012.dkr.ecr.eu-west-1.amazonaws.com/base"
    assert program.connect(RULES, environ, ecr, True)["ECR_REGION"] == "eu-west-1"
