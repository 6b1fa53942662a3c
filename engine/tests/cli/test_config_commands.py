"""The config commands."""

import json

import pytest

from engine.tests.cli.conftest import SALT, WRITTEN_BY_PULUMI, SampleProject


def test_reads_and_decrypts_pulumi_config_file(pulumis: SampleProject) -> None:
    assert pulumis.ok("config") == (
        'KEY    VALUE\nsize   4\ntoken  [secret]\ntree   {"a":[1],"b":{"c":"hello","d":"[secret]"}}\n'
    )
    assert "token  s3cr3t\n" in pulumis.ok("config", "--show-secrets")
    assert pulumis.ok("config", "get", "token") == "s3cr3t\n"
    assert pulumis.ok("config", "get", "--path", "tree.b.d") == "sec\n"
    assert json.loads(pulumis.ok("config", "--json")) == {
        "shop:size": {"value": "4", "secret": False},
        "shop:token": {"secret": True},
        "shop:tree": {"secret": True},
    }


def test_secrets_are_shown_in_json_too(pulumis: SampleProject) -> None:
    tree = {"a": [1], "b": {"c": "hello", "d": "sec"}}
    expected = {"value": json.dumps(tree, separators=(",", ":")), "objectValue": tree, "secret": True}

    assert json.loads(pulumis.ok("config", "--json", "--show-secrets")) == {
        "shop:size": {"value": "4", "secret": False},
        "shop:token": {"value": "s3cr3t", "secret": True},
        "shop:tree": expected,
    }
    assert json.loads(pulumis.ok("config", "get", "tree", "--json")) == expected
    assert json.loads(pulumis.ok("config", "get", "token", "--json")) == {"value": "s3cr3t", "secret": True}


def test_stack_values_override_project_defaults(dev: SampleProject) -> None:
    declared = (
        "{size: {type: integer, default: 3}, needed: {type: string}, 'aws:region': south, names: [a, b]}"
    )
    dev.write("Pulumi.yaml", f"name: shop\nruntime: python\nconfig: {declared}\n")

    assert dev.ok("config") == 'KEY         VALUE\naws:region  south\nnames       ["a","b"]\nsize        3\n'
    assert dev.ok("config", "get", "size") == "3\n"
    assert dev.ok("config", "get", "--path", "names[1]") == "b\n"
    dev.ok("config", "set", "size", "4")
    assert dev.ok("config", "get", "size") == "4\n"
    dev.ok("config", "rm", "size")
    assert dev.ok("config", "get", "size") == "3\n"


def test_empty_value_is_not_secret(dev: SampleProject) -> None:
    dev.ok("config", "set", "size", "")

    assert dev.ok("config") == "KEY   VALUE\nsize\n"


def test_writes_same_file_as_pulumi(dev: SampleProject) -> None:
    dev.ok("config", "set", "size", "4")
    dev.ok("config", "set", "--path", "tree.a[0]", "1")
    dev.ok("config", "set", "--path", "tree.b.c", "hello")

    assert dev.stack_file.read_text() == (
        f'encryptionsalt: {SALT}\nconfig:\n  shop:size: "4"\n'
        "  shop:tree:\n    a:\n      - 1\n    b:\n      c: hello\n"
    )


def test_set_all_sets_several_values(dev: SampleProject) -> None:
    plain = ("--plaintext", "size=4", "--plaintext", "aws:region=a=b")
    dev.ok("config", "set-all", *plain, "--secret", "token=x")
    dev.ok("config", "set-all", "--path", "--plaintext", "tree.a[0]=1")

    assert dev.ok("config", "get", "size") == "4\n"
    assert dev.ok("config", "get", "aws:region") == "a=b\n"
    assert dev.ok("config", "get", "token") == "x\n"
    text = dev.stack_file.read_text()
    assert "  shop:token:\n    secure: v1:" in text
    assert "  shop:tree:\n    a:\n      - 1\n" in text


@pytest.mark.parametrize(
    ("words", "problem"),
    [
        ((), "no values were given: use --plaintext key=value"),
        (("--plaintext", "size=5", "--secret", "token"), "--secret 'token': expected key=value"),
        (("--plaintext", "=5"), "--plaintext '=5': expected key=value"),
    ],
)
def test_set_all_is_atomic(dev: SampleProject, words: tuple[str, ...], problem: str) -> None:
    before = dev.stack_file.read_text()

    result = dev.run("config", "set-all", *words)

    assert result.code == 2
    assert problem in result.err
    assert dev.stack_file.read_text() == before


def test_new_secret_preserves_existing_ciphertexts(pulumis: SampleProject) -> None:
    pulumis.ok("config", "set", "--secret", "aws:key", "AKIA")

    text = pulumis.stack_file.read_text()
    assert text.startswith(WRITTEN_BY_PULUMI + "  aws:key:\n    secure: v1:")
    assert "AKIA" not in text
    assert pulumis.ok("config", "get", "aws:key") == "AKIA\n"


def test_removing_a_value_leaves_the_rest(pulumis: SampleProject) -> None:
    pulumis.ok("config", "rm", "size")
    pulumis.ok("config", "rm", "--path", "tree.b")
    pulumis.ok("config", "rm", "never-there")

    assert pulumis.stack_file.read_text() == (
        f"encryptionsalt: {SALT}\nconfig:\n"
        "  shop:token:\n    secure: v1:H5IRcJ9EH+vWaJFQ:fpV8F+Om6gO88FMJBgkH3QRx5ZzCqQ==\n"
        "  shop:tree:\n    a:\n      - 1\n"
    )


def test_set_accepts_type_flag(dev: SampleProject) -> None:
    dev.ok("config", "set", "on", "true", "--type", "bool")
    dev.ok("config", "set", "share", "0.5", "--type", "float")

    assert dev.stack_file.read_text().endswith("config:\n  shop:on: true\n  shop:share: 0.5\n")
    assert dev.run("config", "set", "on", "maybe", "--type", "bool").code == 2


def test_missing_key_error_names_key(dev: SampleProject) -> None:
    result = dev.run("config", "get", "nope")

    assert (result.code, result.err) == (1, "error: configuration key 'nope' not found for stack 'dev'\n")


def test_rejects_wrong_passphrase(pulumis: SampleProject) -> None:
    result = pulumis.run("config", "get", "token", PULUMI_CONFIG_PASSPHRASE="other")

    assert result.code == 1
    assert "incorrect passphrase" in result.err
