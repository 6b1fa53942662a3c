"""Start commands behave as on Heroku: their shell, the Procfile's syntax, supervision and shutdown."""

import contextlib

import psutil
import pytest

from runtimes.python.wrapper.own_server import assign_port
from tests.runtimes.test_own_servers import OWN
from tests.runtimes.toolchains import PARSERS, write
from tests.support.on_the_path import needs
from tests.support.waiting import eventually

SERVERS = {"python": ("python", "server.py"), "nodejs": ("node", "server.js")}


@pytest.fixture(params=SERVERS)
def language(request):
    return request.param


@pytest.fixture
def project(language):
    """Return the files of a project. `SERVER` in a text is the command that starts its server."""
    program, file = SERVERS[language]
    source = (PARSERS / language / "own_server" / file).read_text()

    def files(procfile, script=""):
        texts = {"Procfile": procfile, "start.sh": script}
        return {file: source} | {
            name: text.replace("SERVER", f"{program} {file}") for name, text in texts.items()
        }

    return files


def server_process(function):
    line = eventually(lambda: next((line for line in function.lines if line.startswith("pid ")), ""))
    return psutil.Process(int(line.split()[1]))


def has_exited(process):
    with contextlib.suppress(psutil.NoSuchProcess):
        return process.status() == psutil.STATUS_ZOMBIE
    return True


@needs("bash")
def test_command_runs_in_bash(run, project):
    command = 'source ./start.sh; if [[ -z "$DEBUG" ]]; then echo "$MODE"; fi; wait; SERVER & wait -n'
    run(project(f"web: {command}", "MODE=live"), **OWN).wait_for_line("live")


def test_web_line_may_be_indented_and_capitalised(run, project):
    function = run(project("\ufeffworker: exit 1\r  Web : SERVER\rweb: exit 2\r"), **OWN)
    assert function.request("GET", "/").status == 200


def test_procfile_may_be_in_utf_16(run, project, tmp_path):
    files = project("web: SERVER\r\n")
    (write(tmp_path, files) / "Procfile").write_text(files["Procfile"], encoding="utf-16")
    assert run(tmp_path, **OWN).request("GET", "/").status == 200


def test_server_behind_a_script_finishes_its_shutdown(run, project):
    function = run(project("web: sh start.sh; echo restarted", "SERVER\necho restarted"), **OWN)
    assert function.stop() == 0
    assert function.printed()[-1] == "the server has cleaned up"
    assert function.lines[-1].count('"stopped"') == 1


def test_shutdown_kills_process_that_ignores_sigterm(run, project):
    function = run(project("web: (trap '' TERM; exec sleep 600) & SERVER"), DRAIN_SECONDS="0.5", **OWN)
    descendants = psutil.Process(function.process.pid).children(recursive=True)
    assert function.stop() == 0
    eventually(lambda: all(map(has_exited, descendants)))


def test_wrapper_exits_when_background_server_dies(run, project):
    function = run(project("web: SERVER & sleep 600"), **OWN)
    server_process(function).kill()
    status, message = function.fatal_error()
    assert (status, "no longer accepts connections" in message) == (1, True)


def test_server_may_be_restarted_by_its_command(run, project):
    function = run(project("web: while true; do SERVER; done"), **OWN)
    server_process(function).kill()
    eventually(lambda: function.request("GET", "/").status == 200)
    assert function.stop() == 0


def test_fixed_port_in_script_is_used_without_waiting(run, project):
    function = run(project("web: sh start.sh", f"FIXED={assign_port({})} \\\n  exec SERVER\n# end\n"), **OWN)
    assert function.request("GET", "/").status == 200
    assert "warning" not in [record["level"] for record in function.records()]


def test_wait_for_assigned_port_is_logged(launch, project):
    function = launch(project("web: sh start.sh", f"FIXED={assign_port({})} SERVER &\nsleep 600"), **OWN)
    assert "waiting up to 60 s" in function.wait_for_record(level="warning")["message"]
