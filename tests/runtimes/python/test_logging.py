"""Tests that a function's logging configuration cannot remove its log, the IDs or the redaction."""

import pytest

from automation.functions.printed_lines import split_invocation
from tests.runtimes.conftest import pypi

SECRET = "hidden-0123456789"
ENV = {"NODE_KEY": SECRET, "KNATIVE_LAMBDA_SECRETS": "NODE_KEY"}
TOP = """
import importlib, logging, logging.config, os, sys
root, secret = logging.getLogger(), os.environ["NODE_KEY"]
(ours,) = root.handlers
everything = [root, *map(logging.getLogger, list(root.manager.loggerDict))]
def fail(*values, **options): raise LookupError("outside of a request")
def use(format): ours.setFormatter(logging.Formatter(format))
def subclass(base, **members): return type("Custom", (base,), members)
def prefix(record):
    record.msg = f"[shop] {record.msg}"
    return record
"""
HANDLER = """
def handler(statement, context):
    try:
        raise KeyError(secret)
    except KeyError:
        exec(statement)
"""


@pytest.fixture
def invoke(functions):
    """Configure logging and run a statement. Return the stopped function and the invocation's ID."""

    def run(configuration, statement, **env):
        function = functions.run("python", {"parser.py": TOP + configuration + HANDLER}, **ENV, **env)
        invocation_id = function.send(statement).data["invocationId"]
        assert function.stop() == 0
        return function, invocation_id

    return run


def list_records(function, logger):
    return [record for record in function.records() if record.get("logger") == logger]


def check_protected_records(invoke, configuration, **env):
    statement = "context.logger.info('seen'); context.logger.exception('no %s', secret); raise"
    function, invocation_id = invoke(configuration, statement, **env)
    ready, failure, stopped = list_records(function, "wrapper")
    seen, error = list_records(function, "function")

    assert (ready["message"], stopped["message"]) == ("ready", "stopped")
    assert (seen["level"], seen["message"].removeprefix("[shop] ")) == ("info", "seen")
    assert (error["level"], error["message"].removeprefix("[shop] ")) == ("error", "no [redacted]")
    assert (failure["message"], failure["error_code"]) == ("the event was not handled", "RUNTIME_ERROR")
    assert all("KeyError: '[redacted]'" in record["stack"] for record in (error, failure))
    assert {record["invocation"]["id"] for record in (seen, error, failure)} == {invocation_id}
    return function


@pytest.mark.parametrize(
    "configuration",
    [
        "use('%(levelname)s %(aws_request_id)s %(message)s')",
        "use('%(absent)s')",
        "ours.setLevel(100), root.setLevel(100), logging.disable()",
        "ours.addFilter(lambda _: False)",
        "ours.addFilter(fail)",
        "ours.addFilter(prefix)",
        "for it in everything: it.setLevel(100); it.handlers.clear(); it.propagate = False",
        "for it in everything: it.addFilter(lambda _: False)",
        "root.addHandler(logging.StreamHandler())",
        "root.handlers.insert(0, subclass(logging.Handler, emit=fail)())",
        "logging.config.dictConfig({'version': 1, 'loggers': {'function': {'level': 100, 'propagate': 0}}})",
        "logging.setLogRecordFactory(fail)",
        "logging.setLogRecordFactory(lambda *values: prefix(logging.LogRecord(*values)))",
        "logging.setLoggerClass(subclass(logging.Logger, handle=fail))",
        "for level in (20, 40): logging.addLevelName(level, '\\x1b[31mCOLORED')",
        "logging.shutdown(), importlib.reload(logging), logging.basicConfig()",
    ],
)
def test_context_and_wrapper_keep_their_records(invoke, configuration):
    assert SECRET not in "".join(check_protected_records(invoke, configuration).lines)


@pytest.mark.long
@pytest.mark.downloads
def test_records_survive_powertools(functions, invoke):
    # Its filter drops the records of every logger whose name contains the service, such as `wrapper`.
    configuration = (
        "from aws_lambda_powertools.logging import Logger, utils\n"
        "utils.copy_config_to_registered_loggers(Logger(service='app'), log_level='CRITICAL')"
    )
    packages = pypi(functions, "aws-lambda-powertools==3.22.0")
    check_protected_records(invoke, configuration, PYTHONPATH=packages)


@pytest.mark.parametrize("configuration", ["use('%(absent)s')", "root.handlers.clear(), logging.disable()"])
def test_failed_start_keeps_its_reason_and_ids(functions, configuration):
    function = functions.launch("python", {"parser.py": f"{TOP}{configuration}\nimport absent"}, **ENV)
    status, message = function.fatal_error()
    assert (status, function.records()[-1]["parser_id"]) == (78, "p1")
    assert "No module named 'absent'" in message


def test_format_of_root_handler_gets_ids_and_redaction(invoke):
    statement = "logging.info('mine', extra={'aws_request_id': 'own'}); logging.exception('no %s', secret)"
    configuration = "use('%(aws_request_id)s|%(message)s\\n'), logging.info('loading')"
    function, invocation_id = invoke(configuration, statement)
    loading, *printed = function.printed()
    lines, owners = zip(*map(split_invocation, printed), strict=True)

    assert (loading, set(owners)) == ("|loading", {invocation_id})
    assert lines[:2] == ("own|mine", f"{invocation_id}|no [redacted]")
    assert lines[-1] == "KeyError: '[redacted]'"


def test_json_format_of_root_handler_stays_json(invoke):
    function, invocation_id = invoke("""use('{"text": "%(message)s"}')""", "logging.info('tea')")
    assert {"text": "tea", "kn_invocation": invocation_id} in function.records()


@pytest.mark.parametrize(
    "formatter",
    [
        "None",
        "logging.Formatter('%(absent)s')",
        "subclass(logging.Formatter, format=fail)()",
        "subclass(logging.Formatter, format=lambda *_: {'not': 'a string'})()",
        "subclass(logging.Formatter, format=lambda *_: '')()",
    ],
)
def test_unusable_formatter_falls_back_to_json(invoke, formatter):
    function, invocation_id = invoke(f"ours.setFormatter({formatter})", "logging.error('no %s', secret)")
    (record,) = list_records(function, "root")
    assert (record["message"], record["invocation"]["id"]) == ("no [redacted]", invocation_id)
    assert "aws_request_id" not in record


def test_own_handler_can_format_request_id(invoke):
    configuration = "logging.basicConfig(force=True, format='{aws_request_id}|{message}', style='{')"
    statement = "logging.error('tea'); logging.error('mine', extra={'aws_request_id': 'own'})"
    function, invocation_id = invoke(configuration, statement)
    assert function.printed() == [f"{invocation_id}|tea", "own|mine"]


def test_own_handler_gets_unchanged_records(invoke):
    configuration = (
        "def show(_, record):  # In capitals, because a printed secret is redacted.\n"
        "    print(record.name, record.getMessage().upper(), hasattr(record, 'aws_request_id'))\n"
        "use('%(aws_request_id)s'), root.addHandler(subclass(logging.Handler, emit=show)())"
    )
    function, _ = invoke(configuration, "logging.error(secret); context.logger.info('seen')")
    expected = {f"root {SECRET.upper()} False", "function SEEN False", "wrapper READY False"}
    assert expected <= set(function.printed())


@pytest.mark.parametrize(
    "configuration",
    [
        "ours.addFilter(prefix)",
        "logging.getLogger('function').addFilter(prefix)",
        "logging.setLogRecordFactory(lambda *values: prefix(logging.LogRecord(*values)))",
    ],
)
def test_function_can_change_records_of_context_logger(invoke, configuration):
    function, _ = invoke(configuration, "context.logger.info('seen')")
    assert [record["message"] for record in list_records(function, "function")] == ["[shop] seen"]


@pytest.mark.parametrize("logger", ["root", "logging.getLogger('function')"])
def test_function_can_lower_the_level(invoke, logger):
    function, _ = invoke(f"{logger}.setLevel('DEBUG')", "context.logger.debug('seen')")
    assert [record["level"] for record in list_records(function, "function")] == ["debug"]


def test_extra_fields_can_have_any_name(invoke):
    extra = {"aws_request_id": "own", "reserved": 3, "name": "Ada"}
    function, _ = invoke("", f"context.logger.info('seen', extra={extra})")
    assert extra.items() <= list_records(function, "function")[0].items()
