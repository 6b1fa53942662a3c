"""Filters of events in the dialects of CloudEvents' Subscriptions API, as Knative's Triggers have them. Pure.

An attribute that an event does not have never matches. The service and the local broker both filter by these.
"""

import functools
import re
from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple

# CloudEvents SQL 1.0: expressions over an event's attributes.
#
# An expression is compiled once, into functions of the event. The specification has every expression return a
# value, errors or not; here an error is an exception that has the value with it. As in the specification's
# grammar `NOT` binds closer than comparisons: `NOT (a = b)` needs its parentheses.

Value = bool | int | str
Attributes = Mapping[str, Any]
Expression = Callable[[Attributes], Value]
"""Returns the value for an event. Raises Failure."""

MOST: Final = 2**31 - 1
"""Largest integer."""
_DEEPEST: Final = 100
"""Parentheses and operators inside one another."""


class InvalidExpression(ValueError):
    """The text is no expression, or names a function that there is not."""


class Failure(Exception):
    """The expression failed for this event: `kind` is the specification's name of the error."""

    def __init__(self, kind: str, value: Value) -> None:
        super().__init__(kind)
        self.kind = kind
        self.value = value
        """What the expression returns all the same."""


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
_WORDS: Final = frozenset({"AND", "OR", "XOR", "NOT", "LIKE", "IN", "EXISTS"})
_TYPE_NAMES: Final[Mapping[type, Value]] = {bool: False, int: 0, str: ""}
"""Types with their values where there is no other."""


def compiled(text: str) -> Expression:
    """Return the function of an expression. Raises InvalidExpression, which says where it is wrong."""
    parser = _Parser(text)
    found = parser.expression(0)
    if parser.here.kind != "end":
        raise parser.wrong("an operator")
    return found


def holds(expression: Expression, event: Attributes) -> bool:
    """Return whether an event passes: the value is true, without any error."""
    try:
        return expression(event) is True
    except Failure:
        return False


def _scan(text: str) -> list[_Token]:
    tokens, at = [], 0
    while at < len(text):
        match = _TOKENS.match(text, at)
        if match is None:
            raise InvalidExpression(f"unexpected {text[at : at + 20]!r} at character {at + 1}")
        if kind := match.lastgroup:
            said = match[0]
            if kind == "name" and said.upper() in _WORDS:
                kind, said = "sign", said.upper()
            tokens.append(_Token(kind, said, at))
        at = match.end()
    return [*tokens, _Token("end", "", at)]


_LOGIC, _COMPARISON, _SUM, _PRODUCT, _TEST, _UNARY = 1, 2, 3, 4, 5, 6
_POWERS: Final[Mapping[str, int]] = {
    **dict.fromkeys(("AND", "OR", "XOR"), _LOGIC),
    **dict.fromkeys(("=", "!=", "<>", ">=", "<=", "<", ">"), _COMPARISON),
    **dict.fromkeys("+-", _SUM),
    **dict.fromkeys("*/%", _PRODUCT),
    **dict.fromkeys(("LIKE", "IN", "NOT"), _TEST),
}
"""How closely operators between two expressions bind; `NOT` stands there before LIKE and IN."""


class _Parser:
    def __init__(self, text: str) -> None:
        self._tokens = _scan(text)
        self._next = 0
        self._depth = 0

    @property
    def here(self) -> _Token:
        return self._tokens[self._next]

    def wrong(self, wanted: str) -> InvalidExpression:
        found = repr(self.here.text) if self.here.text else "the end of the expression"
        return InvalidExpression(f"expected {wanted} at character {self.here.at + 1}, found {found}")

    def expression(self, least: int) -> Expression:
        self._depth += 1
        if self._depth > _DEEPEST:
            raise InvalidExpression("the expression is nested too deeply")
        left = self._beginning()
        while self.here.kind == "sign" and (power := _POWERS.get(self.here.text, 0)) and power >= least:
            left = self._continued(left, self._taken().text, power)
        self._depth -= 1
        return left

    def _taken(self, *texts: str) -> _Token:
        token = self.here
        if texts and (token.kind != "sign" or token.text not in texts):
            raise self.wrong(" or ".join(texts))
        self._next += 1
        return token

    def _is(self, text: str) -> bool:
        return self.here.kind == "sign" and self.here.text == text

    def _beginning(self) -> Expression:
        token = self.here
        if token.kind == "sign" and token.text in ("NOT", "-"):
            self._taken()
            operand = self.expression(_UNARY)
            if token.text == "-":
                return _applied(lambda value: _within(-value), (int,), 0, operand)
            return _applied(lambda value: not value, (bool,), False, operand)
        if self._is("("):
            self._taken()
            inner = self.expression(0)
            self._taken(")")
            return inner
        if self._is("EXISTS"):
            self._taken()
            name = self._attribute()
            return lambda event: event.get(name) is not None
        if token.kind == "name":
            return self._named()
        if token.kind not in ("integer", "text"):
            raise self.wrong("a value")
        self._taken()
        value: Value = int(token.text) if token.kind == "integer" else _unquoted(token.text)
        if isinstance(value, int) and value > MOST + 1:
            raise InvalidExpression(f"{token.text} is too large for a 32-bit integer")
        return lambda _: value

    def _named(self) -> Expression:
        """Read true, false, an attribute, or the call of a function."""
        name = self.here.text
        if self._tokens[self._next + 1][:2] == ("sign", "("):
            return self._call()
        if name.upper() in ("TRUE", "FALSE"):
            self._taken()
            return lambda _: name.upper() == "TRUE"
        attribute = self._attribute()

        def value(event: Attributes) -> Value:
            found = event.get(attribute)
            if found is None:
                raise Failure("missingAttribute", False)
            return found if isinstance(found, bool | int) else str(found)

        return value

    def _attribute(self) -> str:
        token = self.here
        if token.kind not in ("name", "integer") or "_" in token.text:
            raise self.wrong("an attribute name")
        self._taken()
        return token.text.lower()

    def _call(self) -> Expression:
        name = self._taken().text.upper()
        arguments = self._list(may_be_empty=True)
        for function in _FUNCTIONS.get(name, ()):
            types = function.types
            if function.repeats_last and len(arguments) >= len(types) - 1:
                types = (*types[:-1], *[types[-1]] * (len(arguments) - len(types) + 1))
            if len(types) == len(arguments):
                return _applied(function.run, types, function.zero, *arguments, explicit=True)
        there = f"; available functions: {', '.join(sorted(_FUNCTIONS))}" if name not in _FUNCTIONS else ""
        raise InvalidExpression(f"unknown function {name} with {len(arguments)} argument(s){there}")

    def _list(self, *, may_be_empty: bool) -> list[Expression]:
        self._taken("(")
        found = [] if may_be_empty and self._is(")") else [self.expression(0)]
        while found and self._is(","):
            self._taken()
            found.append(self.expression(0))
        self._taken(")")
        return found

    def _continued(self, left: Expression, sign: str, power: int) -> Expression:
        if sign == "NOT":
            test = self._continued(left, self._taken("LIKE", "IN").text, power)
            return _applied(lambda value: not value, (bool,), False, test)
        if sign == "LIKE":
            if self.here.kind != "text":
                raise self.wrong("a quoted string")
            pattern = _pattern(_unquoted(self._taken().text))
            return _applied(lambda text: pattern.fullmatch(text) is not None, (str,), False, left)
        if sign == "IN":
            return _in(left, self._list(may_be_empty=False))
        # Operators of logic join what is right of them first, as the grammar has it.
        right = self.expression(power if power == _LOGIC else power + 1)
        if power == _LOGIC:
            return _logic(sign, left, right)
        if power == _COMPARISON:
            return _comparison(sign, left, right)
        return _applied(_ARITHMETIC[sign], (int, int), 0, left, right)


def _applied(
    run: Callable[..., Value],
    types: tuple[type, ...],
    zero: Value,
    *operands: Expression,
    explicit: bool = False,
) -> Expression:
    """Return the expression that casts its operands and passes them on; `zero` is its value after an error.

    `explicit` is for functions, which also make truth values of integers.
    """

    def value(event: Attributes) -> Value:
        try:
            found = [operand(event) for operand in operands]
        except Failure as failure:
            raise Failure(failure.kind, zero) from None
        try:
            given = [cast(each, kind, explicit=explicit) for each, kind in zip(found, types, strict=True)]
        except Failure as failure:
            if explicit or types != (bool,):
                raise Failure(failure.kind, zero) from None
            raise Failure(failure.kind, run(False)) from None
        return run(*given)

    return value


def cast(value: Value, kind: type, *, explicit: bool = False) -> Value:
    """Return a value as another type; `object` is any. Raises Failure."""
    if kind is object or type(value) is kind:
        return value
    if kind is str:
        return str(value).lower() if isinstance(value, bool) else str(value)
    if kind is int:
        if isinstance(value, bool):
            return int(value)
        if isinstance(value, str) and re.fullmatch(r"[-+]?[0-9]{1,10}", value, re.ASCII):
            return _within(int(value))
    elif isinstance(value, str) and value.lower() in ("true", "false"):
        return value.lower() == "true"
    elif isinstance(value, int) and explicit:
        return value != 0
    raise Failure("cast", _TYPE_NAMES[kind])


def _within(number: int) -> int:
    if not -MOST - 1 <= number <= MOST:
        raise Failure("math", 0)
    return number


def _logic(sign: str, left: Expression, right: Expression) -> Expression:
    def value(event: Attributes) -> Value:
        try:
            first = cast(left(event), bool)
            if (sign, first) in (("AND", False), ("OR", True)):
                return first
            second = cast(right(event), bool)
        except Failure as failure:
            raise Failure(failure.kind, False) from None
        return first != second if sign == "XOR" else second

    return value


_COMPARED: Final[Mapping[str, Callable[[Any, Any], bool]]] = {
    "=": lambda x, y: x == y,
    "!=": lambda x, y: x != y,
    "<>": lambda x, y: x != y,
    "<": lambda x, y: x < y,
    "<=": lambda x, y: x <= y,
    ">": lambda x, y: x > y,
    ">=": lambda x, y: x >= y,
}


def _comparison(sign: str, left: Expression, right: Expression) -> Expression:
    compare, is_equality = _COMPARED[sign], sign in ("=", "!=", "<>")

    def value(event: Attributes) -> Value:
        try:
            first, second = left(event), right(event)
            kind = type(second) if is_equality else int
            return compare(cast(first, kind), cast(second, kind))
        except Failure as failure:
            raise Failure(failure.kind, False) from None

    return value


def _in(left: Expression, among: list[Expression]) -> Expression:
    def value(event: Attributes) -> Value:
        try:
            wanted = left(event)
            return any(cast(each(event), type(wanted)) == wanted for each in among)
        except Failure as failure:
            raise Failure(failure.kind, False) from None

    return value


def _divided(x: int, y: int) -> int:
    if y == 0:
        raise Failure("math", 0)
    return _within(abs(x) // abs(y) * (1 if (x < 0) == (y < 0) else -1))


_ARITHMETIC: Final[Mapping[str, Callable[[Any, Any], Value]]] = {
    "+": lambda x, y: _within(x + y),
    "-": lambda x, y: _within(x - y),
    "*": lambda x, y: _within(x * y),
    "/": _divided,
    "%": lambda x, y: x - _divided(x, y) * y,
}


def _pattern(text: str) -> re.Pattern[str]:
    """Return the pattern of LIKE. What is between two `%` is tried once, so that no text takes long."""
    pieces = re.findall(r"\\[%_]|%+|_|[^%_\\]+|\\", text)
    found = [""]
    for piece in pieces:
        if piece[0] == "%":
            found.append("")
        else:
            found[-1] += "." if piece == "_" else re.escape(piece[-1] if piece in (r"\%", r"\_") else piece)
    first, *others = found
    if not others:
        return re.compile(first, re.DOTALL)
    *middle, last = others
    return re.compile(first + "".join(f"(?>.*?{each})" for each in middle) + f".*{last}", re.DOTALL)


def _unquoted(text: str) -> str:
    return text[1:-1].replace(f"\\{text[0]}", text[0])


class _Function(NamedTuple):
    types: tuple[type, ...]
    zero: Value
    run: Callable[..., Value]
    repeats_last: bool = False
    """Whether the last argument may be there any number of times."""


def _absolute(number: int) -> int:
    if -number > MOST:
        raise Failure("math", MOST)
    return abs(number)


def _left(text: str, length: int) -> str:
    if length < 0:
        raise Failure("functionEvaluation", text)
    return text[:length]


def _right(text: str, length: int) -> str:
    if length < 0:
        raise Failure("functionEvaluation", text)
    return text[-length:] if length else ""


def _substring(text: str, begin: int, length: int = MOST) -> str:
    """Return a part; the first character is 1, the last one -1, and there is nothing at 0."""
    if length < 0 or abs(begin) > len(text):
        raise Failure("functionEvaluation", "")
    if begin == 0:
        return ""
    at = begin - 1 if begin > 0 else len(text) + begin
    return text[at : at + length]


_FUNCTIONS: Final[Mapping[str, tuple[_Function, ...]]] = {
    "INT": (_Function((int,), 0, lambda value: value),),
    "BOOL": (_Function((bool,), False, lambda value: value),),
    "STRING": (_Function((str,), "", lambda value: value),),
    "IS_INT": (_Function((object,), False, lambda value: _casts(value, int)),),
    "IS_BOOL": (_Function((object,), False, lambda value: _casts(value, bool)),),
    "ABS": (_Function((int,), 0, _absolute),),
    "LENGTH": (_Function((str,), 0, len),),
    "CONCAT": (_Function((str,), "", lambda *texts: "".join(texts), repeats_last=True),),
    "CONCAT_WS": (_Function((str, str), "", lambda between, *texts: between.join(texts), repeats_last=True),),
    "LOWER": (_Function((str,), "", str.lower),),
    "UPPER": (_Function((str,), "", str.upper),),
    "TRIM": (_Function((str,), "", str.strip),),
    "LEFT": (_Function((str, int), "", _left),),
    "RIGHT": (_Function((str, int), "", _right),),
    "SUBSTRING": (_Function((str, int), "", _substring), _Function((str, int, int), "", _substring)),
}


def _casts(value: Value, kind: type) -> bool:
    try:
        cast(value, kind, explicit=True)
    except Failure:
        return False
    return True


# The dialects.

Filter = Callable[[Attributes], bool]

_SQL: Final = ("cesql", "sql")
"""As Knative calls it, and as the Subscriptions API does."""
_MANY: Final = ("all", "any")
_PLAIN: Final[Mapping[str, Callable[[str, str], bool]]] = {
    "exact": str.__eq__,
    "prefix": str.startswith,
    "suffix": str.endswith,
}
DIALECTS: Final = (*_PLAIN, *_MANY, "not", *_SQL)


class InvalidFilter(ValueError):
    """The text says where a filter is wrong, and what is allowed."""


def dialect(given: Any) -> Filter:
    """Return the filter of an expression of the Subscriptions API. Raises InvalidFilter."""
    if not isinstance(given, Mapping) or len(given) != 1:
        raise InvalidFilter(f"a filter must be an object with one of the keys {', '.join(DIALECTS)}")
    ((name, inner),) = given.items()
    if name in _PLAIN:
        return _plain(name, inner)
    if name in _MANY:
        if not isinstance(inner, list) or not inner:
            raise InvalidFilter(f"{name} must be a list of filters")
        parts = [dialect(each) for each in inner]
        return all_of(parts) if name == "all" else lambda event: any(part(event) for part in parts)
    if name == "not":
        part = dialect(inner)
        return lambda event: not part(event)
    if name in _SQL:
        return _sql(name, inner)
    raise InvalidFilter(f"unknown filter {str(name)[:40]}; allowed: {', '.join(DIALECTS)}")


def _plain(name: str, wanted: Any) -> Filter:
    if not isinstance(wanted, Mapping) or not wanted:
        raise InvalidFilter(f"{name} must map attributes to values, such as {name}: {{type: order.paid}}")
    for attribute, value in wanted.items():
        if not _is_attribute(attribute):
            raise InvalidFilter(
                f"{name}: {str(attribute)[:40]!r} is not a valid attribute name; allowed: a-z and 0-9"
            )
        if not isinstance(value, str) or not value:
            raise InvalidFilter(f"{name}.{attribute} must be a non-empty string")
    return all_of([_compared(attribute, _PLAIN[name], value) for attribute, value in wanted.items()])


def _compared(attribute: str, compare: Callable[[str, str], bool], value: str) -> Filter:
    return lambda event: attribute in event and compare(_text(event[attribute]), value)


def _sql(name: str, text: Any) -> Filter:
    if not isinstance(text, str):
        raise InvalidFilter(f"{name} must be a string with a CloudEvents SQL expression")
    try:
        return functools.partial(holds, compiled(text))
    except InvalidExpression as error:
        raise InvalidFilter(f"{name}: {error}") from error


def all_of(parts: list[Filter]) -> Filter:
    """Return the filter of events that match each of these."""
    if len(parts) == 1:
        return parts[0]

    def matches(event: Attributes) -> bool:
        for part in parts:  # noqa: SIM110 - `all` takes several times as long, for each filter and event
            if not part(event):
                return False
        return True

    return matches


def _is_attribute(name: Any) -> bool:
    return isinstance(name, str) and name.isascii() and name.isalnum() and name == name.lower()


def _text(value: Any) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)
