"""Pending plans are listed and approved."""

from kn_lambda.errors import Exit
from kn_lambda.main import main
from tests.kn_lambda.scripted_service import answer


def test_pending_plans_are_listed_with_what_they_wait_for(server, capsys):
    plan = {"plan_id": "plan-1", "third_party_id": "demo", "parser_id": "hello", "gates": ["cost"]}
    plan |= {
        "type": "t",
        "parked_by": "Ben",
        "summary": ["2 more instances"],
        "parked_at": "2026-01-01T00:00:00Z",
    }
    server.answers = [answer(plans=[plan])]

    assert main(["approve", "--server", server.url]) == Exit.DONE

    line = "plan-1  demo/hello  cost   Ben  2026-01-01T00:00:00Z  2 more instances"
    assert capsys.readouterr().out.splitlines()[1] == line


def test_a_plan_is_approved_by_its_id(server, capsys):
    server.answers = [answer(status="done", message="it is carried out")]

    assert main(["approve", "plan-1", "--server", server.url]) == Exit.DONE

    assert [seen[:2] for seen in server.seen] == [("POST", "/plans/plan-1/approve")]
    assert capsys.readouterr().out == "it is carried out\n"
