"""What `env up` offers if the stack does not fit. The program is real, and the cluster is a double."""

import argparse
import dataclasses
import os
import shlex

import pytest

from doctor import capacity, command
from doctor.finding import Finding, State
from engine.cli import terminal
from engine.cli.exit_codes import CliError
from engine.cli.main import main as run_engine
from engine.cli.session import GlobalFlags, Session
from installer import preflight
from kn_lambda.scaffolding.environment_project import write_project
from tests.cluster.release_mirror import write_mirror
from tests.doctor.test_checks import cluster, node

pytestmark = pytest.mark.usefixtures("fast_keys")

SLOTS_FOR_AMQP_ONLY = 24


@pytest.fixture
def open_session(tmp_path, monkeypatch):
    monkeypatch.setattr(command, "_CHECKS", {capacity.SUBJECT: capacity.check_capacity})
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path}")
    monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE", "test")
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    folder = tmp_path / "my platform"
    write_project(folder)
    assert run_engine(["stack", "init", "dev", f"--cwd={folder}"]) == 0
    mirror = write_mirror(tmp_path / "mirror")

    def open_with(reply=None, **keys):
        console = terminal.connect({}, color="never", non_interactive=True)
        console = dataclasses.replace(console, interactive=reply is not None, read_line=lambda _: reply)
        session = Session(folder, GlobalFlags(stack="dev"), os.environ, console, {})
        keys |= {"stores": "cluster", "observabilityEnabled": "false", "operatorsMirror": str(mirror)}
        session.file.config |= {f"knative-lambda:{key}": value for key, value in keys.items()}
        session.file.save()
        return session

    return open_with


def check(session, slots=SLOTS_FOR_AMQP_ONLY, *, yes=False):
    args = argparse.Namespace(yes=yes, config_file="")
    preflight.check_cluster(session, args, cluster(nodes=[node(cpu="16", pods=slots)]))


def test_switches_to_amqp_if_the_user_agrees(open_session):
    check(open_session("yes", operators="all"))

    assert open_session().file.config["knative-lambda:eventingDelivery"] == "amqp"


@pytest.mark.parametrize(("reply", "yes"), [("", False), ("yes", True)])
def test_does_not_switch_without_the_users_consent(open_session, capsys, reply, yes):
    with pytest.raises(CliError, match="nothing was changed"):
        check(open_session(reply, operators="all"), yes=yes)

    assert "config set eventingDelivery amqp" in capsys.readouterr().out
    assert "knative-lambda:eventingDelivery" not in open_session().file.config


def test_printed_commands_work_from_another_folder(open_session, capsys):
    session = open_session(operators="cert-manager,eventing-rabbitmq", knativeManaged="false")
    with pytest.raises(CliError):
        check(session, slots=15)

    (line,) = (line for line in capsys.readouterr().out.splitlines() if "config set" in line)
    for arguments in line.split("python -m engine ")[1:]:
        assert run_engine(shlex.split(arguments.removesuffix(" && "))) == 0

    assert open_session().file.config["knative-lambda:operators"] == "cert-manager"
    check(open_session(), slots=15)


def test_does_not_offer_amqp_if_it_does_not_fit_either(open_session, capsys):
    with pytest.raises(CliError):
        check(open_session("yes", operators="all"), slots=5)

    assert "amqp" not in capsys.readouterr().out


def test_prints_notes_that_have_a_remedy_and_continues(open_session, capsys, monkeypatch):
    notes = [Finding("gateway", State.NOTE, "is elsewhere", "move it"), Finding("a", State.NOTE, "not known")]
    monkeypatch.setattr(preflight, "run_checks", lambda *arguments: notes)
    session = open_session()
    capsys.readouterr()

    check(session)

    assert capsys.readouterr().out.split() == ["note", "gateway", "is", "elsewhere", "move", "it"]
