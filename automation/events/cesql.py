"""CloudEvents SQL 1.0: expressions over an event's attributes.

An expression is compiled once into a function of the event. In the specification, every expression returns
a value even if it has errors. Here, an error is an exception that carries that value. As in the
specification's grammar, `NOT` binds tighter than comparisons, so `NOT (a = b)` needs its parentheses.

Tenants write the expressions, and one event loop evaluates them all. Their depth is therefore limited, and so
are the characters that they process: a short expression could otherwise build a string of any length.
"""

import re
from collections.abc import Callable, Mapping
from contextvars import ContextVar
from functools import partial
from typing import Any, Final, NamedTuple

from automation.events.filter_inputs import SOURCE, UnknownAttribute, match_any_alias

Value = bool | int | str
Attributes = Mapping[str, Any]
Expression = Callable[[Attributes], Value]
"""Returns the value for an event. Raises EvaluationError."""

MAX_INTEGER: Final = 2**31 - 1
"""Largest integer."""
_MAX_DEPTH: Final = 100
"""Maximum nesting of parentheses and operators. A list of logical or arithmetic terms is one level."""
MAX_CHARACTERS: Final = 4_000_000
"""Maximum number of characters that are read, built and compared within `with_budget`."""
_remaining_characters: Final = ContextVar[list[int] | None]("remaining_characters", default=None)


class InvalidExpression(ValueError):
    """The text is not a valid expression, or names an unknown function."""


class EvaluationError(Exception):
    """The expression failed for this event. `kind` is the error name in the specification."""

    def __init__(self, kind: str, value: Value) -> None:
        super().__init__(kind)
        self.kind = kind
        self.value = value
        """The value that the expression returns despite the error."""


class TooExpensive(Exception):
    """The evaluation was stopped, so its result is unknown."""


class _Token(NamedTuple):
    kind: str
    text: str
    at: int


_TOKENS: Final = re.compile(
    r"""\s+
    | (?P<integer>[0-9]+)(?![A-Za-z0-9_])
    | (?P<text>'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*")
    | (?P<name>[A-Za-z0-9_]+)
    | (?P<sign>!=|<>|>=|<=|[-+*/%=<>(),])""",
    re.VERBOSE | re.DOTALL,
)
_SUBSTRING_PATTERN: Final = re.compile(r"%+([^%_\\]+)%+")
_PROBE_LENGTH: Final = 8
_KEYWORDS: Final = frozenset({"AND", "OR", "XOR", "NOT", "LIKE", "IN", "EXISTS"})
_ZERO_VALUES: Final[Mapping[type, Value]] = {bool: False, int: 0, str: ""}
"""The zero value of each type."""


def compile_expression(text: str) -> Expression:
    """Compile an expression. Raises InvalidExpression with the position of the error."""
    parser = _Parser(text)
    expression = parser.expression(0)
    if parser.current.kind != "end":
        raise parser.syntax_error("an operator")
    return expression


def evaluates_true(expression: Expression, event: Attributes) -> bool:
    """Return whether the expression evaluates to true for an event, without errors. Raises TooExpensive."""
    try:
        return with_budget(expression, event) is True
    except EvaluationError:
        return False


def with_budget(evaluate: Callable[[Attributes], Value], event: Attributes) -> Value:
    """Call a function whose expressions share one budget of MAX_CHARACTERS. Raises TooExpensive."""
    token = _remaining_characters.set(_remaining_characters.get() or [MAX_CHARACTERS])
    try:
        return evaluate(event)
    finally:
        _remaining_characters.reset(token)


def _spend(characters: int) -> None:
    if remaining := _remaining_characters.get():
        remaining[0] -= characters
        if remaining[0] < 0:
            raise TooExpensive(f"the expressions process more than {MAX_CHARACTERS:,} characters")


def _tokenize(text: str) -> list[_Token]:
    tokens, position = [], 0
    while position < len(text):
        match = _TOKENS.match(text, position)
        if match is None:
            raise InvalidExpression(
                f"unexpected {text[position : position + 20]!r} at character {position + 1}"
            )
        if kind := match.lastgroup:
            lexeme = match[0]
            if kind == "name" and lexeme.upper() in _KEYWORDS:
                kind, lexeme = "sign", lexeme.upper()
            tokens.append(_Token(kind, lexeme, position))
        position = match.end()
    return [*tokens, _Token("end", "", position)]


_LOGIC, _COMPARISON, _SUM, _PRODUCT, _TEST, _UNARY = 1, 2, 3, 4, 5, 6
_PRECEDENCE: Final[Mapping[str, int]] = {
    **dict.fromkeys(("AND", "OR", "XOR"), _LOGIC),
    **dict.fromkeys(("=", "!=", "<>", ">=", "<=", "<", ">"), _COMPARISON),
    **dict.fromkeys("+-", _SUM),
    **dict.fromkeys("*/%", _PRODUCT),
    **dict.fromkeys(("LIKE", "IN", "NOT"), _TEST),
}
"""Precedence of the binary operators. `NOT` is the prefix of NOT LIKE and NOT IN."""


class _Parser:
    def __init__(self, text: str) -> None:
        self._tokens = _tokenize(text)
        self._next = 0
        self._depth = 0
        self._height = 0
        """Number of nested operations in what the current call of `expression` has parsed."""
        self._uncompared_sources = 0
        """Number of references to `source` that are not part of a complete comparison yet."""

    @property
    def current(self) -> _Token:
        return self._tokens[self._next]

    def syntax_error(self, expected: str) -> InvalidExpression:
        actual = repr(self.current.text[:40]) if self.current.text else "the end of the expression"
        return InvalidExpression(f"expected {expected} at character {self.current.at + 1}, found {actual}")

    def expression(self, min_precedence: int) -> Expression:
        self._depth += 1
        _check_depth(self._depth)
        sources_before, outer_height, self._height = self._uncompared_sources, self._height, 0
        left = self._parse_prefix()
        while (precedence := self._next_precedence()) and precedence >= min_precedence:
            if precedence == _LOGIC:
                left = _logic(left, self._parse_terms(precedence))
            elif precedence in (_SUM, _PRODUCT):
                left = _arithmetic(left, self._parse_terms(precedence))
            else:
                left = self._parse_infix(left, self._consume().text, precedence, sources_before)
            self._add_level()
        self._depth, self._height = self._depth - 1, max(outer_height, self._height)
        return left

    def _next_precedence(self) -> int:
        return _PRECEDENCE.get(self.current.text, 0) if self.current.kind == "sign" else 0

    def _add_level(self) -> None:
        """Count an operation. It nests its left operand, although the parser does not recurse for that."""
        self._height += 1
        _check_depth(self._height)

    def _parse_terms(self, precedence: int) -> list[tuple[str, Expression]]:
        """Parse the following operators of one precedence, each with its right operand."""
        terms = []
        while self._next_precedence() == precedence:
            terms.append((self._consume().text, self.expression(precedence + 1)))
        return terms

    def _consume(self, *texts: str) -> _Token:
        token = self.current
        if texts and (token.kind != "sign" or token.text not in texts):
            raise self.syntax_error(" or ".join(texts))
        self._next += 1
        return token

    def _at_symbol(self, text: str) -> bool:
        return self.current.kind == "sign" and self.current.text == text

    def _parse_prefix(self) -> Expression:
        token = self.current
        if token.kind == "sign" and token.text in ("NOT", "-"):
            self._consume()
            operand = self.expression(_UNARY)
            self._add_level()
            if token.text == "-":
                return _apply(lambda value: _check_int32(-value), (int,), 0, operand)
            return _apply(lambda value: not value, (bool,), False, operand)
        if self._at_symbol("("):
            self._consume()
            inner = self.expression(0)
            self._consume(")")
            return inner
        if self._at_symbol("EXISTS"):
            self._consume()
            name = self._parse_attribute()
            return lambda event: event.get(name) is not None
        if token.kind == "name":
            return self._parse_name()
        if token.kind not in ("integer", "text"):
            raise self.syntax_error("a value")
        self._consume()
        # Eleven digits are already too many, and `int` rejects thousands with another error.
        value = int(token.text.lstrip("0")[:11] or 0) if token.kind == "integer" else _unquote(token.text)
        if isinstance(value, int) and value > MAX_INTEGER + 1:
            raise InvalidExpression(f"{token.text[:40]} is too large for a 32-bit integer")
        return lambda _: value

    def _parse_name(self) -> Expression:
        """Parse true, false, an attribute or a function call."""
        name = self.current.text
        if self._tokens[self._next + 1][:2] == ("sign", "("):
            return self._parse_call()
        if name.upper() in ("TRUE", "FALSE"):
            self._consume()
            return lambda _: name.upper() == "TRUE"
        attribute = self._parse_attribute()
        self._uncompared_sources += attribute == SOURCE

        def value(event: Attributes) -> Value:
            raw = event.get(attribute)
            if raw is None:
                raise EvaluationError("missingAttribute", False)
            if isinstance(raw, bool | int):
                return raw
            _spend(len(text := str(raw)))
            return text

        return value

    def _parse_attribute(self) -> str:
        token = self.current
        if token.kind not in ("name", "integer") or "_" in token.text:
            raise self.syntax_error("an attribute name")
        self._consume()
        return token.text.lower()

    def _parse_call(self) -> Expression:
        name = self._consume().text.upper()
        arguments = self._parse_list(may_be_empty=True)
        self._add_level()
        for function in _FUNCTIONS.get(name, ()):
            types = function.types
            if function.repeats_last and len(arguments) >= len(types) - 1:
                types = (*types[:-1], *[types[-1]] * (len(arguments) - len(types) + 1))
            if len(types) == len(arguments):
                return _apply(function.run, types, function.zero, *arguments, explicit=True)
        hint = f"; available functions: {', '.join(sorted(_FUNCTIONS))}" if name not in _FUNCTIONS else ""
        raise InvalidExpression(f"unknown function {name[:40]} with {len(arguments)} argument(s){hint}")

    def _parse_list(self, *, may_be_empty: bool) -> list[Expression]:
        self._consume("(")
        items = [] if may_be_empty and self._at_symbol(")") else [self.expression(0)]
        while items and self._at_symbol(","):
            self._consume()
            items.append(self.expression(0))
        self._consume(")")
        return items

    def _parse_infix(
        self, left: Expression, operator_name: str, precedence: int, sources_before: int
    ) -> Expression:
        """Parse the rest of an operation. A test for equality also matches the aliases of the source."""
        if operator_name in ("NOT", "!=", "<>"):
            positive = self._consume("LIKE", "IN").text if operator_name == "NOT" else "="
            test = self._parse_infix(left, positive, precedence, sources_before)
            return _apply(lambda value: not value, (bool,), False, test)
        operation = self._parse_operation(left, operator_name, precedence)
        if operator_name in ("=", "LIKE", "IN") and self._uncompared_sources > sources_before:
            self._uncompared_sources = sources_before
            return match_any_alias(operation)
        return operation

    def _parse_operation(self, left: Expression, operator_name: str, precedence: int) -> Expression:
        if operator_name == "LIKE":
            if self.current.kind != "text":
                raise self.syntax_error("a quoted string")
            return _apply(_like(_unquote(self._consume().text)), (str,), False, left)
        if operator_name == "IN":
            return _in(left, self._parse_list(may_be_empty=False))
        return _comparison(operator_name, left, self.expression(precedence + 1))


def _check_depth(depth: int) -> None:
    if depth > _MAX_DEPTH:
        raise InvalidExpression(f"the expression is nested too deeply; allowed: {_MAX_DEPTH} levels")


def _apply(
    run: Callable[..., Value],
    types: tuple[type, ...],
    zero: Value,
    *operands: Expression,
    explicit: bool = False,
) -> Expression:
    """Return an expression that casts its operands and calls `run`. `zero` is its value on error.

    `explicit` is for functions, which also cast integers to booleans.
    """

    def evaluate(event: Attributes) -> Value:
        try:
            values = [operand(event) for operand in operands]
        except EvaluationError as failure:
            raise EvaluationError(failure.kind, zero) from None
        try:
            arguments = [
                cast(argument, kind, explicit=explicit) for argument, kind in zip(values, types, strict=True)
            ]
        except EvaluationError as failure:
            if explicit or types != (bool,):
                raise EvaluationError(failure.kind, zero) from None
            raise EvaluationError(failure.kind, run(False)) from None
        if explicit:
            _spend(sum(len(argument) for argument in arguments if isinstance(argument, str)))
        return run(*arguments)

    return evaluate


def cast(value: Value, kind: type, *, explicit: bool = False) -> Value:
    """Cast a value to a type, where `object` means any. Raises EvaluationError."""
    if kind is object or type(value) is kind:
        return value
    if kind is str:
        return str(value).lower() if isinstance(value, bool) else str(value)
    if kind is int:
        if isinstance(value, bool):
            return int(value)
        if isinstance(value, str) and re.fullmatch(r"[-+]?[0-9]{1,10}", value, re.ASCII):
            return _check_int32(int(value))
    elif isinstance(value, str) and value.lower() in ("true", "false"):
        return value.lower() == "true"
    elif isinstance(value, int) and explicit:
        return value != 0
    raise EvaluationError("cast", _ZERO_VALUES[kind])


def _check_int32(number: int) -> int:
    if not -MAX_INTEGER - 1 <= number <= MAX_INTEGER:
        raise EvaluationError("math", 0)
    return number


def _logic(first: Expression, terms: list[tuple[str, Expression]]) -> Expression:
    """Return a list of logical terms. As in the grammar, each operator applies to all that follows it."""
    operators, operands = [*(name for name, _ in terms), ""], [first, *(operand for _, operand in terms)]

    def evaluate(event: Attributes) -> Value:
        pending: list[bool | UnknownAttribute] = []  # the left sides of XOR, and unknown ones of AND
        for operand, operator_name in zip(operands, operators, strict=True):
            try:
                result = bool(cast(operand(event), bool))
            except EvaluationError as failure:
                raise EvaluationError(failure.kind, False) from None
            except UnknownAttribute as unknown:
                # For OR, the unknown operand could still fail, which would make the result false.
                if operator_name != "AND":
                    raise
                pending.append(unknown)
                continue
            if operator_name == "XOR":
                pending.append(result)
            elif result == (operator_name == "OR"):
                break
        for left in reversed(pending):
            if isinstance(left, bool):
                result = left != result
            elif result:
                raise left
        return result

    return evaluate


def _arithmetic(first: Expression, terms: list[tuple[str, Expression]]) -> Expression:
    def evaluate(event: Attributes) -> Value:
        try:
            result = first(event)
            for operator_name, operand in terms:
                second = operand(event)
                result = _ARITHMETIC[operator_name](cast(result, int), cast(second, int))
        except EvaluationError as failure:
            raise EvaluationError(failure.kind, 0) from None
        return result

    return evaluate


_COMPARISONS: Final[Mapping[str, Callable[[Any, Any], bool]]] = {
    "=": lambda x, y: x == y,
    "<": lambda x, y: x < y,
    "<=": lambda x, y: x <= y,
    ">": lambda x, y: x > y,
    ">=": lambda x, y: x >= y,
}


def _comparison(operator_name: str, left: Expression, right: Expression) -> Expression:
    compare, is_equality = _COMPARISONS[operator_name], operator_name == "="

    def evaluate(event: Attributes) -> Value:
        try:
            first, second = left(event), right(event)
            kind = type(second) if is_equality else int
            return compare(cast(first, kind), cast(second, kind))
        except EvaluationError as failure:
            raise EvaluationError(failure.kind, False) from None

    return evaluate


def _in(left: Expression, candidates: list[Expression]) -> Expression:
    def evaluate(event: Attributes) -> Value:
        try:
            needle = left(event)
            return any(cast(candidate(event), type(needle)) == needle for candidate in candidates)
        except EvaluationError as failure:
            raise EvaluationError(failure.kind, False) from None

    return evaluate


def _divide(x: int, y: int) -> int:
    if y == 0:
        raise EvaluationError("math", 0)
    return _check_int32(abs(x) // abs(y) * (1 if (x < 0) == (y < 0) else -1))


_ARITHMETIC: Final[Mapping[str, Callable[[Any, Any], Value]]] = {
    "+": lambda x, y: _check_int32(x + y),
    "-": lambda x, y: _check_int32(x - y),
    "*": lambda x, y: _check_int32(x * y),
    "/": _divide,
    "%": lambda x, y: x - _divide(x, y) * y,
}


def _like(text: str) -> Callable[[str], bool]:
    """Return the test for a LIKE pattern. Each part that follows a `%` is tried at every position."""
    if substring := _SUBSTRING_PATTERN.fullmatch(text):
        return partial(_contains, substring[1])
    pattern, width = _like_pattern(text), max(map(len, re.split(r"(?<!\\)%", text)[1:]), default=0)

    def matches(value: str) -> bool:
        _spend(len(value) * width)
        return pattern.fullmatch(value) is not None

    return matches


def _contains(substring: str, value: str) -> bool:
    """Only where the value has the substring's first characters can a search compare all of them."""
    _spend(len(value) + value.count(substring[:_PROBE_LENGTH]) * _PROBE_LENGTH * len(substring))
    return substring in value


def _like_pattern(text: str) -> re.Pattern[str]:
    """Compile a LIKE pattern. Atomic groups prevent backtracking between two `%` wildcards."""
    pieces = re.findall(r"\\[%_]|%+|_|[^%_\\]+|\\", text)
    segments = [""]
    for piece in pieces:
        if piece[0] == "%":
            segments.append("")
        else:
            segments[-1] += (
                "." if piece == "_" else re.escape(piece[-1] if piece in (r"\%", r"\_") else piece)
            )
    first, *others = segments
    if not others:
        return re.compile(first, re.DOTALL)
    *middle, last = others
    return re.compile(first + "".join(f"(?>.*?{segment})" for segment in middle) + f".*{last}", re.DOTALL)


def _unquote(text: str) -> str:
    return text[1:-1].replace(f"\\{text[0]}", text[0])


class _Function(NamedTuple):
    types: tuple[type, ...]
    zero: Value
    run: Callable[..., Value]
    repeats_last: bool = False
    """Whether the last argument may be repeated any number of times."""


def _absolute(number: int) -> int:
    if -number > MAX_INTEGER:
        raise EvaluationError("math", MAX_INTEGER)
    return abs(number)


def _join(separator: str, *texts: str) -> str:
    _spend(len(separator) * len(texts))
    return separator.join(texts)


def _left(text: str, length: int) -> str:
    if length < 0:
        raise EvaluationError("functionEvaluation", text)
    return text[:length]


def _right(text: str, length: int) -> str:
    if length < 0:
        raise EvaluationError("functionEvaluation", text)
    return text[-length:] if length else ""


def _substring(text: str, position: int, length: int = MAX_INTEGER) -> str:
    """Return a substring. The first character is 1 and the last is -1. Position 0 is empty."""
    if length < 0 or abs(position) > len(text):
        raise EvaluationError("functionEvaluation", "")
    if position == 0:
        return ""
    start = position - 1 if position > 0 else len(text) + position
    return text[start : start + length]


_FUNCTIONS: Final[Mapping[str, tuple[_Function, ...]]] = {
    "INT": (_Function((int,), 0, lambda value: value),),
    "BOOL": (_Function((bool,), False, lambda value: value),),
    "STRING": (_Function((str,), "", lambda value: value),),
    "IS_INT": (_Function((object,), False, lambda value: _can_cast(value, int)),),
    "IS_BOOL": (_Function((object,), False, lambda value: _can_cast(value, bool)),),
    "ABS": (_Function((int,), 0, _absolute),),
    "LENGTH": (_Function((str,), 0, len),),
    "CONCAT": (_Function((str,), "", lambda *texts: "".join(texts), repeats_last=True),),
    "CONCAT_WS": (_Function((str, str), "", _join, repeats_last=True),),
    "LOWER": (_Function((str,), "", str.lower),),
    "UPPER": (_Function((str,), "", str.upper),),
    "TRIM": (_Function((str,), "", str.strip),),
    "LEFT": (_Function((str, int), "", _left),),
    "RIGHT": (_Function((str, int), "", _right),),
    "SUBSTRING": (_Function((str, int), "", _substring), _Function((str, int, int), "", _substring)),
}


def _can_cast(value: Value, kind: type) -> bool:
    try:
        cast(value, kind, explicit=True)
    except EvaluationError:
        return False
    return True
