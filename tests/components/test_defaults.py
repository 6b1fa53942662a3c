"""The settings and warnings of a new stack."""

import pytest

from components.constants.operator_releases import NEW_RABBITMQ_IMAGE
from components.settings import SettingsError, token_rules
from tests.components.examples import UNWATCHED
from tests.components.pulumi_mocks import environment, is_secret, parse

NEW_STACK = {"rabbitmqImage": NEW_RABBITMQ_IMAGE}


def test_name_of_a_repository_does_not_rename_the_role_of_the_same_name():
    name = "knative-lambda-builder-dev"
    declared = environment(awsNameSuffix="b", registryServiceRepository=name)

    assert declared["registry-service-repository"]["name"] == name
    assert declared["roles-service-role"]["name"] == f"{name}-b"


def test_removed_key_is_rejected():
    with pytest.raises(SettingsError, match=r"(?s)defaults.*CHANGELOG\.md"):
        parse(defaults="v0.5")


def test_knative_keeps_its_own_collection_of_revisions():
    assert "gc" not in environment(**UNWATCHED)["backing-knative-serving"]["spec"]["config"]


def test_new_stack_has_no_warnings():
    in_cluster = UNWATCHED | NEW_STACK | {"stores": "cluster", "storageEndpoint": "", "storageExpiry": ""}

    assert environment(**UNWATCHED | NEW_STACK).warnings == environment(**in_cluster).warnings == []
    assert environment("local").warnings == []


def test_expiry_must_be_chosen_for_an_existing_bucket():
    with pytest.raises(SettingsError, match="storageExpiry is required"):
        parse(**UNWATCHED | {"storageExpiry": ""})


def test_update_does_not_wait_for_an_image_that_is_pushed_later():
    assert parse().installation.wait_for_ready
    assert not parse(serviceImageBuild="false").installation.wait_for_ready


def test_first_token_is_generated_as_a_secret():
    declared = environment(**UNWATCHED | NEW_STACK)
    (line,) = map(token_rules.token, declared["service-tokens"]["stringData"].values())

    assert (line.token, {*line.rights}) == (declared.exports["api_token"], {*token_rules.RIGHTS})
    assert is_secret(declared.outputs["platform"]["api_token"])


def test_no_token_is_generated_for_a_stack_that_has_one():
    assert "api-token" not in environment(**UNWATCHED, serviceApiTokens="t" * 32)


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
