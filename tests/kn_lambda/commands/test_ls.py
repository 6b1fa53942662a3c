"""Functions are listed."""

from kn_lambda.errors import Exit
from kn_lambda.main import main
from tests.kn_lambda.scripted_service import answer


def test_functions_are_listed_without_those_that_were_deleted(server, capsys):
    known = {"third_party_id": "demo", "revision": 3, "build_status": "succeeded", "desired_at": ""}
    found = [known | {"parser_id": name, "phase": name} for name in ("ready", "deleted")]
    server.answers = [answer(functions=found, **{"continue": ""}), answer(404)]

    assert main(["ls", "--server", server.url]) == Exit.DONE

    assert [line.split()[0] for line in capsys.readouterr().out.splitlines()] == ["NAME", "demo/ready"]
