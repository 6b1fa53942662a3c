"""Functions whose handlers import AWS's SDKs for durable ones: deployed as such, unless told otherwise."""

import pytest

from kn_lambda.durable_functions import change_of
from kn_lambda.main import main
from kn_lambda.project_files import contents_of

PYTHON = "from aws_durable_execution_sdk_python import durable_execution as d\n\n@d\ndef handler(e, c): ...\n"
COMMONJS = (
    "const sdk = require('@aws/durable-execution-sdk-js');\nexports.handler = sdk.withDurableExecution(f);\n"
)
MODULE = "import { withDurableExecution } from '@aws/durable-execution-sdk-js';\nexport const handler = f;\n"
PLAIN = {"py": "def handler(event): ...\n", "js": "exports.handler = () => 1;\n"}
TESTING = "from aws_durable_execution_sdk_python_testing import run\n"
BUILT = '{"main": "dist/index.js", "scripts": {"build": "tsc"}, "devDependencies": {"typescript": "5"}}'


@pytest.fixture
def folder(tmp_path):
    def write(files):
        for name, text in files.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(text)
        return tmp_path

    return write


@pytest.mark.parametrize(
    ("files", "handler", "found"),
    [
        pytest.param({"handler.py": PYTHON}, "", "handler.py", id="python"),
        pytest.param({"index.js": COMMONJS, "package.json": "{}"}, "", "index.js", id="commonjs"),
        pytest.param({"index.ts": MODULE, "package.json": "{}"}, "", "index.ts", id="typescript"),
        pytest.param({"src/index.ts": MODULE, "package.json": BUILT}, "", "src/index.ts", id="not built yet"),
        pytest.param(
            {"orders.py": PYTHON, "mail.py": PLAIN["py"]}, "orders.handler", "orders.py", id="named"
        ),
        pytest.param({"orders.py": PYTHON, "mail.py": PLAIN["py"]}, "mail.handler", "", id="beside another"),
        pytest.param(
            {"main.py": PLAIN["py"], "requirements.txt": "aws-durable-execution-sdk-python\n"},
            "",
            "",
            id="only listed",
        ),
        pytest.param({"main.py": TESTING + PLAIN["py"]}, "", "", id="another package"),
        pytest.param({"main.js": PLAIN["js"]}, "", "", id="none"),
    ],
)
def test_the_handlers_file_tells_or_one_that_it_imports(folder, files, handler, found):
    assert contents_of(folder(files), handler).durable == found


@pytest.mark.parametrize(
    ("spec", "file", "now", "added", "notice"),
    [
        ({}, "a.py", {}, {"durable": {}}, "a.py imports AWS's durable execution SDK"),
        ({}, "a.py", {"durable": {"retention_days": 3}}, {"durable": {"retention_days": 3}}, ""),
        ({"durable": {"retentionDays": 3}}, "a.py", {}, {}, ""),
        ({"durable": False}, "a.py", {}, {}, ""),
        ({}, "", {}, {}, ""),
        ({}, "", {"durable": {}}, {"durable": {}}, "stays durable"),
        ({"durable": {}}, "", {"durable": {}}, {}, ""),
    ],
)
def test_a_deployment_adds_only_what_nobody_has_said(spec, file, now, added, notice):
    found, told = change_of(spec, file, now)

    assert found == added
    assert notice in told
    assert bool(told) == bool(notice)


@pytest.mark.parametrize(
    "files", [{"handler.py": PYTHON}, {"parser.js": PLAIN["js"], "function.yaml": "spec: {durable: {}}"}]
)
def test_dev_says_where_a_durable_function_runs(folder, files, capsys):
    assert main(["dev", str(folder(files))]) == 2

    said = capsys.readouterr().err
    assert "is durable, and its runs are kept by a platform" in said
    assert "kn-lambda run" in said
