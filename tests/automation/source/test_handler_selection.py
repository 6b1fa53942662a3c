"""What a file defines selects the handler, and a running function keeps its own."""

import json

from automation.source.entry_points import UnknownLanguage
from automation.source.handler_selection import select
from tests.automation.source.projects import JS, PY, code
from tests.automation.tables import cases, expect_error

PARSE, PARSE_JS = "def parse(logs): ...\n", "exports.parse = (logs) => logs;\n"
LAMBDA = "def lambda_handler(event, context): return parse(event)\n"
IMPORT = "from parser import parse\n"
HELPER, HELPER_JS = {"parser.py": PARSE}, {"parser.js": PARSE_JS}
HANDLER_TS = "import { decode } from './src';\nexport const handler = (event: any) => decode(event);"
SOURCE = {"src/index.ts": "const parse = (block: any) => [];\nexport { parse };"}
CONFIGURATION = {"rollup.config.base.mjs": "export const withDefaults = (options) => options;"}
LIBRARY = {"src/index.ts": "export * from './decode';", "src/decode.ts": "export const decode = () => 1;"}
LOCAL_RUN = "if __name__ == '__main__': main(1)\n"


def package(main, build=None):
    return {"package.json": json.dumps({"main": main, "scripts": {"build": build} if build else {}})}


def selected(files, **options):
    handler = select(code(files), **options).handler
    return f"{handler.entry} {handler.function}".strip()


@cases(
    helper=(HELPER | {"handler.py": IMPORT + PY}, "handler.py"),
    any_name=(HELPER | {"app.py": PY}, "app.py"),
    source_folder=(HELPER | {"src/app.py": PY}, "src/app.py"),
    subfolder=(HELPER | {"app/handler.py": IMPORT + PY}, "app/handler.py"),
    script_in_subfolder=(
        HELPER_JS | {"lib/index.js": f"require('../parser');{JS}"},
        "lib/index.js",
    ),
    other_language=(HELPER | {"index.js": JS}, "index.js"),
    go=(HELPER | {"a.go": "package a\nfunc Handler(event any) {}"}, "a.go"),
    byte_order_mark=(HELPER | {"handler.py": f"\ufeff{PY}"}, "handler.py"),
    utf_16=(HELPER | {"handler.py": PY.encode("utf-16")}, "handler.py"),
    syntax_error=(HELPER | {"handler.py": "def handler(event)\n  pass"}, "handler.py"),
    script_syntax_error=(HELPER_JS | {"app.mjs": "export const handler = (e => {"}, "app.mjs"),
    imported_fallback=(HELPER | {"app.py": IMPORT + LAMBDA}, "app.py lambda_handler"),
    own_fallback=({"app.py": f"def main(): ...\n{LAMBDA}"}, "app.py lambda_handler"),
    two_fallbacks=(
        HELPER | {"main.py": f"{IMPORT}def handle(block): parse(block)"},
        "main.py handle",
    ),
    main=(HELPER_JS | package("lib/a.js") | {"lib/a.js": JS}, "lib/a.js"),
    default_export=(
        HELPER_JS
        | {"index.js": "const p = require('./parser');\nmodule.exports = (block) => p.parse(block)"},
        "index.js",
    ),
    library=(
        LIBRARY | package("dist/cjs/index.js", "rollup") | {"handler.ts": HANDLER_TS},
        "handler.ts",
    ),
    bundled_library=(
        LIBRARY | package("dist/lib.js", "rollup") | {"handler.ts": HANDLER_TS},
        "handler.ts",
    ),
    default_main=(SOURCE | package("index.js", "rollup -c"), "src/index.ts"),
    dockerfile=({"lambda_function.py": LAMBDA, "Dockerfile": ""}, "lambda_function.py"),
)
def test_definition_overrules_name(files, entry):
    assert selected(files) == entry


@cases(
    tie=({"parser.py": PY, "handler.py": PY}, "parser.py"),
    local_runner=(HELPER | {"main.py": f"{IMPORT}def main(path): parse(path)\n{LOCAL_RUN}"}, "parser.py"),
    trial_script=({"app.py": PY, "run.py": "from app import handler\nhandler({})"}, "app.py"),
    log_handler=(HELPER | {"log.py": "handler = logging.StreamHandler()"}, "parser.py"),
    signal_handler=(HELPER | {"stop.py": "def handler(signum, frame): ..."}, "parser.py"),
    own_helper=({"parser.py": f"import swaps\n{PARSE}", "swaps.py": "def handler(log): ..."}, "parser.py"),
    test=(HELPER | {"test_it.py": PY}, "parser.py"),
    vendored=(HELPER | {"library/handler.py": PY}, "parser.py"),
    example=(HELPER | {"examples/handler.py": IMPORT + PY}, "parser.py"),
    reexport=({"index.js": "module.exports = require('./app')", "app.js": JS}, "index.js"),
    built=(package("dist/bundle.js", "webpack") | {"src/app.ts": HANDLER_TS}, "dist/bundle.js"),
    built_into_top=(SOURCE | package("index.js", "esbuild --outfile=index.js"), "index.js"),
    unknown_main=(HELPER_JS | package("dist/bundle.js", "webpack"), "parser.js"),
    program=({"server.py": PARSE, "Dockerfile": ""}, "Dockerfile"),
    rejected_helper=({"parser.py": "def decode(log): ...", "handler.py": PY}, "handler.py"),
    rejected_configuration=(SOURCE | CONFIGURATION | package("index.js", "rollup -c"), "src/index.ts"),
    configuration_and_build=(SOURCE | CONFIGURATION | package("dist/index.js", "rollup -c"), "dist/index.js"),
    no_conventional_name=({"blocks.py": PARSE, "abi.py": ""}, "blocks.py"),
)
def test_misleading_files_are_not_selected(files, entry):
    assert selected(files) == entry


TRANSFER, TRANSFER_JS = {"transfer.py": PY}, {"transfer.js": "exports.handler = (event) => event.amount;"}
USES_TRANSFER, USES_TRANSFER_JS = f"import transfer\n{PARSE}", f"require('./transfer');\n{PARSE_JS}"
CALLS_HANDLER = "from transfer import handler\ndef parse(block): return [handler(each) for each in block]\n"
BY_MAIN = TRANSFER_JS | package("blocks.js") | {"blocks.js": USES_TRANSFER_JS}


@cases(
    direct=(TRANSFER | {"parser.py": USES_TRANSFER}, "parser.py"),
    indirect=(TRANSFER | {"parser.py": f"import a\n{PARSE}", "a.py": "import transfer"}, "parser.py"),
    relative=(TRANSFER | {"parser.py": f"from . import transfer\n{PARSE}"}, "parser.py"),
    package=(
        TRANSFER
        | {"parser.py": f"from lib import a\n{PARSE}", "lib/__init__.py": "from .b import a"}
        | {"lib/b.py": "from transfer import handler as a"},
        "parser.py",
    ),
    imported_by_name=(TRANSFER | {"parser.py": CALLS_HANDLER}, "parser.py parse"),
    imported_by_star=(TRANSFER | {"parser.py": CALLS_HANDLER.replace("handler", "*", 1)}, "parser.py parse"),
    imported_into_main=(TRANSFER | {"main.py": CALLS_HANDLER.replace("parse", "main")}, "main.py main"),
    reexported_parser=(TRANSFER | {"parser.py": "from a import parse", "a.py": USES_TRANSFER}, "parser.py"),
    runnable_parser=(TRANSFER | {"parser.py": USES_TRANSFER + LOCAL_RUN}, "parser.py"),
    runnable_main=(TRANSFER | {"main.py": USES_TRANSFER + LOCAL_RUN}, "main.py"),
    any_file_name=(TRANSFER | {"blocks.py": USES_TRANSFER}, "blocks.py"),
    helper_named_handler=({"parser.py": f"import handler\n{PARSE}", "handler.py": PY}, "parser.py"),
    helper_with_context=({"parser.py": USES_TRANSFER, "transfer.py": LAMBDA}, "parser.py"),
    cycle=({"parser.py": USES_TRANSFER, "transfer.py": f"from parser import ABI\n{PY}"}, "parser.py"),
    long_cycle=(
        {"parser.py": f"import a\n{PARSE}", "a.py": "import b", "b.py": f"import parser\n{PY}"},
        "parser.py",
    ),
    cycle_from_handler=({"parser.py": f"import app\n{PARSE}", "app.py": IMPORT + PY}, "app.py"),
    unrelated_cycle=(
        {"parser.py": f"import a, handler\n{PARSE}", "a.py": "import parser", "handler.py": PY},
        "parser.py",
    ),
    indirect_handler=(TRANSFER | {"app.py": f"import a\n{PY}", "a.py": "import transfer"}, "app.py"),
    local_runner=(TRANSFER | {"main.py": CALLS_HANDLER.replace("parse", "main") + LOCAL_RUN}, "transfer.py"),
    script=(TRANSFER_JS | {"parser.js": USES_TRANSFER_JS}, "parser.js"),
    default_export=(
        TRANSFER_JS
        | {"index.js": "require('./a'); module.exports = (b) => b", "a.js": "require('./transfer')"},
        "index.js",
    ),
    script_cycle=(
        {"parser.js": USES_TRANSFER_JS, "transfer.js": f"require('./parser'); JSON.parse('1');\n{JS}"},
        "parser.js",
    ),
    package_main=(BY_MAIN, "blocks.js"),
)
def test_parser_runs_instead_of_its_helper(files, entry):
    assert selected(files) == entry


@cases(
    (TRANSFER | {"parser.py": USES_TRANSFER}, "transfer.handler", 2, "transfer.py"),
    (TRANSFER | {"parser.py": CALLS_HANDLER.replace("handler", "*", 1)}, "parser.handler", 2, "parser.py"),
    (TRANSFER | {"parser.py": CALLS_HANDLER}, "parser.handler", 1, "parser.py"),
    (TRANSFER | {"parser.py": CALLS_HANDLER}, "parser.parse", 1, "parser.py parse"),
    (BY_MAIN, "transfer.handler", 2, "transfer.js"),
)
def test_redeployment_keeps_a_running_helper(files, running, version, entry):
    for _ in range(2):
        assert selected(files, running=running, version=version) == entry
        version = select(code(files), running=running, version=version).version


@cases(
    (HELPER | {"a.py": PY, "b.py": PY}, "for a.py, set `handler: a.handler`; for b.py"),
    ({"main.py": PY, "index.js": JS}, "are in different languages"),
    ({"package.json": '{"main": "lib/a.js",}', "lib/a.js": JS}, "package.json is not valid JSON: … line 1"),
    (
        {"a.py": PARSE, "b.py": "", "site/app.py": "app = Flask(1)", "site/requirements.txt": ""},
        "site/app.py",
    ),
    ({"handler.py.txt": PY, "README.md": ""}, "files found: README.md, handler.py.txt"),
)
def test_rejection_names_what_was_found(files, problem):
    with expect_error(problem, UnknownLanguage):
        select(code(files))


@cases(("handler.py", ""), ("Handler.py.txt", PY), ("handler.py", f"{IMPORT}def handlr(event): parse(event)"))
def test_helper_does_not_stand_in_for_an_unusable_handler(path, text):
    files, problem = code(HELPER | {path: text}), f"no handler was found in {path};"
    with expect_error(f"{problem} … to parser.parse", UnknownLanguage):
        select(files)


@cases("handler", "process")
def test_function_name_selects_the_file_that_defines_it(name):
    assert selected(HELPER | {"app.py": f"def {name}(event): ..."}, named=name) == "app.py"


@cases(
    (HELPER | {"handler.py": IMPORT + PY}, "parser.handler", "parser.py"),
    (HELPER | {"handler.py": PY}, "handler.handler", "handler.py"),
    ({"parser.py": PY, "handler.py": PY}, "handler.handler", "handler.py"),
    ({"parser.py": "A = 1", "handler.py": PY}, "parser.handler", "handler.py"),
    ({"a.py": PY, "b.py": f"import a\n{PY}"}, "a.handler", "a.py"),
    ({"app.py": PARSE + LAMBDA}, "app.handler", "app.py"),
    ({"app.py": LAMBDA, "Dockerfile": ""}, "Dockerfile", "Dockerfile"),
    (package("b.js") | {"a.js": JS, "b.js": JS}, "a.handler", "b.js"),
    (package("b.js") | {"a.js": JS, "b.js": PARSE_JS}, "a.handler", "a.js"),
    (SOURCE | package("index.js", "make"), "index.handler", "index.js"),
)
def test_existing_function_keeps_its_entry(files, running, entry):
    assert selected(files, running=running) == entry


async def test_reply_names_the_candidates_even_without_a_build(world):
    world.put(PARSE.encode())
    world.put(PY.encode(), "handler.py")
    first = world.start()
    world.complete(first)
    for reply in (first, world.start()):
        (note,) = reply.fields["notes"]
        assert "the entry point is handler.handler" in note
        assert "other candidates: parser.parse" in note


async def test_function_follows_its_handler_to_another_file(make_world):
    world = make_world()
    world.roll_out()
    world.put(PARSE.encode())
    world.put((IMPORT + LAMBDA).encode(), "app.py")
    world.roll_out()
    assert world.recorded.deployment.handler == "app.lambda_handler"


async def test_handler_in_a_subfolder_is_deployed_and_kept(make_world):
    world = make_world()
    world.put(PARSE.encode())
    for source in (IMPORT + PY, PY):
        world.put(source.encode(), "app/handler.py")
        world.roll_out()
        assert world.recorded.deployment.handler == "app.handler.handler"


@cases(
    fallback=(HELPER_JS, "dist/index.js", JS),
    handler=({"parser.js": JS}, "dist/index.js", JS),
    bundle=(HELPER_JS, "dist/index.js", JS + " " * 2**20),
    python=(HELPER, "app/handler.py", PY),
)
def test_note_names_an_unselected_handler_in_a_subfolder(files, path, text):
    selection = select(code(files | {path: text}))
    assert selection.handler.entry in files
    assert selection.notes[0].count(f".handler in {path}") == 1


def test_build_output_is_not_another_candidate():
    assert select(code({"index.ts": HANDLER_TS, "dist/index.js": JS})).notes == ()
