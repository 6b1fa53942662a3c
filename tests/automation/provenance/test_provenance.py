"""Provenance between revisions and their events, image attestations and SBOMs."""

import base64
import json
from dataclasses import replace

from cryptography.hazmat.primitives.asymmetric import ec, ed25519
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from automation.errors import DependencyUnavailable
from automation.events.scan_policy import Finding, Scan
from automation.functions import serialization
from automation.functions.state import ImageReuse
from automation.provenance import chain as provenance_chain
from automation.provenance import sbom, signatures, statements
from automation.provenance import store as provenance_store
from components.settings.scan import ScanSettings
from tests.automation import factories
from tests.automation.conftest import CODE, DIGEST, OTHER_DIGEST
from tests.automation.environments import settings
from tests.automation.memory_stores import MemoryStream
from tests.automation.tables import cases, expect_error

REQUEST_EVENT = {"id": "asked", "source": "network.notifi.tp1"}
STORE_FAILURE_MESSAGE = "failed to store provenance data"


async def built(world, id="asked", log=b"", **result):
    """Have a build take 30 seconds, and return it; `log` is what its scanner prints."""
    started = world.start(id)
    world.logs.scans[started.fields["job_name"]] = log
    world.clock.forward(seconds=30)
    world.complete(started, id=f"end-of-{id}", **result)
    world.logs.scans.clear()
    return await world.automation.builds.find(started.fields["build_id"])


async def test_chain_is_found_by_digest_and_event(world):
    build, evidence = await built(world), world.evidence
    first = await evidence.of_revision(world.function, 1)
    location = f"s3://{world.settings.source_bucket}/third-party/tp1/parser/p1/"
    assert (first["event"], first["job"]) == (
        REQUEST_EVENT,
        {"name": build.job_name, "build_id": build.build_id},
    )
    assert first["source"] == {"digest": f"sha256:{build.content_hash}", "location": location}
    assert first["image"]["uri"] == f"registry.test/knative-lambdas@{DIGEST}"
    update = {"event_id": "end-of-asked", "at": world.clock.now.isoformat(), "stack": "fn-tp1-p1"}
    assert update.items() <= first["update"].items()
    world.put(CODE + b"# newer")
    await built(world, "again", image_digest=OTHER_DIGEST)
    world.engine.outputs = None
    assert await evidence.by_digest(DIGEST) == await evidence.by_digest(build.content_hash) == [first]
    assert await evidence.by_event("asked") == await evidence.by_event("end-of-asked") == [first]
    assert [chain["revision"] for chain in await evidence.by_event("again")] == [2]
    for digest in ("", "sha256:", "md5:0", "sha256:" + "g" * 64, "f" * 63):
        with expect_error("not a SHA-256 digest", ValueError):
            await evidence.by_digest(digest)


async def test_chains_outlive_function(world):
    assert await world.evidence.of_revision(world.function, 1) is None
    await built(world)
    image = world.function_deploy("theirs", image=f"registry.test/x@{OTHER_DIGEST}")
    for event in (image, world.rollback("1", "back"), world.delete()):
        world.clock.forward(seconds=1)
        world.do(event)
    ours, (theirs,) = [await world.evidence.by_digest(digest) for digest in (DIGEST, OTHER_DIGEST)]
    assert [(chain["revision"], chain["update"]["restored"]) for chain in ours] == [(3, 1), (1, None)]
    assert [chain["event"] for chain in ours] == [REQUEST_EVENT] * 2
    assert ours[0]["update"]["event_id"] == "back"
    assert await world.evidence.of_revision(world.function, 1) is None
    assert (theirs["event"]["id"], theirs["source"], theirs["job"]) == ("theirs", None, None)


async def test_legacy_chain_has_gaps_and_search_is_limited(world):
    state = serialization.loads(serialization.dumps(factories.with_three_revisions()))
    store = provenance_store.ProvenanceRecorder(world.archive, world.logs, world.settings)
    chain = provenance_chain.revision_chain(state, 3)
    assert (chain["event"], chain["source"]["location"]) == (None, None)
    assert chain["image"]["uri"] == state.deployment.image
    for deployment in (
        replace(state.deployment, number=number) for number in range(provenance_store.MAX_SEARCH_RESULTS + 1)
    ):
        store.after(factories.building(), replace(state, deployment=deployment), None)
    assert len(await world.evidence.by_digest(DIGEST)) == provenance_store.MAX_SEARCH_RESULTS


async def test_statement_has_event_code_and_job(world):
    build = await built(world)
    statement = json.loads(await world.evidence.attestation(build))
    definition, details = statement["predicate"]["buildDefinition"], statement["predicate"]["runDetails"]
    assert statement["_type"] == "https://in-toto.io/Statement/v1"
    assert statement["predicateType"] == "https://slsa.dev/provenance/v1"
    assert statement["subject"] == [{"name": world.latest_build().image, "digest": {"sha256": "d" * 64}}]
    assert definition["externalParameters"]["event"] == REQUEST_EVENT
    internal, (code,) = definition["internalParameters"], definition["resolvedDependencies"]
    assert (internal["job"], internal["executor_image"]) == (build.job_name, "registry.test/kaniko:1")
    assert code["digest"] == {"contextHash": build.content_hash}
    times = {"startedOn": "2026-01-31T12:00:00Z", "finishedOn": "2026-01-31T12:00:30Z"}
    assert details["metadata"] == {"invocationId": build.job_name, **times}
    assert details["builder"]["id"].endswith("/local/knative-lambda-local")


def test_layered_image_is_attested_as_derived():
    build = replace(factories.build(), digest=DIGEST)
    reuse = ImageReuse(image=f"r.test/f@{OTHER_DIGEST}", by_service=True)
    definition = statements.build_statement(factories.FUNCTION, build, settings(), reuse)["predicate"][
        "buildDefinition"
    ]
    assert definition["buildType"] == "https://build.notifi.network/code-layer/v1"
    assert definition["internalParameters"].keys() == {"namespace", "build_id", "handler"}
    base = {"name": "image", "uri": f"oci://{reuse.image}", "digest": {"sha256": "e" * 64}}
    assert definition["resolvedDependencies"][1] == base


async def test_build_without_digest_is_not_attested(world):
    assert await world.evidence.attestation(await built(world, image_digest=None)) is None


def pem(key):
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())


async def test_statement_is_signed_with_dsse(make_world, tmp_path):
    """The example is that of secure-systems-lab/dsse, protocol.md, "Test Vectors"."""
    covered = signatures.pre_authentication_encoding
    example = b"DSSEv1 29 http://example.com/HelloWorld 11 hello world"
    assert covered("http://example.com/HelloWorld", b"hello world") == example
    (tmp_path / "key.pem").write_bytes(pem(key := ed25519.Ed25519PrivateKey.generate()))
    world = make_world(attestation_key_file=tmp_path / "key.pem")
    sealed = json.loads(await world.evidence.attestation(await built(world)))
    kind = sealed["payloadType"]
    (payload, signature) = map(base64.b64decode, (sealed["payload"], sealed["signatures"][0]["sig"]))
    key.public_key().verify(signature, covered(kind, payload))
    assert json.loads(payload)["subject"][0]["digest"] == {"sha256": "d" * 64}


@cases(None, b"", b"no key", another_kind=pem(ec.generate_private_key(ec.SECP256R1())))
async def test_bad_key_is_reported_without_blocking_rollout(text, make_world, tmp_path, caplog):
    if text is not None:
        (tmp_path / "key.pem").write_bytes(text)
    build = await built(world := make_world(attestation_key_file=tmp_path / "key.pem"))
    assert (build.status, await world.evidence.attestation(build)) == ("succeeded", None)
    assert STORE_FAILURE_MESSAGE in caplog.text
    remedy = "openssl genpkey -algorithm ed25519" if text and b"KEY" in text else "…"
    with expect_error(remedy, DependencyUnavailable):
        signatures.sign_statement(b"", tmp_path / "key.pem")


SBOM = json.dumps({"bomFormat": "CycloneDX", "specVersion": "1.6", "components": []}, indent=2).encode()
CLEAN = Scan(status="complete", scanner="trivy", counts={"LOW": 1})
FINDING = Finding(id="CVE-1", package="a", severity="CRITICAL")
BAD = Scan(status="complete", counts={"CRITICAL": 1}, findings=(FINDING,))


@cases((CLEAN, None, []), (BAD, "vulnerabilities", ["CVE-1"]))
async def test_sbom_and_attestation_outlive_pod(scan, reason, found, make_world):
    build = await built(world := make_world(scans=ScanSettings(severity="HIGH")), log=SBOM, scan=scan)
    assert (build.reason, build.scan["counts"]) == (reason, scan.counts)
    assert [finding["id"] for finding in build.scan["findings"]] == found
    assert (await world.evidence.sbom(build), bool(await world.evidence.attestation(build))) == (SBOM, True)


@cases((None, SBOM), (CLEAN, b""), (CLEAN, b"FATAL"), (CLEAN, b"[]"), (CLEAN, b'{"bomFormat": "SPDX"}'))
async def test_build_succeeds_without_valid_sbom(scan, log, world, caplog):
    build = await built(world, log=log, scan=scan)
    assert (build.status, await world.evidence.sbom(build)) == ("succeeded", None)
    assert (STORE_FAILURE_MESSAGE in caplog.text) == bool(scan)


def test_an_sbom_is_limited_in_size():
    with expect_error("exceeds 9437184 bytes", ValueError):
        sbom.read_scanner_log(endless := MemoryStream(b" " * 2**20 for _ in range(1000)))
    assert endless.closed
