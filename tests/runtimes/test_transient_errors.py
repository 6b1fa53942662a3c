"""The errors of client libraries that are retried, in the shapes that those libraries give them."""

from tests.runtimes.conftest import by_language
from tests.runtimes.process import PERMANENT, TRANSIENT

PYTHON = """
from types import SimpleNamespace

def handler(error):
    fields = {**error, "code": lambda self: SimpleNamespace(name=error["code"])}
    base = type(error.get("base", "Base"), (Exception,), {})
    cause = type(error.get("name", "Failure"), (base,), fields)(error.get("message"))
    raise RuntimeError("wrapped") from cause
"""
NODEJS = """
exports.handler = (fields) => {
  throw new Error('wrapped', { cause: Object.assign(new Error(), fields) });
};
"""
GO = """
package parser

import "fmt"

type Failure struct {
	Message, State string
	StatusCode     int
	Code           int
	Marked         *bool `json:"retryable"`
}
type databaseError struct{ Failure }
type markedError struct{ Failure }

func (f Failure) Error() string          { return f.Message }
func (f Failure) ErrorCode() int         { return f.Code }
func (e databaseError) SQLState() string { return e.State }
func (e markedError) Retryable() bool    { return *e.Marked }

func Handler(failure Failure) error {
	var err error = &failure
	if failure.State != "" {
		err = databaseError{failure}
	} else if failure.Marked != nil {
		err = markedError{failure}
	}
	return fmt.Errorf("wrapped: %w", err)
}
"""
CODE = {
    "python": {"parser.py": PYTHON},
    "nodejs": {"parser.js": NODEJS},
    "go": {"parser.go": GO, "go.mod": "module parser\n"},
}


def aws(code, status=400):
    return {"Error": {"Code": code}, "ResponseMetadata": {"HTTPStatusCode": status}}


@by_language(
    "shape, field, transient, permanent",
    python=[
        ({"base": "DatabaseError"}, "sqlstate", "57P01", "23505"),
        ({"base": "DatabaseError"}, "pgcode", "08006", "08P01"),
        ({"base": "DatabaseError"}, "message", {"C": "40001"}, {"C": "42601"}),
        ({"base": "DatabaseError"}, "message", 1213, 1062),
        ({"base": "OperationalError"}, "message", "the database system is starting up", "no such table"),
        ({"base": "RedisError"}, "name", "ReadOnlyError", "ResponseError"),
        ({"base": "RpcError"}, "code", "UNAVAILABLE", "NOT_FOUND"),
        ({}, "response", aws("ThrottlingException"), aws("AccessDenied")),
        ({}, "response", aws("InternalError", 500), {"Error": "of another library"}),
        ({"headers": {}}, "http_status", 429, 402),
        ({}, "rpc_response", {"error": {"code": -32005}}, {"error": {"code": -32602}}),
        ({}, "message", {"code": -32005}, {"code": -32602}),
    ],
    nodejs=[
        ({}, "code", "57P01", "23505"),
        ({}, "original", {"code": "40P01"}, {"code": 40001}),
        ({"sqlState": "HY000"}, "errno", 1205, 1062),
        ({}, "message", "LOADING Redis is loading", "BUSYGROUP Consumer Group name already exists"),
        ({"details": ""}, "code", 14, 5),
        ({"$metadata": {"httpStatusCode": 400}}, "name", "ThrottlingException", "AccessDenied"),
        ({}, "$metadata", {"httpStatusCode": 503}, {"httpStatusCode": 404}),
        ({}, "code", "TIMEOUT", "CALL_EXCEPTION"),
        ({}, "error", {"code": -32005}, {"code": -32602}),
        ({}, "serverError", {"code": "ECONNREFUSED"}, {"code": "CERT_HAS_EXPIRED"}),
    ],
    go=[
        ({}, "state", "57P01", "23505"),
        ({}, "message", "ERROR: deadlock (SQLSTATE 40P01)", "ERROR: syntax (SQLSTATE 42601)"),
        ({}, "message", "Error 1213 (40001): Deadlock", "Error 1062 (23000): Duplicate"),
        ({}, "message", "READONLY You can't write", "WRONGTYPE Operation"),
        ({}, "message", "rpc error: code = Unavailable desc = x", "rpc error: code = NotFound desc = x"),
        ({}, "message", "api error ThrottlingException: x", "api error AccessDenied: x"),
        ({}, "statusCode", 503, 404),
        ({}, "code", -32005, -32602),
    ],
)
def test_code_decides_whether_an_error_is_retried(language, shape, field, transient, permanent, shared):
    function = shared(language, CODE[language], HANDLER_EVENT="data")
    failures = [function.send({**shape, field: value}).failure for value in (transient, permanent)]
    assert failures == [TRANSIENT, PERMANENT]


def test_all_errors_are_retried_on_request_unless_marked(language, shared):
    function = shared(language, CODE[language], HANDLER_EVENT="data", KNATIVE_LAMBDA_RETRY_ERRORS="all")
    assert function.send({"message": "a bug"}).failure == (500, "RUNTIME_ERROR", True)
    assert function.send({"retryable": False}).failure == PERMANENT
