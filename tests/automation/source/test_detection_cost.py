"""Detection costs no more than its input, and its own limits never reject valid code."""

import json
import sys
import tomllib
from collections import Counter
from unittest.mock import Mock, call

import pytest

from automation.source import handler_selection, manifest_files
from automation.source.code import Code, Member
from automation.source.entry_points import UnknownLanguage
from automation.source.limits import MAX_MANIFEST_BYTES, MAX_TEXT_BYTES
from automation.source.start_commands import find_start_command
from tests.automation.source.projects import JS, PY, code, context
from tests.automation.tables import cases, expect_error

GO = "package parser\n\nfunc Handler(event any) (any, error) { return 1, nil }\n"
GO_MOD = "module parser\n\ngo 1.26\n"
PACKAGE = {"app/handler.py": f"from app import util\n{PY}", "app/util.py": ""}


def stored(files):
    """Return code that is read from a store, and the number of reads of each file."""
    contents, reads = code(files), Counter()

    def read(members):
        for member in members:
            reads[member.place] += 1
            yield (contents[member.place],)

    return Code({path: Member(size=size, place=path) for path, size in contents.sizes.items()}, read), reads


def count_lines(files):
    """Return the lines of Python that run until a project is packed."""
    project, lines, previous = stored(files)[0], 0, sys.gettrace()

    def trace(*_):
        nonlocal lines
        lines += 1
        return trace

    sys.settrace(trace)
    try:
        handler_selection.select(project)
        context(project)
    finally:
        sys.settrace(previous)
    return lines


@cases(
    top_level_folders=lambda count: PACKAGE | {f"c{number}/abi.json": "" for number in range(count)},
    go_modules=lambda count: (
        {"a/go.mod": GO_MOD, "a/handler.go": GO} | {f"m{number}/go.mod": GO_MOD for number in range(count)}
    ),
    go_handlers=lambda count: {f"f{number}.go": GO for number in range(5 * count)} | {"handler.go": GO},
    workspace_members=lambda count: (
        {"index.js": JS, "package.json": '{"workspaces": ["*"]}'}
        | {f"m{number}/package.json": "{}" for number in range(count)}
    ),
    local_packages=lambda count: (
        {"index.js": JS, "package.json": json.dumps({"dependencies": {n: f"./m{n}" for n in range(count)}})}
        | {f"m{number}/index.js": f"require('{number}')" for number in range(count)}
    ),
    requirements_that_include_each_other=lambda count: (
        {"handler.py": PY, "requirements.txt": "-r 0.txt"}
        | {f"{number}.txt": f"-r {number + 1}.txt\n-r {number + 2}.txt\n-r 0.txt" for number in range(count)}
    ),
    star_imports=lambda count: {"handler.py": "from a import *\n" * count + PY, "a.py": "b = 1\n" * count},
)
def test_work_grows_linearly(create):
    count_lines(create(2))  # The first run imports modules and compiles patterns.

    assert count_lines(create(160)) < 4.5 * count_lines(create(40))


@cases(
    (json, {"index.js": JS, "package.json": '{"name": "a", "dependencies": {"b": "1"}}'}, "package.json"),
    (tomllib, {"a/handler.py": PY, "pyproject.toml": '[project]\nname = "a"'}, "pyproject.toml"),
)
def test_manifest_is_read_and_parsed_once(parser, files, manifest, monkeypatch):
    monkeypatch.setattr(manifest_files, parser.__name__, spy := Mock(wraps=parser))
    project, reads = stored(files)

    handler_selection.select(project)
    context(project)

    assert (spy.loads.call_args_list.count(call(files[manifest])), reads[manifest]) == (1, 1)


@cases(
    one_manifest=(
        {"index.js": JS, "package.json": " " * MAX_MANIFEST_BYTES + "{}"},
        "package.json has 1048578 bytes; the limit is 1048576",
    ),
    all_manifests=(
        {"index.js": JS, "package.json": '{"workspaces": ["*"]}'}
        | {f"m{number}/package.json": " " * (1_000_000 + number) + "{}" for number in range(5)},
        "m4/package.json and the other manifests exceed 4194304 bytes",
    ),
    dotted_key=({"handler.py": PY, "pyproject.toml": "a." * 100_000 + "a = 1"}, "more than 32 parts"),
    deep_toml=({"handler.py": PY, "pyproject.toml": "a = " + "[" * 5000}, "is not valid TOML"),
    long_integer=({"handler.py": PY, "pyproject.toml": "a = " + "1" * 5000}, "is not valid TOML"),
    procfile=({"handler.py": PY, "Procfile": "web: " + "a" * 20_000}, "Procfile exceeds the limit of 16384"),
)
def test_rejects_manifest_above_a_limit(files, problem):
    with expect_error(problem):
        context(files)


def test_stops_searching_applications_that_contain_each_other():
    chain = "a0 = Flask()\n" + "".join(f"a{number + 1} = a{number}\n" for number in range(5000))

    with pytest.raises(UnknownLanguage, match="too complex to search"):
        handler_selection.select(code({"app.py": chain}))


def test_nested_scripts_do_not_multiply():
    scripts = {name: ";".join([f"npm run {inner}"] * 100) for name, inner in (("start", "a"), "ab", "bc")}

    command = find_start_command(code({"package.json": json.dumps({"scripts": scripts})}))

    assert len(command.steps) < 2500
    assert command.last_words == ("npm", "run", "a")


FILLER = f"// {'generated ' * 100}\n" * 1000
FILLERS = range(MAX_TEXT_BYTES // len(FILLER) + 1)


@cases(
    branches=lambda: {
        "handler.py": "def handler(event):\n if event: return\n" + " elif event == 1: return 1\n" * 1000
    },
    go_bindings=lambda: (
        {"go.mod": GO_MOD, "handler.go": GO} | {f"c{n}.go": f"package parser\n{FILLER}" for n in FILLERS}
    ),
    data_beside_included_requirements=lambda: (
        {"handler.py": PY, "requirements.txt": "-r base.txt", "base.txt": "a==1"}
        | {f"{number}.csv": FILLER for number in FILLERS}
    ),
    large_lock_file=lambda: {"handler.py": PY, "pylock.toml": '[[packages]]\nname = "a"\n' * 100_000},
    unusual_tool_table=lambda: {"handler.py": PY, "pyproject.toml": "tool = 1"},
)
def test_builds_large_valid_code(create):
    assert context(stored(create())[0]).handler.lower() == "handler.handler"
