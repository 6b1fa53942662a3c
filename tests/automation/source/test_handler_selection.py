"""One table selects the handler among a project's entry functions."""

import json
import re

from hypothesis import given, settings
from hypothesis import strategies as st

from automation.errors import InvalidEvent
from automation.source.entry_points import UnknownLanguage
from automation.source.handler_selection import select
from automation.source.handler_signatures import validate_signature
from tests.automation.source.projects import JS, PY, code
from tests.automation.tables import cases, expect_error

PARSE, PARSE_JS = "def parse(logs): ...\n", "exports.parse = (logs) => logs;\n"
LAMBDA = "def lambda_handler(event, context): return parse(event)\n"
IMPORT = "from parser import parse\n"
HELPER, HELPER_JS = {"parser.py": PARSE}, {"parser.js": PARSE_JS}
BLOCKS = {"blocks.py": PARSE}
TRANSFER, TRANSFER_JS = {"transfer.py": PY}, {"transfer.js": JS}
CALLS_HANDLER = "from transfer import handler\ndef parse(block): return [handler(each) for each in block]\n"
HANDLER_TS = "import { decode } from './src';\nexport const handler = (event: any) => decode(event);"
SOURCE = {"src/index.ts": "const parse = (block: any) => [];\nexport { parse };"}
CONFIGURATION = {"rollup.config.base.mjs": "export const withDefaults = (options) => options;"}
LIBRARY = {"src/index.ts": "export * from './decode';", "src/decode.ts": "export const decode = () => 1;"}
LARGE = "# handler\n" + "ABI = 1\n" * 130_000


def package(main, build=None):
    return {"package.json": json.dumps({"main": main, "scripts": {"build": build} if build else {}})}


def go(*names, package="a"):
    return f"package {package}\n" + "".join(f"func {name}(event any) {{}}\n" for name in names)


def selected(files, **options):
    handler = select(code(files), **options).handler
    return f"{handler.entry} {handler.function}".strip()


@cases(
    any_file_name=({"app.py": f"import decode\n{PY}", "decode.py": PARSE}, "app.py"),
    unimported_fallback=(
        {"blocks.py": PARSE, "abi.py": "", "test_it.py": "import blocks"},
        "blocks.py parse",
    ),
    fallback_with_helpers=({"blocks.py": f"import parser\n{PARSE}", "parser.py": ""}, "blocks.py parse"),
    script_beside_conventional_file=({"main.py": PY, "backfill.py": "def main(argv): ..."}, "main.py"),
    only_source_file=({"blocks.py": PARSE, "test_it.py": PY}, "blocks.py parse"),
    package_main=(package("lib/a.js") | {"lib/a.js": PARSE_JS, "b.js": PARSE_JS}, "lib/a.js parse"),
    handler_beside_fallback=({"app.py": f"def main(path): ...\n{LAMBDA}"}, "app.py lambda_handler"),
    alias=({"app.py": f"{PY}lambda_handler = handler", "a.py": ""}, "app.py lambda_handler"),
    alias_of_fallback=({"app.py": f"{PARSE}handler = parse", "a.py": ""}, "app.py"),
    default_alias=({"a.mjs": "export function parse(b) {}\nexport default parse"}, "a.mjs parse"),
    default_export=({"index.js": "module.exports = (block) => block"}, "index.js default"),
    main_without_parameters=(HELPER | {"main.py": f"{IMPORT}def main(): parse(1)"}, "parser.py parse"),
    trial_script=({"app.py": PY, "run.py": "from app import handler\nhandler({})"}, "app.py"),
    trial_in_main=({"app.py": PY, "main.py": "from app import handler\ndef main(): handler({})"}, "app.py"),
    library_function=({"main.py": "from dateutil.parser import parse\ndef handle(e): ..."}, "main.py handle"),
    log_handler=(HELPER | {"log.py": "handler = Rich()\nlog.addHandler(handler)"}, "parser.py parse"),
    signal_handler=({"parser.py": f"{PARSE}def handler(a, b): ...\nsignal(1, handler)"}, "parser.py parse"),
    example=(HELPER | {"examples/handler.py": IMPORT + PY}, "parser.py parse"),
    vendored=({"app.py": PY, "library/handler.py": PY}, "app.py"),
    no_function_in_parser=({"parser.py": "def decode(log): ...", "handler.py": PY}, "handler.py"),
    byte_order_mark=({"app.py": f"\ufeff{PY}", "main.py": ""}, "app.py"),
    utf_16=({"app.py": PY.encode("utf-16"), "main.py": ""}, "app.py"),
    syntax_error=({"app.py": "def handler(event)\n  pass", "main.py": ""}, "app.py"),
    script_syntax_error=({"app.mjs": "export const handler = (e => {", "index.js": ""}, "app.mjs"),
    after_large_files=({"a.py": LARGE, "b.py": LARGE, "z.py": LAMBDA + LARGE}, "z.py lambda_handler"),
    barrel=({"index.ts": "export * from './a'", "a.ts": "", "handler.ts": HANDLER_TS}, "handler.ts"),
    build_output=({"index.ts": HANDLER_TS, "dist/index.js": JS}, "index.ts"),
    default_main=(SOURCE | CONFIGURATION | package("index.js", "rollup -c"), "src/index.ts parse"),
    built=(SOURCE | CONFIGURATION | package("dist/index.js", "rollup -c"), "dist/index.js parse"),
    built_into_top=(SOURCE | package("index.js", "esbuild --outfile=index.js"), "index.js parse"),
    go=({"a.go": go("Parse"), "b.go": go("Handler")}, "b.go Handler"),
    go_unexported=({"a.go": go("Handle", "parse")}, "a.go Handle"),
    dockerfile=(
        {"lambda_function.py": LAMBDA, "a.py": "", "Dockerfile": ""},
        "lambda_function.py lambda_handler",
    ),
    program=({"server.py": PARSE, "Dockerfile": ""}, "Dockerfile"),
)
def test_only_entry_function_runs(files, entry):
    assert selected(files) == entry


@cases(
    direct=(HELPER | {"handler.py": IMPORT + PY}, "handler.py"),
    indirect=(TRANSFER | {"app.py": f"import a\n{PY}", "a.py": "import transfer"}, "app.py"),
    aws_name=(HELPER | {"app.py": IMPORT + LAMBDA}, "app.py lambda_handler"),
    subfolder=(HELPER | {"app/handler.py": IMPORT + PY}, "app/handler.py"),
    script=(HELPER_JS | {"lib/index.js": f"require('../parser');{JS}"}, "lib/index.js"),
    passed_on=({"main.py": "set_up()\nfrom app import handler", "app.py": PY}, "main.py"),
    passed_on_by_star=({"main.py": "from app import *", "app.py": PY}, "main.py"),
    passed_on_by_script=({"index.js": "module.exports = require('./app')", "app.js": JS}, "index.js"),
    library=(LIBRARY | package("dist/lib.js", "rollup") | {"handler.ts": HANDLER_TS}, "handler.ts"),
    bundle=(package("dist/bundle.js", "webpack") | {"src/app.ts": HANDLER_TS}, "dist/bundle.js"),
)
def test_handler_that_imports_the_others_runs(files, entry):
    assert selected(files) == entry


@cases(
    two_handlers=({"parser.py": PY, "handler.py": PY}, "parser.handler handler.handler"),
    old_copy=(HELPER | {"parser_old.py": PY}, "parser.parse parser_old.handler"),
    two_fallbacks=(HELPER | {"main.py": f"{IMPORT}def main(block): ..."}, "parser.parse main.main"),
    two_fallbacks_in_a_file=({"a.py": f"{PARSE}def main(path): ..."}, "a.parse a.main"),
    two_handlers_in_a_file=({"a.py": PY + LAMBDA}, "a.handler a.lambda_handler"),
    calls_imported_handler=(TRANSFER | {"parser.py": CALLS_HANDLER}, "parser.parse transfer.handler"),
    calls_by_star=(
        TRANSFER | {"parser.py": CALLS_HANDLER.replace("handler", "*", 1)},
        "parser.parse transfer.handler",
    ),
    calls_handler_of_a_package=(
        {"parser.py": CALLS_HANDLER, "transfer/__init__.py": PY},
        "parser.parse parser.handler",
    ),
    fallback_imports_handler=(
        TRANSFER | {"blocks.py": f"import transfer\n{PARSE}"},
        "blocks.parse transfer.handler",
    ),
    cycle=(
        {"parser.py": f"import transfer\n{PARSE}", "transfer.py": f"from parser import ABI\n{PY}"},
        "parser.parse transfer.handler",
    ),
    subfolder=(HELPER | {"library/handler.py": PY}, "parser.parse library.handler.handler"),
    large_bundle=(HELPER_JS | {"dist/index.js": JS + " " * 2**20}, "parser.parse dist/index.handler"),
    default_export=(
        TRANSFER_JS | {"index.js": "const a = require('./transfer'); module.exports = (b) => a.handler(b)"},
        "index.default transfer.handler",
    ),
    wrapped_default_export=(
        HELPER_JS | {"index.js": "const a = require('./parser'); module.exports = wrap((b) => a.parse(b))"},
        "index.default parser.parse",
    ),
    used_fallback=({"main.py": "from a import parse\ndef run(b): parse(b)", "a.py": PARSE}, "a.parse"),
    languages=(HELPER | {"index.js": JS}, "parser.parse index.handler"),
    go=({"a.go": go("Handle", "parse", package="main")}, "a.Handle a.parse"),
    unrelated_handler=(BLOCKS | {"errors.py": PY}, "blocks.parse errors.handler"),
    unrelated_script=({"blocks.js": PARSE_JS, "errors.js": JS}, "blocks.parse errors.handler"),
    unrelated_in_src=({"src/blocks.py": PARSE, "src/errors.py": PY}, "blocks.parse errors.handler"),
    imported_by_a_script=(
        BLOCKS | {"errors.py": PY, "run.py": "import blocks"},
        "blocks.parse errors.handler",
    ),
    imported_by_a_fallback=(
        BLOCKS | {"cli.py": "import blocks\ndef main(argv): ..."},
        "blocks.parse cli.main",
    ),
    handler_is_only_passed_on=(
        BLOCKS | TRANSFER | {"main.py": "from transfer import handler"},
        "blocks.parse main.handler transfer.handler",
    ),
    script_beside_unknown_function=(
        {"parser.py": "def run(b): ...", "cli.py": "def main(a): ..."},
        "cli.main",
    ),
)
def test_anything_else_is_rejected_with_settings_that_work(files, expected):
    try:
        listed = [selected(files)]
    except UnknownLanguage as error:
        listed = re.findall(r"set `handler: (.*?)`", str(error))

    assert sorted(listed) == sorted(expected.split())
    for setting in listed:
        assert select(code(files), named=setting).handler.name_for_wrapper(files) == setting


HANDLER_JS = "function handler(log) {}\nexports.handler = handler;\n"
HANDLER_MJS = "export const handler = (log) => log;\n"
HANDLER_GO = go("Handler")
PADDING = "\n" * 300_000


@cases(
    call=("a.py", f"{PY}def parse(b): return [handler(log) for log in b]"),
    argument=("a.py", f"{PY}def main(b): return list(map(handler, b))"),
    indirect=("a.py", f"{PY}class A:\n  def run(self, b): handler(b)\ndef parse(b): A().run(b)"),
    table=("a.py", f"{PY}ALL = dict(log=handler)\ndef parse(b): ALL['log'](b)"),
    filled_table=("a.py", f"{PY}ALL = []\nALL.append(handler)\ndef parse(b): ALL[0](b)"),
    comprehension=("a.py", f"{PY}ALL = {{}}\nALL[0] = [handler for t in T]\ndef parse(b): ALL[0][0](b)"),
    loop=("a.py", f"{PY}ALL = dict()\nfor t in TOPICS: ALL[t] = handler\ndef parse(b): ALL[0](b)"),
    default=("a.py", f"{PY}def parse(b, handler=handler): handler(b)"),
    wrapper=("a.py", f"{PY}main = checked(handler)"),
    by_other_name=("a.py", f"{PY}lambda_handler = handler\ndef parse(b): handler(b)"),
    newer_syntax=("a.py", f"{PY}def parse[T](b: T): handler(b) $"),
    large=("a.py", f"{PY}{PADDING}def parse(b): handler(b)"),
    script=("a.js", f"{HANDLER_JS}exports.parse = (b) => b.map(handler)"),
    export=("a.js", f"{JS}exports.parse = (b) => module.exports.handler(b)"),
    method=("a.js", "module.exports = { handler(log) {}, parse(b) { this.handler(b) } }"),
    renamed=("a.mjs", "function one(l) {}\nconst parse = (b) => one(b);\nexport { one as handler, parse }"),
    default_export=("a.mjs", f"{HANDLER_MJS}export default withKey(handler)"),
    default_function=("a.mjs", f"{HANDLER_MJS}export default function run(b) {{ handler(b) }}"),
    script_table=(
        "a.ts",
        f"{HANDLER_MJS}const a = []; a.push(handler);\nexport const main = (b: B) => a[0](b)",
    ),
    local_copy=("a.js", f"{JS}exports.parse = (b) => {{ const handler = exports.handler; handler(b) }}"),
    imported=(
        "a.mjs",
        "import { handler } from 'b'; export { handler }; export const main = (b) => handler(b)",
    ),
    large_script=(
        "a.js",
        f"{JS}exports.parse = (b) => all(b);{PADDING}const all = (b) => exports.handler(b)",
    ),
    go=("a.go", f"{HANDLER_GO}func Parse(b any) {{ Handler(b) }}"),
    go_method=("a.go", f"{HANDLER_GO}func (a A) run() {{ Handler(a) }}\nfunc Parse(b A) {{ b.run() }}"),
    go_table=("a.go", f"{HANDLER_GO}var (\n\tall = []F{{Handler}}\n)\nfunc Parse(b any) {{ all[0](b) }}"),
)
def test_handler_that_another_entry_function_uses_is_ambiguous(path, text):
    with expect_error("has 2 possible entry points", UnknownLanguage):
        select(code({path: text}))


@cases(
    alias=("a.py", f"{PY}run = handler\nmain = run"),
    chained_alias=("a.py", "handler = main = wrap(decode)"),
    trial=("a.py", f"{PARSE}{PY}def main(): print(handler(1))\nif __name__ == '__main__': handler(1)"),
    top_level_trial=("a.py", f"def parse(b): print(b)\n{PY}print(handler(1))"),
    local_variable=("a.py", f"{PY}def parse(log):\n  handler = ALL[log]\n  handler(log)"),
    parameter=("a.py", f"{PY}def parse(log, handler): handler(log.handler, 'handler')"),
    large=("a.py", f"{PY}{PADDING}{PARSE}"),
    script_alias=("a.js", f"{JS}exports.main = exports.handler"),
    chain=("a.js", "exports.main = exports.handler = (b) => b"),
    default_alias=("a.mjs", f"{HANDLER_MJS}export const main = handler; export default handler"),
    wraps_fallback=("a.mjs", "export function main(b) {}\nexport const handler = wrap(main)"),
    object=(
        "a.js",
        "function parse(b) {}\nconst handler = (b) => parse(b);\nmodule.exports = { handler, parse }",
    ),
    script_variable=("a.js", f"exports.parse = (l) => {{ const handler = l.a; handler(l) }};\n{HANDLER_JS}"),
    script_parameter=("a.ts", f"{HANDLER_MJS}export const parse = (l: L, handler: H) => handler(l.handler)"),
    go_alias=("a.go", f"{HANDLER_GO}var Parse = Handler"),
    go_field=("a.go", f"{HANDLER_GO}func Parse(b slog.Handler) {{ _ = S{{Handler: b}} }} // Handler"),
)
def test_handler_that_no_other_entry_function_uses_runs(path, text):
    assert selected({path: text}) in (path, f"{path} Handler")


@cases(
    ({"parser.py": PY, "parser.js": JS}, "are in different languages"),
    ({"package.json": '{"main": "lib/a.js",}', "lib/a.js": JS}, "package.json is not valid JSON: … line 1"),
    (
        {"a.py": PARSE, "b.py": "", "site/app.py": "app = Flask(1)", "site/requirements.txt": ""},
        "site/app.py",
    ),
    ({f"a{number}.js": JS + " " * 2**17 for number in range(40)}, "too large to search"),
    ({"handler.py.txt": PY, "README.md": ""}, "files found: README.md, handler.py.txt"),
)
def test_rejection_names_what_was_found(files, problem):
    with expect_error(problem, UnknownLanguage):
        select(code(files))


@cases(("handler.py", ""), ("Handler.py.txt", PY), ("handler.py", f"{IMPORT}def handlr(event): parse(event)"))
def test_helper_does_not_stand_in_for_an_unusable_handler(path, text):
    with expect_error(f"no handler was found in {path}; … to parser.parse", UnknownLanguage):
        select(code(HELPER | {path: text}))


@cases(("handler.py", ""), ("app.py", "app.handler"))
def test_imported_handler_does_not_stand_in_for_a_mistyped_one(path, running):
    files = code(TRANSFER | {path: "import transfer\ndef handlr(block): ..."})

    with expect_error(f"no handler was found in {path}; … to transfer.handler", UnknownLanguage):
        select(files, running=running, version=select(code(TRANSFER)).version)


def test_helper_does_not_stand_in_for_a_running_handler_that_is_lost():
    version = select(code(HELPER | {"app.py": IMPORT + PY})).version

    with expect_error("no handler was found in app.py;", UnknownLanguage):
        select(
            code(HELPER | {"app.py": f"{IMPORT}def handlr(e): parse(e)"}),
            running="app.handler",
            version=version,
        )


@cases("handler", "process")
def test_function_name_selects_the_file_that_defines_it(name):
    assert selected(HELPER | {"app.py": f"def {name}(event): ..."}, named=name) == "app.py"


@cases(
    ({"parser.py": PY, "handler.py": PY}, "handler.handler", "handler.py"),
    (HELPER | {"handler.py": PY}, "parser.parse", "parser.py parse"),
    (HELPER | {"handler.py": PY}, "parser.handler", "parser.py parse"),
    (HELPER | {"handler.py": IMPORT + PY}, "parser.handler", "handler.py"),
    ({"blocks.py": PARSE, "abi.py": ""}, "blocks.parse", "blocks.py parse"),
    ({"parser.py": "A = 1", "handler.py": PY}, "parser.handler", "handler.py"),
    (TRANSFER | {"parser.py": CALLS_HANDLER}, "parser.handler", "parser.py"),
    (TRANSFER | {"parser.py": CALLS_HANDLER}, "parser.parse", "parser.py parse"),
    (TRANSFER | {"parser.py": CALLS_HANDLER}, "transfer.handler", "transfer.py"),
    (BLOCKS | {"errors.py": PY}, "errors.handler", "errors.py"),
    (BLOCKS | {"handler.py": PY}, "blocks.parse", "blocks.py parse"),
    ({"a.py": f"{PY}def parse(b): handler(b)"}, "a.handler", "a.py"),
    ({"a.py": f"{PY}def parse(b): handler(b)"}, "a.parse", "a.py parse"),
    ({"a.go": go("Handle", "Parse")}, "a.Parse", "a.go Parse"),
    ({"app.py": LAMBDA, "Dockerfile": ""}, "Dockerfile", "Dockerfile"),
    (SOURCE | package("index.js", "make"), "index.handler", "index.js parse"),
)
def test_running_function_decides_among_several(files, running, entry):
    assert selected(files, running=running) == entry


def test_note_names_what_a_running_function_does_not_run():
    (note,) = select(code(HELPER | {"handler.py": PY}), running="parser.parse").notes

    assert note.startswith("not run: handler.handler;")


@cases(("parser.handler", "parser.py"), ("parser.parse", "parser.py parse"))
def test_stored_revision_keeps_its_entry_whatever_the_table_says(running, entry):
    assert selected(HELPER | {"handler.py": IMPORT + PY}, running=running, is_stored=True) == entry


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


STEMS = ("parser", "main", "handler", "index", "app", "blocks", "erc20")
NAMES = ("handler", "lambda_handler", "main", "parse", "handle", "decode")
PARAMETERS = st.tuples(
    st.sampled_from(("event", "block", "data", "log", "argv", "signum", "self")),
    st.sampled_from(("context", "ctx", "frame", "options")),
)
MODULES = st.tuples(
    st.lists(st.sampled_from(NAMES), min_size=1, max_size=2, unique=True),
    st.lists(st.sampled_from(STEMS), max_size=2),
    st.integers(1, 2),
)


def write_module(suffix, module, parameters):
    names, imports, count = module
    arguments = ", ".join(parameters[:count])
    if suffix == ".py":
        lines = [f"import {stem}" for stem in imports] + [f"def {name}({arguments}): ..." for name in names]
    else:
        lines = [f"require('./{stem}');" for stem in imports]
        lines += [f"exports.{name} = ({arguments}) => 1;" for name in names]
    return "\n".join(lines)


def try_select(files):
    try:
        handler = select(code(files)).handler
        validate_signature(code(files), handler.entry, handler.function or "handler")
    except (UnknownLanguage, InvalidEvent):
        return None
    return handler.entry, handler.function


@settings(max_examples=300)
@given(
    suffix=st.sampled_from((".py", ".js")),
    project=st.dictionaries(st.sampled_from(STEMS), MODULES, min_size=1, max_size=3),
    parameters=st.lists(PARAMETERS, min_size=6, max_size=6),
    unrelated=st.tuples(st.sampled_from(("a", "old", "zz", *STEMS)), st.sampled_from(NAMES)),
)
def test_parameter_names_and_unrelated_files_never_select_another_entry(
    suffix, project, parameters, unrelated
):
    files, renamed = (
        {
            stem + suffix: write_module(suffix, project[stem], each)
            for stem, each in zip(project, names, strict=False)
        }
        for names in (parameters[:3], parameters[3:])
    )
    entry, (stem, name) = try_select(files), unrelated

    assert try_select(renamed) == entry

    is_related = stem in project or any(stem in imports for _, imports, _ in project.values())
    # In either order of adding them, `handler.py` runs beside a script with `main(argv)`.
    takes_over = entry and entry[1] in NAMES[2:] and stem in STEMS[:4] and not entry[0].startswith(STEMS[:4])
    if entry and not (is_related or takes_over):
        added = {stem + suffix: write_module(suffix, ([name], [], 1), parameters[0])}
        assert try_select(files | added) in (entry, None)
