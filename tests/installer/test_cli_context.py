from installer.cli_context import save_context
from kn_lambda.config.settings import config_file, read_config, write_config

KUBE = {"context": "kind", "namespace": "knative-lambda-dev"}


def test_context_of_another_environment_is_kept_and_stays_current(tmp_path):
    env, other = {"HOME": str(tmp_path)}, {"server": "https://dev.test", "token": "other"}
    write_config(config_file(env), {"contexts": {"dev": other}, "current": "dev"})

    for _ in range(2):
        assert save_context(env, "dev", KUBE, ["admin"]) == ("dev-2", False)

    contexts = read_config(config_file(env))["contexts"]
    assert contexts == {"dev": other, "dev-2": {"kube": KUBE, "third_party": "default", "token": "admin"}}


def test_token_is_replaced_only_if_the_stack_no_longer_has_it(tmp_path):
    env = {"HOME": str(tmp_path)}

    def save(*tokens):
        assert save_context(env, "dev", KUBE, tokens) == ("dev", True)
        return read_config(config_file(env))["contexts"]["dev"]["token"]

    assert [save("first"), save("second", "first"), save("second")] == ["first", "first", "second"]
