"""The stack key `defaults`, and the other settings of a new stack."""

import re

import pytest

from components.settings import KEYS, SettingsError, token_rules
from components.settings.release_defaults import CURRENT_DEFAULTS, RELEASE_DEFAULTS
from kn_lambda.scaffolding.environment_project import NEW_RABBITMQ_IMAGE, NEW_STACK_DEFAULTS
from tests.components.examples import UNWATCHED
from tests.components.pulumi_mocks import ROOT, environment, is_secret, parse

NEW_STACK = {key: value for key, value, _ in NEW_STACK_DEFAULTS}

KEEP_REVISIONS = {"knativeInactiveRevisions": "3"}


def test_every_path_sets_the_same_keys():
    guide = (ROOT / "docs/get-started/install-with-pulumi.md").read_text()
    typed = dict(re.findall(r"^pulumi config set (\S+) (\S+)", guide, re.MULTILINE))
    example = (ROOT / "examples/pulumi-eks/__main__.py").read_text()

    assert NEW_STACK["defaults"] == CURRENT_DEFAULTS
    # Both install RabbitMQ's operator, which then has the same image as its default.
    assert NEW_STACK.items() - typed.items() == {("rabbitmqImage", NEW_RABBITMQ_IMAGE)}
    assert len(typed) <= 4
    assert f'"defaults": "{CURRENT_DEFAULTS}"' in example


@pytest.mark.parametrize("release", RELEASE_DEFAULTS)
def test_row_has_only_known_keys(release):
    assert RELEASE_DEFAULTS[release].keys() <= KEYS.keys()


def test_explicit_keys_win():
    settings = parse(defaults="v0.4", tenantIsolation="false", functionKeepWarmSeconds="0")

    assert (settings.tenants.isolation, settings.functions.keep_warm_seconds) == (False, 0)
    assert settings.delivery.eventing_shared_triggers


def test_name_of_a_repository_does_not_rename_the_role_of_the_same_name():
    name = "knative-lambda-builder-dev"
    declared = environment(defaults="v0.4", awsNameSuffix="b", registryServiceRepository=name)

    assert declared["registry-service-repository"]["name"] == name
    assert declared["roles-service-role"]["name"] == f"{name}-b"


def test_unknown_release_is_rejected():
    with pytest.raises(SettingsError, match=r"defaults is '0\.4': .*v0\.4"):
        parse(defaults="0.4")


@pytest.mark.parametrize(
    ("keys", "retained", "warns"),
    [({"defaults": "v0.4"}, "3", False), (NEW_STACK, "0", True), (NEW_STACK | KEEP_REVISIONS, "3", False)],
)
def test_preview_warns_before_knative_collects_all_inactive_revisions(keys, retained, warns):
    declared = environment(**UNWATCHED | keys)

    assert declared["backing-knative-serving"]["spec"]["config"]["gc"]["max-non-active-revisions"] == retained
    assert any("set knativeInactiveRevisions to 3" in warning for warning in declared.warnings) == warns


def test_only_a_cluster_without_the_key_is_told_to_set_it():
    (warning,) = environment(**UNWATCHED, storageExpiry="true", rabbitmqImage=NEW_RABBITMQ_IMAGE).warnings

    assert "set defaults to v0.5" in warning
    assert (
        environment(**UNWATCHED | NEW_STACK | KEEP_REVISIONS, storageExpiry="true").warnings
        == environment("local").warnings
        == []
    )


def test_upgrade_of_the_cluster_storage_says_what_expires():
    keys = UNWATCHED | {"stores": "cluster", "storageEndpoint": "", "rabbitmqImage": NEW_RABBITMQ_IMAGE}
    (of_defaults, warning) = environment(**keys).warnings

    assert "after 7 days" in warning
    assert "set storageExpiry to false" in warning
    assert environment(**keys, storageExpiry="true").warnings == [of_defaults]
    assert environment(**keys | NEW_STACK | KEEP_REVISIONS).warnings == [warning]


def test_preview_says_how_to_claim_an_existing_bucket():
    (warning,) = environment(**UNWATCHED | NEW_STACK | KEEP_REVISIONS).warnings

    assert "nothing in it expires" in warning
    assert "set storageExpiry to true" in warning


def test_update_does_not_wait_for_an_image_that_is_pushed_later():
    assert parse(defaults="v0.4").installation.wait_for_ready
    assert not parse(defaults="v0.4", serviceImageBuild="false").installation.wait_for_ready


def test_first_token_is_generated_as_a_secret():
    declared = environment(**UNWATCHED | NEW_STACK)
    (line,) = map(token_rules.token, declared["service-tokens"]["stringData"].values())

    assert (line.token, {*line.rights}) == (declared.exports["api_token"], {*token_rules.RIGHTS})
    assert is_secret(declared.outputs["platform"]["api_token"])


@pytest.mark.parametrize("keys", [{}, NEW_STACK | {"serviceApiTokens": "t" * 32}])
def test_no_token_is_generated_for_other_stacks(keys):
    assert "api-token" not in environment(**UNWATCHED | keys)


@pytest.mark.parametrize(
    ("keys", "image"),
    [
        ({}, None),
        (NEW_STACK, NEW_RABBITMQ_IMAGE),
        ({"rabbitmqImage": "rabbitmq:4", "imageMirror": "m.test"}, "m.test/docker.io/library/rabbitmq:4"),
    ],
)
def test_rabbitmq_image(keys, image):
    assert environment(**UNWATCHED | keys)["backing-rabbitmq-cluster"]["spec"].get("image") == image


@pytest.mark.parametrize(("defaults", "included"), [("", []), ("v0.4", ["v0.4"]), ("V0.5", ["v0.4", "v0.5"])])
def test_defaults_include_those_of_earlier_releases(defaults, included):
    settings = parse(defaults=defaults)

    assert [*filter(settings.has_defaults, RELEASE_DEFAULTS)] == included
    assert settings.variables()["RELEASE_DEFAULTS"] == defaults.lower()
