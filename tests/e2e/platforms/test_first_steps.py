"""Tests a newcomer's first steps after `make run`: hints, tutorial, previews, examples and templates."""

import contextlib
import hmac
import itertools
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys

import pytest
import yaml

from service.console.starter_code import TEMPLATES
from tests.docs.pages import ROOT, blocks, read_page, section
from tests.kn_lambda.cli_helpers import isolate_home, run_command_line
from tests.runtimes.toolchains import GO_SETTINGS
from tests.support.waiting import eventually

pytestmark = pytest.mark.long

TUTORIAL = read_page("get-started/tutorial.md")
PAYMENTS = ROOT / "examples" / "payments"
MAKE_RUN = """
import sys
from local import __main__, commands
commands.load_examples = lambda console: [commands.Example.load(commands.EXAMPLES / "hello")]
sys.exit(__main__.main())
"""
"""The program of `make run`, without the examples that these tests do not invoke."""


class Terminal:
    """A shell with an empty home and without `kn-lambda` on the PATH."""

    def __init__(self, home, folder):
        self.output = home / f"terminal-{folder.name}.txt"
        with self.output.open("w") as output:
            self.shell = subprocess.Popen(
                ["bash", "-o", "pipefail"],
                cwd=folder,
                env=variables(home),
                text=True,
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
            )

    def run_command(self, command, status=0):
        """Run a command and return its output."""
        before = len(self.output.read_text())
        self.shell.stdin.write(f'{{ {command}\n}} </dev/null\necho "[status $?]"\n')
        self.shell.stdin.flush()
        end = eventually(
            lambda: re.fullmatch(r"(.*)\[status (\d+)\]\n", self.output.read_text()[before:], re.S),
            seconds=500,
            describe=self.output.read_text,
        )
        assert int(end[2]) == status, f"{command}\n{end[1]}"
        return end[1]

    def wait_for_output(self, text, command):
        """Repeat a command until its output contains the text."""
        eventually(lambda: text in self.run_command(command), describe=self.output.read_text)


def variables(home):
    inherited = {
        name: value for name, value in os.environ.items() if not name.startswith(("KN_LAMBDA", "XDG_"))
    }
    path = [
        directory
        for directory in inherited["PATH"].split(":")
        if not os.path.exists(f"{directory}/kn-lambda")
    ]
    # Otherwise Go would recompile its standard library for this home.
    return {**inherited, "HOME": str(home), "PATH": ":".join(path), "GOCACHE": GO_SETTINGS["GOCACHE"]}


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    """A home with a running platform, whose startup message is in `run.txt`."""
    home = tmp_path_factory.mktemp("home")
    with (home / "run.txt").open("w") as log:
        command = [sys.executable, "-c", MAKE_RUN, "--work", home / ".local", "run"]
        platform = subprocess.Popen(command, cwd=ROOT, env=variables(home), stdout=log, stderr=log)
    try:
        eventually((home / "run.txt").read_text, seconds=500, until=lambda text: "--help" in text)
        yield home
    finally:
        platform.send_signal(signal.SIGINT)
        platform.wait(60)


@pytest.fixture
def terminal(home, tmp_path):
    """A terminal in a folder that has what the pages need of a checkout."""
    folder = home / tmp_path.name
    folder.mkdir()
    (folder / ".venv").symlink_to(sys.prefix)
    (folder / "examples").symlink_to(ROOT / "examples")
    terminal = Terminal(home, folder)
    terminal.folder = folder
    yield terminal
    terminal.shell.communicate()


def commands(block):
    """Return the commands of a block: lines, with their here documents."""
    return re.findall(r"^.*<<'EOF'\n(?s:.*?)^EOF$|^.+$", block, re.MULTILINE)


def hint(output):
    return re.search(r"^  next[^:]*: (.+)$", output, re.MULTILINE)[1]


@contextlib.contextmanager
def running_dev(home, folder):
    """Run `kn-lambda dev .` for the payments example. Yield the webhook's URL and a reader of the output."""
    log = folder.with_suffix(".log")
    with log.open("w") as output:
        # Other tests may use the default ports.
        command = [f"{sys.prefix}/bin/kn-lambda", "dev", ".", "--port", "0"]
        process = subprocess.Popen(
            command, cwd=folder, env=variables(home), stdin=subprocess.DEVNULL, stdout=output, stderr=output
        )
    try:
        eventually(lambda: log.read_text().count("available at") == 4, describe=log.read_text, seconds=200)
        yield re.search(r"webhook +\| available at (\S+)", log.read_text())[1], log.read_text
    finally:
        process.send_signal(signal.SIGINT)
        process.wait(60)


def follow_page(terminal, parts):
    """Run the `sh` blocks, and check that each `text` block is in the output of the preceding command."""
    last = output = ""
    for kind, block in parts:
        if kind == "sh":
            for last in commands(block):
                output = terminal.run_command(last)
        elif block not in output:
            assert last.startswith("kn-lambda"), output
            terminal.wait_for_output(block, last)


def test_tutorial_output_matches_commands(home, terminal):
    start, *parts = re.findall(r"^```(sh|text)\n(.*?)\n```", TUTORIAL, re.DOTALL | re.MULTILINE)
    assert start == ("sh", "make run")
    index = next(index for index, (_, block) in enumerate(parts) if block.endswith("\nkn-lambda dev ."))
    (_, start_dev), (_, send), (_, dev_output), *deployments = parts[index:]

    follow_page(terminal, [*parts[:index], ("sh", start_dev.removesuffix("kn-lambda dev ."))])
    with running_dev(home, home / "payments") as (url, read_output):
        terminal.run_command(send.replace("http://127.0.0.1:8083", url))
        eventually(lambda: dev_output in read_output(), describe=read_output)
    follow_page(terminal, deployments)

    terminal.run_command("kn-lambda plan . --stage staging --expect-no-changes")


def run_workflow_step(terminal, name, values):
    """Run a step of the example's workflow as GitHub does. `values` has the values of its expressions."""
    workflow = yaml.safe_load((PAYMENTS / ".github/workflows/deploy.yml").read_text())
    ((job, step),) = [
        (job, step) for job in workflow["jobs"].values() for step in job["steps"] if step.get("name") == name
    ]
    assignments = [
        variable + "=" + re.sub(r"\$\{\{ (.+?) \}\}", lambda match: values[match[1]], value)
        for variable, value in (workflow["env"] | job.get("env", {}) | step["env"]).items()
    ]
    return terminal.run_command(shlex.join(["env", *assignments, "bash", "-e", "-c", step["run"]]))


def test_application_goes_through_dev_preview_staging_and_production(home, terminal):
    """Follows the guide to previews. Its tenant keeps this test apart from the tutorial's functions."""
    run, folder = terminal.run_command, shutil.copytree(PAYMENTS, terminal.folder / "payments")
    summary = terminal.folder / "summary.md"
    run("source .venv/bin/activate && cd payments && git init --quiet")
    run(f"export KN_LAMBDA_TENANT=acme GITHUB_STEP_SUMMARY={summary}")

    def query(command):
        return json.loads(run(f"kn-lambda {command} -o json 2>/dev/null"))

    (folder / ".env").write_text("WEBHOOK_KEY=dev-key\n")
    with running_dev(home, folder) as (url, read_output):
        assert "accepted" in run(f"./send-payment.sh {url} dev-key order-dev")
        eventually(
            lambda: "booked order-dev" in read_output() and "for order-dev" in read_output(),
            describe=read_output,
        )

    create_tokens, store_secrets = map(commands, blocks(read_page("guides/previews.md"), "sh"))
    recipients = {"pr-12": "dev", "staging": "qa", "production": "ada"}
    tokens = [run(f"{command} 2>/dev/null").strip() for command in create_tokens]
    for command in store_secrets:
        run(f"echo {command.split()[-1]}-key | {command}")
    addresses = json.loads((home / ".local/run/addresses.json").read_text())
    values = {
        "vars.KN_LAMBDA_SERVER": addresses["service"],
        "vars.KN_LAMBDA_TENANT": "acme",
        "vars.KN_LAMBDA_CLI_SOURCE": "",
        "github.event.pull_request.number": "12",
        "secrets.WEBHOOK_KEY": "pr-12-key",
    }
    preview, staging, production = (values | {"secrets.KN_LAMBDA_TOKEN": token} for token in tokens)
    run_workflow_step(terminal, "Deploy the preview", preview)
    run_workflow_step(terminal, "Deploy staging", staging)
    run_workflow_step(terminal, "Deploy production", production)

    # Each stage has its own address, and accepts only its own secret.
    urls = {stage: run(f"kn-lambda describe webhook --stage {stage} --url").strip() for stage in recipients}
    assert (len(set(urls.values())), urls["pr-12"] in summary.read_text()) == (3, True)
    for stage, key_stage in itertools.product(urls, repeat=2):
        response = run(f"./send-payment.sh {urls[stage]} {key_stage}-key order-{stage}")
        assert ("accepted" if stage == key_stage else "the signature is invalid") in response

    # Each event reaches the subscribers of its stage, and no others.
    for stage, recipient in recipients.items():
        mail = f"mail to {recipient}@example.com: We received 12.50 EUR for order-{stage}."
        terminal.wait_for_output(mail, f"kn-lambda logs mailer --stage {stage}")
        terminal.wait_for_output(f"booked order-{stage}", f"kn-lambda logs ledger --stage {stage}")
    for stage, function in itertools.product(urls, ("ledger", "mailer")):
        logs = run(f"kn-lambda logs {function} --stage {stage}")
        assert set(re.findall(r"order-([\w-]+)", logs)) == {stage}

    schedules = {stage: run(f"kn-lambda describe reminders --stage {stage}") for stage in urls}
    assert {stage: re.findall(r"0 8 \* \* (\*|mon)", text) for stage, text in schedules.items()} == {
        "pr-12": [],
        "staging": ["*"],
        "production": ["mon"],
    }

    run_workflow_step(terminal, "Delete the preview", preview)
    eventually(lambda: query("ls --tenant acme --stage pr-12") == [])
    assert "WEBHOOK_KEY" not in run("kn-lambda secret ls --shared --stage pr-12")
    terminal.wait_for_output("404", f"curl -s -o /dev/null -w '%{{http_code}}' {urls['pr-12']}/payments")
    assert len(query("ls --tenant acme --stage staging")) == 4
    assert "accepted" in run(f"./send-payment.sh {urls['production']} production-key order-last")


def test_startup_hints_work(home, terminal):
    console, call, new, gated, *_ = re.findall(r"^  (\S*kn-lambda .*)$", (home / "run.txt").read_text(), re.M)

    assert "/console#ticket=" in terminal.run_command(console)
    assert "Hello, you!" in terminal.run_command(call)
    assert "Hello, Ada!" in terminal.run_command(hint(terminal.run_command(new).partition("is ready")[2]))
    approve = hint(terminal.run_command(gated, status=4))
    rejected = terminal.run_command(approve.replace(" --context reviewer", ""), status=3)
    assert f"see: {approve}" in rejected
    terminal.run_command(approve)
    terminal.wait_for_output('"phase": "ready"', ".venv/bin/kn-lambda describe four-eyes -o json")


def save_example(terminal, text, path):
    """Save the Python code of a guide's section, and return the section's commands."""
    (code,), file = blocks(text, "python"), terminal.folder / path
    file.parent.mkdir()
    file.write_text(code)
    terminal.run_command("source .venv/bin/activate")
    return [command for block in blocks(text, "sh") for command in commands(block)]


def test_webhook_example_verifies_signatures(terminal):
    guide = section(read_page("guides/public-functions.md"), "## Receive a webhook")
    store, deploy = save_example(terminal, guide, "github/app.py")
    (terminal.folder / "github" / "requirements.txt").write_text("flask\n")
    (terminal.folder / "github" / "function.yaml").write_text(re.search("`(spec: .+?)`", guide)[1])

    assert hint(terminal.run_command(f"echo key | {store}")) == deploy
    url = terminal.run_command(f"{deploy} -q").strip()

    body = '{"ref": "main"}'
    post = f"curl -s {url}/github --json '{body}' -H 'X-Hub-Signature-256: sha256="
    assert '"main"' in terminal.run_command(f"{post}{hmac.digest(b'key', body.encode(), 'sha256').hex()}'")
    assert "401" in terminal.run_command(f"{post}0'")


def test_aws_lambda_example_responds(terminal):
    deploy, invoke = save_example(terminal, read_page("guides/aws-lambda.md"), "legacy/lambda_function.py")

    terminal.run_command(deploy)

    assert json.loads(terminal.run_command(f"{invoke} -q")).keys() == {"request", "left"}


def test_http_handler_example_routes_requests(terminal):
    guide = section(read_page("guides/web-functions.md"), "## Handle HTTP requests in a handler")
    save_example(terminal, guide, "routes/handler.py")

    url = terminal.run_command("kn-lambda deploy routes -q").strip()

    post = f"""curl -s {url}/orders --json '{{"item": "tea"}}'"""
    assert json.loads(terminal.run_command(post)) == {"item": "tea"}
    assert "not found" in terminal.run_command(f"curl -s {url}/orders")


EXPECTED_RESPONSES = {
    "call": "Hello, Ada!",
    "event": "order 17",
    "http": "Hello, Ada!",
    "cron": "ran",
    "workflow": "20",
}


@pytest.mark.parametrize(
    ("language", "program"), [("python", "bash"), ("nodejs", "node"), ("typescript", "node"), ("go", "go")]
)
def test_every_template_handles_its_event(home, language, program, tmp_path, monkeypatch, capsys):
    def run_cli(line):
        status, out, err = run_command_line(line, capsys)
        assert status == 0, err
        return out

    if not shutil.which(program):
        pytest.skip(f"{program} is not installed")
    names = {
        f"{name}-{language}": name
        for name, definition in TEMPLATES.items()
        if language not in definition.lacks
    }
    isolate_home(monkeypatch, home, tmp_path)
    for name, template in names.items():
        run_cli(f"init {name} --template {template} --language {language}")

    run_cli(f"deploy {' '.join(names)}")

    for name, template in names.items():
        assert EXPECTED_RESPONSES[template] in run_cli(f"invoke {name} @{name}/event.json")
