"""Scripts that Node.js would reject or misread are compiled or rejected before they run."""

from automation.source.typescript import Compilation, choose_compilation, needs_decorator_metadata
from tests.automation.source.projects import JS, code, context
from tests.automation.tables import cases, expect_error

USING = "function read() { using file = open(); }"


@cases(
    ("interface Transfer { n: number }\nexport default Transfer;", "24", True),
    ("type wei = bigint;\nexport { wei as amount };", "24", True),
    ("/** Units. */ namespace Units { export const wei = 1; }", "24", True),
    ("/** Files. */ import fs = require('node:fs');", "24", True),
    (USING, "22", True),
    ("for (using file of files) {}", "22", True),
    (USING, "24", False),
    ("class Transfer {}\nexport default Transfer;", "24", False),
    ("const Wei = 1;\ntype Wei = number;\nexport default Wei;", "24", False),
    ("declare namespace Units { const wei: number }", "24", False),
    ("const a = 1; // using a namespace Units {", "22", False),
)
def test_compiles_what_nodejs_rejects(source, version, is_compiled):
    files = code({"handler.ts": f"{source}\nexport const handler = () => 1;\n"})

    compilation = choose_compilation(files, "handler.ts", f"node:{version}-slim", {})

    assert (compilation is not Compilation.NONE) == is_compiled


@cases(
    ('{"compilerOptions": {"emitDecoratorMetadata": true,},}', True),
    ('\ufeff{"extends": "./base"}', True),
    ('{"compilerOptions": {\n// "emitDecoratorMetadata": true\n}}', False),
    ("", False),
)
def test_reads_tsconfig_as_the_compiler_does(text, is_needed):
    files = {"tsconfig.json": text, "base.json": '{"compilerOptions": {"emitDecoratorMetadata": true}}'}

    assert needs_decorator_metadata(code(files)) == is_needed


@cases(
    ("index.js", "index.js is not UTF-8 text (byte 5); save it as UTF-8"),
    ("lib/names.ts", "lib/names.ts is not UTF-8"),
    ("names.json", "names.json is not UTF-8"),
    ("unused.json", ""),
    ("public/old.js", ""),
)
def test_rejects_script_whose_strings_would_be_garbled(path, problem):
    files = {"index.js": f"require('./names');{JS}", path: f"'café';{JS}".encode("cp1252")}

    with expect_error(problem):
        context(files)
