"""Commands in messages work when they are copied."""

import pytest

from kn_lambda.hints import copyable

OWN = ".venv/bin/kn-lambda"


@pytest.mark.parametrize(
    ("typed", "found", "text", "told"),
    [
        ([OWN], None, "  next: kn-lambda ls", f"  next: {OWN} ls"),
        ([OWN], None, "no: kn-lambda init a && kn-lambda ls", f"no: {OWN} init a && {OWN} ls"),
        ([OWN], "/usr/bin/kn-lambda", "`kn-lambda run`", f"`{OWN} run`"),
        ([OWN], OWN, "kn-lambda ls", "kn-lambda ls"),
        (["/my files/kn-lambda"], None, "kn-lambda --help", "'/my files/kn-lambda' --help"),
        ([OWN], None, "kn-lambda is in /bin/kn-lambda ls", "kn-lambda is in /bin/kn-lambda ls"),
        (["pytest"], None, "kn-lambda ls", "kn-lambda ls"),
        (["kn-lambda", "-c", "prd"], None, "kn-lambda runs show 1", "kn-lambda runs show --context prd 1"),
        (["kn-lambda", "--server=http://a"], None, "kn-lambda get f", "kn-lambda get --server http://a f"),
        (["kn-lambda", "-c", "prd"], None, "kn-lambda init f", "kn-lambda init f"),
        (["kn-lambda", "-c", "prd"], None, "kn-lambda ls --context b", "kn-lambda ls --context b"),
    ],
)  # fmt: skip
def test_a_command_has_the_program_and_the_platform_that_were_typed(monkeypatch, typed, found, text, told):
    monkeypatch.setattr("sys.argv", typed)
    monkeypatch.setattr("shutil.which", lambda name: found)

    assert copyable(text) == told
