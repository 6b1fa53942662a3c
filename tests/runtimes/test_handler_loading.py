"""Tests how the handler is found, and which code is rejected at startup.

Go's handler is chosen before compilation; see tests/automation/source.
"""

import pytest

from tests.runtimes.conftest import by_language, only
from tests.runtimes.toolchains import write

FILE = {"python": "parser.py", "nodejs": "parser.js"}
LOADERS = {
    "loader.py": """
import sys

def handler(asked, context):
    handlers = sys.modules["knative-lambda.handlers"]
    before, sys.path[:0] = set(sys.modules), [asked["folder"]]
    try:
        return handlers.load(asked["wanted"], asked["folder"])(1, context)
    except handlers.HandlerError as error:
        return str(error)
    finally:
        del sys.path[0]
        for name in sys.modules.keys() - before:
            if name.partition(".")[0] not in sys.stdlib_module_names:
                del sys.modules[name]
""",
    "loader.js": """
const { HandlerError, load } = require('../wrapper/handlers');
const why = (error) => (error instanceof HandlerError ? error.message : 'an error that explains nothing');
exports.handler = ({ wanted, folder }) => load(wanted, folder).then(({ call }) => call(), why);
""",
}


def files_of(language, code):
    return code if isinstance(code, dict) else {FILE[language]: code}


@pytest.fixture
def load(common, language, tmp_path):
    """Loads files as startup does, in one shared process. Returns the handler's result or the error."""

    def loaded(code, wanted):
        folder = write(tmp_path / "code", files_of(language, code))
        event = {"folder": str(folder), "wanted": wanted or "parser.handler"}
        return common(LOADERS, HANDLER="loader.handler").send(event).result

    return loaded


RUN, HANDLER, MAIN = (f"def {name}(event): return __name__" for name in ("run", "handler", "main"))
PRICES = {"prices.py": "def tea(event): return 'prices'"}
EXPORTS_RUN, EXPORTS = "exports.run = () => 'called'", "exports.handler = () => 'called'"
MODULE = {"package.json": '{"type": "module"}'}


@by_language(
    "code, wanted, result",
    python=[
        (RUN, "run", "parser"),
        (MAIN, "", "parser"),
        ({"main.py": HANDLER}, "index.handler", "main"),
        ({"pkg/__init__.py": "", "pkg/jobs.py": RUN}, "pkg.jobs.run", "pkg.jobs"),
        ({"pkg/__init__.py": RUN}, "pkg.run", "pkg"),
        ({"lib/jobs/go.py": RUN}, "lib.jobs.go.run", "lib.jobs.go"),
        ({"lambda_function.py": "def lambda_handler(e, c): return 'aws'"}, "lambda_function.handler", "aws"),
        (PRICES | {"parser.py": "from .prices import tea as handler"}, "parser.handler", "prices"),
        ({"parser.py": "from . import handler", "__init__.py": HANDLER}, "", "_project"),
        (PRICES | {"shop/app.py": "from ..prices import tea"}, "shop.app.tea", "prices"),
        ("def handler(event, context=None): return context.parser_id", "", "p1"),
        ("def handler(event, ctx=None): return ctx.parser_id", "", "p1"),
        ("def handler(event, retries=3): return retries", "", 3),
        ("def handler(*args): return len(args)", "", 2),
        ("def handler(event, **options): return len(options)", "", 0),
        ("async def handler(event, context): return context.parser_id", "", "p1"),
        ("class H:\n  def __call__(self, event): return event\nhandler = H()", "", 1),
    ],
    nodejs=[
        (EXPORTS_RUN, "run", "called"),
        ({"main.js": EXPORTS}, "index.handler", "called"),
        ({"jobs/index.js": EXPORTS_RUN}, "jobs.run", "called"),
        ({"lib/jobs.cjs": EXPORTS_RUN}, "lib/jobs.run", "called"),
        ("exports.parse = () => 'called'", "parser.nope", "called"),
        ({"app.js": "exports.lambdaHandler = () => 'called'"}, "app.handler", "called"),
        ("module.exports = () => 'called'", "", "called"),
        ("module.exports = () => 'called'; module.exports.parse = () => 1", "parser.default", "called"),
        ({"parser.mjs": "export default () => 'called'"}, "", "called"),
        ({"parser.mjs": "export const handler = () => 'called'"}, "", "called"),
        ({"parser.js": "await 0; export const handler = () => 'called'", **MODULE}, "", "called"),
        ("exports.__esModule = true; exports.default = () => 'called'", "", "called"),
    ],
)
def test_finds_handler_and_matches_its_signature(load, code, wanted, result):
    assert load(code, wanted) == result


@only("python")
@pytest.mark.parametrize(
    ("files", "wanted", "module"),
    [
        ({"json.py": MAIN}, "json.run", "json"),
        ({"wrapper.py": RUN}, "wrapper.run", "wrapper"),
        ({"src/queue.py": "from shop.tea import run", "src/shop/tea.py": RUN}, "queue.run", "shop.tea"),
        ({"site-packages/shop/app.py": RUN}, "shop.app.run", "shop.app"),
    ],
)
def test_finds_module_in_src_or_site_packages(run, files, wanted, module):
    function = run(files, HANDLER=wanted)
    assert function.send({}).result == module
    warned = [record["found"] for record in function.records() if record["level"] == "warning"]
    assert warned == (["json.main"] if module == "json" else []), "of another function than the one named"


def importing(line):
    return {"parser.py": "import prices", "prices.py": line, "teas.py": "TEA = 3"}


OTHERS = "default, lambdaHandler; found work; rename one of them, or set spec.runtime.handler"


@by_language(
    "code, wanted, told",
    python=[
        ("def work(e): pass", "", "found work"),
        ({"other.py": ""}, "", "found other"),
        ("", "jobs.run", "no module jobs in the code folder; found parser"),
        ("def handler(): pass", "", "takes 0 arguments"),
        ("def handler(a, b, c): pass", "", "takes 3 arguments"),
        ("def handler(a, *, b): pass", "", "requires the keyword argument b"),
        ("def handler(event): yield 1", "", "is a generator"),
        ("async def handler(event): yield 1", "", "is a generator"),
        ("class handler:\n  def __init__(self, e): pass", "", "defines no function"),
        (importing("from .teas import TEA"), "", "line 1); use an absolute import: `from teas import TEA`"),
        (importing("from . import teas"), "", "(prices.py, line 1); use an absolute import: `import teas`"),
        ("print('done')", "", "parser defines no function; it appears to be a script"),
    ],
    nodejs=[
        ("exports.Tea = class {}; exports.work = () => 1", "", OTHERS),
        ("require('./nope')", "", "does the file exist"),
        ({"other.js": ""}, "", "found other.js; name the file parser.js, or set spec"),
        ("", "jobs.run", "no module jobs in the code folder"),
        ({"parser.js": "", "../outside.js": EXPORTS_RUN}, "../outside.run", "no module ../outside"),
        ("exports.handler = (e, c, done, more) => 1", "", "takes 4 arguments"),
        ("exports.handler = (req, res, next) => 1", "", "takes 3 arguments"),
        ("exports.handler = function* () {}", "", "is a generator"),
        ("exports.handler = class {}", "", "parser exports no function; it appears"),
        ({"parser.mjs": "import './own'", "own.js": ""}, "", "include its extension?"),
        ("throw 'bad'", "", "thrown: bad"),
    ],
)
def test_rejects_uncallable_handler_with_reason(load, code, wanted, told):
    assert told in load(code, wanted)


@by_language(
    "code, status, told",
    python=[
        ("import sys; sys.exit(3)", 78, "called sys.exit(3)"),
        ("import nope", 78, "No module named 'nope' (parser.py, line 1); is it in requirements.txt?"),
        ("def handler(:", 78, "SyntaxError"),
        ("1/0", 1, "ZeroDivisionError: division by zero (parser.py, line 1)"),
        ("eval('1 +')", 1, "SyntaxError: invalid syntax"),
    ],
    nodejs=[
        ("process.exit(3)", 78, "called process.exit(3)"),
        ("\nrequire('nope')", 78, "(parser.js, line 2); is it in package.json?"),
        ("exports.handler = (", 78, "SyntaxError"),
        ("throw new Error('bad')", 1, "Error: bad (parser.js, line 1)"),
        ("JSON.parse('<p>')", 1, "is not valid JSON"),
    ],
)
def test_exit_status_marks_permanent_startup_errors(launch, language, code, status, told):
    """Status 78 is permanent, so the platform does not wait for a restart. Status 1 may be transient."""
    exit_status, message = (function := launch(files_of(language, code))).fatal_error()
    assert (exit_status, told in message) == (status, True), message
    assert "Traceback" not in "".join(function.lines)


@only("nodejs")
def test_typescript_runs_if_node_supports_it(load):
    runs = load("exports.handler = () => !!process.features.typescript", "")
    outcome = load({"app.ts": "export const handler = (): string => 'called';"}, "app.handler")
    assert ("called" if runs else "app.ts is TypeScript, which requires Node.js 22.18 or later") in outcome


@only("nodejs")
@pytest.mark.parametrize(
    ("files", "location"),
    [
        ({"parser.mjs": "\nexport const handler = (;"}, "parser.mjs, line 2"),
        (MODULE | {"parser.js": "import './a é/b.js';", "a é/b.js": "\n\nlet = = 1;"}, "a é/b.js, line 3"),
        ({"parser.js": "require('./b');", "b.js": "\nlet = = 1;"}, "b.js, line 2"),
    ],
)
def test_syntax_error_has_its_file_and_line(load, files, location):
    assert f"({location})" in load(files, "")
