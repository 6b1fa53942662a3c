"""Static analysis of handler code: Go handlers, signatures, and what a handler expects of its events.

The module has no side effects.
"""

import posixpath
import re
from typing import Final

from automation.source import handler_files, nodejs_modules, python_applications
from automation.source.code import CHUNK_BYTES, Code
from automation.source.go_files import imports_of
from automation.source.handler_files import (
    DEFAULT_HANDLER,
    GO_NAMES,
    GO_STRINGS_AND_COMMENTS,
    strip_python_literals,
)
from automation.source.limits import invalid_source_error
from automation.source.nodejs_syntax import Outline
from components.manifests.function import WEB

_GO_APP: Final = r"""^func[ \t]+{0}\((?:\w+[ \t]+http\.ResponseWriter\b
        | \)[ \t]*\*?(?:http|mux|chi|gin|echo)\.[A-Z]\w*[ \t]*\{{)
    | ^var[ \t]+{0}[ \t]*(?:=[ \t]*)?\*?(?:http|mux|chi|gin|echo)\.
        (?:Handler|ServeMux|New|Default\(|Router|Engine|FileServer)"""
"""Matches a name that is an http.Handler, has its parameters, or returns one."""


def has_go_event_handler(code: Code, entry: str) -> bool:
    """Return whether the package of a Go file has a handler for events."""
    return not go_application(code, entry) and any(
        handler_files.defines(code, path, DEFAULT_HANDLER) for path in _go_package_files(code, entry)
    )


def _go_package_files(code: Code, entry: str) -> list[str]:
    return handler_files.sources(code, entry.removesuffix(posixpath.basename(entry)), (".go",))


def go_application(code: Code, entry: str, handler_name: str = "") -> str:
    """Return the name of the web application in the package of a Go file, or "" if it has none."""
    text = "\n".join(code.text(path) for path in _go_package_files(code, entry))
    names = (handler_name, handler_name[0].upper() + handler_name[1:]) if handler_name else GO_NAMES
    name = next(
        (
            candidate
            for candidate in names
            if re.search(rf"(?m)^(?:func|var)[ \t]+{re.escape(candidate)}\b", text)
        ),
        "",
    )
    return (
        name if name and re.search(_GO_APP.format(re.escape(name)), text, re.MULTILINE | re.VERBOSE) else ""
    )


# Rejects handlers that the runtime wrapper could not call, before an image is built.
#
# The wrappers inspect the loaded function and are authoritative. This check rejects only what is certain from
# the text of the handler's file: a name that occurs once, with plain parameters.

PYTHON_HANDLER_NAMES: Final = python_applications.HANDLER_NAMES
NODEJS_HANDLER_NAMES: Final = nodejs_modules.HANDLER_NAMES
_PYTHON_HINT: Final = "define `def handler(event):` or `def handler(event, context):`"
_NODEJS_HINT: Final = "export `function handler(event)` or `function handler(event, context)`"
_GO_HINT: Final = "define `func Handler(ctx context.Context, event map[string]any) (map[string]any, error)`"
_SIGNATURE_RULE: Final = "a handler receives the event and, optionally, the context"

_ARGUMENT_TOKEN: Final = re.compile(r"""[(){}\[\],'"`#<]|/[/*]""")
"""Argument separators, and the starts of strings, comments and generic types."""


def validate_signature(code: Code, entry: str, handler: str) -> None:
    """Raise InvalidEvent if the entry file certainly has no function that can be called as the handler."""
    if handler.startswith(WEB) or entry not in code or code.members[entry].size > CHUNK_BYTES:
        return
    text, name = code.text(entry), handler.rpartition(".")[2]
    check = {"py": _python_signature_problem, "go": _go_signature_problem}.get(entry.rpartition(".")[2])
    if problem := check(text, name) if check else _nodejs_signature_problem(code, entry, name):
        raise invalid_source_error([f"{entry} {problem}"])


def _python_signature_problem(text: str, name: str) -> str:
    text = handler_files.strip_python_literals(text)
    if handler_files.DYNAMIC_NAMES.search(text):
        return ""
    names = dict.fromkeys((name, *PYTHON_HANDLER_NAMES))
    if not re.search(rf"\b(?:{'|'.join(names)})\b", text):
        return f"defines none of the functions {', '.join(names)}; {_PYTHON_HINT}"
    defined = re.search(rf"^(?:async[ \t]+)?def[ \t]+{name}[ \t]*\(", text, re.MULTILINE)
    may_be_rebound = re.search(r"^@", text, re.MULTILINE) or len(re.findall(rf"\b{name}\b", text)) > 1
    arguments = None if may_be_rebound or not defined else _parse_arguments(text, defined.end())
    if arguments is None:
        return ""
    keywords = next(
        (number for number, argument in enumerate(arguments) if argument[0] == "*"),
        len(arguments),
    )
    positional = [argument for argument in arguments[:keywords] if argument != "/"]
    required = sum("=" not in argument for argument in positional)
    takes_any = any(re.match(r"\*\w", argument) for argument in arguments)
    if required > 2 or not (positional or takes_any):
        return f"defines {name} with {required} parameters; {_SIGNATURE_RULE}: {_PYTHON_HINT}"
    return ""


def _nodejs_signature_problem(code: Code, entry: str, name: str) -> str:
    outline = handler_files.outline_script(code, entry)
    if (
        outline.has_unknown_exports
        or outline.has_spread_exports
        or outline.has_errors
        or len(outline.exports) > 1
    ):
        return ""
    if not outline.exports:
        return f"exports nothing; {_NODEJS_HINT}"
    ((exported, value),) = outline.exports.items()
    if value.parameters is None or value.variable:  # A variable may get another value.
        return ""
    if exported not in (name, *NODEJS_HANDLER_NAMES):
        return f"exports only {exported}; set spec.runtime.handler to `module.{exported}`, or {_NODEJS_HINT}"
    if value.required > 2:
        return f"defines {exported} with {value.required} parameters; {_SIGNATURE_RULE}: {_NODEJS_HINT}"
    return ""


def _go_signature_problem(text: str, name: str) -> str:
    stripped = GO_STRINGS_AND_COMMENTS.sub("", text)
    defined = re.search(rf"^func[ \t]+{name}\(", stripped, re.MULTILINE)
    names = (_parse_arguments(stripped, defined.end()) if defined else None) or []
    if len(names) > 2:
        return f"defines {name} with {len(names)} parameters; {_SIGNATURE_RULE}: {_GO_HINT}"
    return ""


def _parse_arguments(text: str, start: int) -> list[str] | None:
    """Return the arguments of a function as written. Its opening bracket ends at `start`.

    Returns None if strings, comments or types may contain a comma or a bracket.
    """
    depth, names, offset = 0, [], start
    for match in _ARGUMENT_TOKEN.finditer(text, start):
        lexeme = match[0]
        if lexeme in "([{":
            depth += 1
        elif lexeme in ")]}" and depth:
            depth -= 1
        elif lexeme in ",)" and not depth:
            names.append(text[offset : match.start()].strip())
            offset = match.end()
            if lexeme == ")":
                return [name for name in names if name]
        elif lexeme not in ",":
            return None
    return None


# Detects handlers that read event attributes from their first argument, the legacy convention.
#
# Such a function starts with HANDLER_EVENT `mixed`. If the data has a field with the same name, the handler
# gets that field in this mode as well. So it is enough to find a name that data rarely has, or that a dict
# cannot have. Go's wrapper decides by the type of the argument.

_ATTRIBUTES: Final = "envelope|id|source|type|subject|time|data"
_ENVELOPE_PREFILTER: Final = re.compile(rf"source|envelope|\.(?:{_ATTRIBUTES})\b")
_UNTYPED: Final = r"(?:[ \t]*:[ \t]*(?:dict|Dict|Mapping|Any|object)\b[^,)=]*)?"
_WITHOUT_DEFAULT: Final = r"(?![ \t]*or\b)"
"""Every event has a source, so code that supplies a default for it reads a field of the data."""


def reads_envelope(code: Code, entry: str, handler: str) -> bool:
    """Return whether the handler clearly reads event attributes from its event argument."""
    if handler.startswith(WEB) or entry not in code or code.members[entry].size > CHUNK_BYTES:
        return False
    text, name = code.text(entry), handler.rpartition(".")[2]
    # Most files have none of these words, and searching for them is faster than parsing.
    if entry.endswith(".go") or not _ENVELOPE_PREFILTER.search(text):
        return False
    if entry.endswith(".py"):
        return _python_reads_envelope(text, re.escape(name))
    return _nodejs_reads_envelope(handler_files.outline_script(code, entry), name)


def _python_reads_envelope(text: str, name: str) -> bool:
    defined = re.search(
        rf"^(?:async[ \t]+)?def[ \t]+{name}[ \t]*\(\s*(\w+){_UNTYPED}\s*[,)]", text, re.MULTILINE
    )
    event = defined[1] if defined else ""
    attribute = re.compile(rf"(?<![\w.]){event}\.(?:{_ATTRIBUTES})\b(?!\s*\()")
    if not event or not (attribute.search(text) or _reads_source(text, event)) or _is_reassigned(text, event):
        return False
    return _reads_source(text, event) or attribute.search(strip_python_literals(text)) is not None


def _nodejs_reads_envelope(outline: Outline, name: str) -> bool:
    """Check the first argument of the named function, or of the default export."""
    function = outline.exports.get(name) or outline.exports.get("default")
    event = function.parameters[0] if function and function.parameters and not function.is_first_typed else ""
    is_read = {f"{event}.envelope", f"{event}.source"} & outline.members
    return bool(event and is_read) and event not in outline.assigned


def _is_reassigned(text: str, event: str) -> bool:
    """Return whether the argument is reassigned, for example to a model built from the data."""
    return re.search(rf"(?<![\w.]){event}[ \t]*(?::[ \t]*\w+[ \t]*)?=(?![=>])", text) is not None


def _reads_source(text: str, event: str) -> bool:
    access = rf"""(?<![\w.]){event}(?:\[|\.get\()\s*(['"])source\1\s*[\])]{_WITHOUT_DEFAULT}"""
    return re.search(access, text) is not None


# Detects code that was written for AWS Lambda, where an instance handles one invocation at a time.

_AWS_NAMES: Final = re.compile(
    r"\b(?:lambda_handler|lambdaHandler|aws_lambda_powertools|aws_lambda_typing|mangum|awsgi|serverless_wsgi"
    r"|apig_wsgi|awslambda|aws_request_id|awsRequestId|invoked_function_arn|invokedFunctionArn"
    r"|get_remaining_time_in_millis|getRemainingTimeInMillis|callbackWaitsForEmptyEventLoop)\b"
)
_AWS_GO_MODULE: Final = "github.com/aws/aws-lambda-go/"
_AWS_PACKAGES: Final = re.compile(
    r"aws-lambda|serverless-http|hono/aws-lambda|@aws-lambda-powertools/.*|@middy/.*|.*serverless-express"
    r"|@fastify/aws-lambda"
)


def is_aws_lambda_code(code: Code, entry: str, handler: str) -> bool:
    """Return whether an event handler's file uses the names or libraries of AWS Lambda."""
    if handler.startswith(WEB) or entry not in code:
        return False
    if entry.endswith(".go"):
        files = _go_package_files(code, entry)
        imports = (name for path in files for name in imports_of(code.text(path)))
        return handler.endswith(".main") or any(name.startswith(_AWS_GO_MODULE) for name in imports)
    if entry.endswith(".py"):
        text = strip_python_literals(code.text(entry))
        return posixpath.basename(entry) == "lambda_function.py" or bool(_AWS_NAMES.search(text))
    outline = handler_files.outline_script(code, entry)
    has_name = any(map(_AWS_NAMES.fullmatch, outline.names))
    return has_name or any(map(_AWS_PACKAGES.fullmatch, outline.specifiers))


_FORMAT_1_NAMES: Final = frozenset(
    {"httpMethod", "multiValueHeaders", "multiValueQueryStringParameters", "APIGatewayRestResolver"}
    | {"APIGatewayEvent", "APIGatewayProxyEvent", "APIGatewayProxyHandler", "APIGatewayProxyRequest"}
)
_FORMAT_2_NAMES: Final = frozenset(
    {"rawPath", "rawQueryString", "routeKey", "APIGatewayHttpResolver", "LambdaFunctionUrlResolver"}
    | {"APIGatewayProxyEventV2", "APIGatewayProxyHandlerV2", "APIGatewayV2HTTPRequest"}
)


def reads_payload_format_1(code: Code, entry: str, handler: str) -> bool:
    """Return whether an event handler uses names of API Gateway's payload format 1.0, and none of 2.0."""
    if handler.startswith(WEB) or entry not in code:
        return False
    is_go = entry.endswith(".go")
    text = "\n".join(map(code.text, _go_package_files(code, entry) if is_go else [entry]))
    if not any(name in text for name in _FORMAT_1_NAMES):
        return False
    if is_go or entry.endswith(".py"):
        literals = GO_STRINGS_AND_COMMENTS if is_go else handler_files.PYTHON_STRINGS_AND_COMMENTS
        # A string that is only a name may be a key. Comments and other strings are prose.
        source = literals.sub(lambda match: match[0] if match[0][1:-1].isidentifier() else " ", text)
        names = set(re.findall(r"\w+", source))
    else:
        outline = handler_files.outline_script(code, entry)
        names = outline.names | {member.rpartition(".")[2] for member in outline.members}
    return bool(names & _FORMAT_1_NAMES) and not names & _FORMAT_2_NAMES
