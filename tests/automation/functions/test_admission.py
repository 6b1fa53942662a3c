"""What an environment allows: images, storage, schedules, failure limits, Secrets and connections."""

import json
from dataclasses import replace

from automation.events.configuration import FailureLimit, Schedule, SecretVariable
from automation.events.model import FunctionId
from automation.functions.admission import admit, list_notes, validate_build_image
from components.settings.builds import BuildSettings
from components.settings.functions import FunctionSettings
from components.settings.storage import StorageSettings
from components.settings.tenants import TenantSettings
from tests.automation.environments import settings
from tests.automation.factories import DIGEST, REPOSITORY, complete, deploy
from tests.automation.functions.scenarios import configure
from tests.automation.tables import cases, expect_error

TENANT_CONNECTIONS = {name: {"to": "10.0.0.0/8:80", "thirdParties": [name]} for name in ("acme", "bank")}
CONNECTIONS = json.dumps({"orders-db": "postgres.data.svc:5432", **TENANT_CONNECTIONS})
FUNCTION_SETTINGS = FunctionSettings(
    own_secrets=True, connections=CONNECTIONS, image_sources=("ghcr.io/us/", "m.test/ours")
)
TRUSTING = TenantSettings(isolation=False)
STRICT = settings(functions=FUNCTION_SETTINGS, storage=StorageSettings(endpoint="http://minio.test:9000"))


@cases(
    ("registry.test/team/a:1", True, True),
    ("registry.test.evil/a:1", False, False),
    ("ghcr.io/us/a@sha256:1", True, True),
    ("ghcr.io/others/a", False, False),
    ("m.test/ours/a:1", True, True),
    ("", True, True),
    (f"{REPOSITORY}:tp1-parser1-0123abcd", True, True),
    (f"{REPOSITORY}:tp1-parser1-0123abcd-4567cdef", True, True),
    (f"{REPOSITORY}:tp1-parser1-deadbeef-0123abcd-4567cdef", True, False),
    (f"{REPOSITORY}:bank-risk-0123abcd", True, False),
    (REPOSITORY, True, False),
    (f"{REPOSITORY}@{DIGEST}", True, False),
    (f"{REPOSITORY}:tp1-parser1-0123abcd@{DIGEST}", True, False),
)
def test_restricts_images_by_registry_and_owner_without_isolation(name, usually, where_code_is_apart):
    for source_place, allowed in (("own-first", usually), ("own", where_code_is_apart)):
        with expect_error("" if allowed else "spec.source.image"):
            admit(
                deploy(image=name),
                replace(STRICT, tenants=TRUSTING, build=BuildSettings(source_place=source_place)),
            )


@cases(
    ("own-first", f"{REPOSITORY}:by-hand", f"{REPOSITORY}:by-hand"),
    ("own", f"{REPOSITORY}:tp1-parser1-0123abcd@{DIGEST}", f"{REPOSITORY}:tp1-parser1-0123abcd"),
    ("own", f"{REPOSITORY}:bank-risk-0123abcd", "push your own images to another repository"),
    ("own", f"{REPOSITORY}@{DIGEST}", "push your own images to another repository"),
    ("own-first", "elsewhere.test/knative-lambdas:x", "is not in the platform's repository registry"),
    ("own-first", "registry.test/other:x", "is not in the platform's repository registry"),
    ("own-first", f"{REPOSITORY}-evil:x", "is not in the platform's repository registry"),
)
def test_unsolicited_result_must_use_own_image(place, image, told):
    with expect_error("" if told.startswith(REPOSITORY) else told):
        event = validate_build_image(
            complete(image_uri=image), settings(tenants=TRUSTING, build=BuildSettings(source_place=place))
        )
        assert (event.image_uri, event.image_digest) == (told, None if place == "own" else DIGEST)


def secret(name):
    return configure(secrets=(SecretVariable(name="TOKEN", secret=name, key="token"),))


def reaching(*connections):
    return configure(connections=connections)


ALLOWED = "is not allowed; allowed: Secrets of tenant acme, whose names start with function-acme-"
NIGHTLY = configure(schedules=(Schedule(name="nightly", cron="@daily"),))


@cases(
    (secret("function-other-token"), settings(), ALLOWED),
    (
        secret("function-other-token"),
        settings(tenants=TRUSTING, functions=FunctionSettings(own_secrets=False)),
        "",
    ),
    (secret("function-acme-token"), STRICT, ""),
    (secret("function-other-x"), STRICT, f"spec.env.TOKEN: Secret 'function-other-x' {ALLOWED}"),
    (secret("function-acmeeu.12345678-x"), STRICT, ALLOWED),
    (secret("function-acme"), STRICT, ALLOWED),
    (reaching("orders-db", "acme", "functions"), STRICT, ""),
    (reaching("a", "bank"), STRICT, "unknown connection a, bank; available: functions, acme, orders-db;"),
    (reaching("mail"), replace(STRICT, environment="local"), ""),
    (
        deploy(image="m.test/other/x:1"),
        STRICT,
        "allowed: images from registry.test, ghcr.io/us/, m.test/ours",
    ),
    (deploy(source_endpoint="minio.test:9000"), STRICT, ""),
    (deploy(source_endpoint="minio.evil:9000"), STRICT, "the platform's storage (http://minio.test:9000"),
    (NIGHTLY, STRICT, ""),
    (NIGHTLY, settings(triggers=False), ""),
    (
        configure(failures=FailureLimit(percent=99)),
        STRICT,
        "spec.rollout.failures: this environment has no invocation metrics; remove the setting",
    ),
    (configure(failures=FailureLimit(percent=100)), STRICT, ""),
)
def test_spec_requires_environment_support(event, environment, problem):
    with expect_error(problem):
        admit(replace(event, function=FunctionId("acme", "p1")), environment)


def test_local_platform_notes_connections_that_it_cannot_check():
    (note,) = list_notes(reaching("functions", "mail"), replace(STRICT, environment="local"))
    assert "does not check the connection mail" in note
