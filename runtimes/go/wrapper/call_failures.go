//go:build go1.24

package wrapper

import (
	"context"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// Maps errors to the platform's error classes, as call_failures.py does in the Python wrapper:
//
//	class             retryable  HTTP  when
//	VALIDATION_ERROR  no         422   data does not match the handler's argument, or a number cannot be parsed;
//	                                   400: the request is not an event
//	RUNTIME_ERROR     no         422   any other error, a panic, a result that is not JSON
//	TRANSIENT_ERROR   yes        500   a network failure, a temporary error of a server, or a deadline that the handler set
//	SYSTEM_ERROR      yes        500   out of memory, disk space or descriptors; 503: at capacity or shutting down
//	TIMEOUT_ERROR     yes        504   the handler took longer than TIMEOUT_SECONDS
//
// An error can override this with a method `Retryable() bool`. Permanent errors use 422 because a Knative Trigger
// retries 5xx and sends other statuses straight to the dead-letter sink.

const maxMessageCharacters = 2000

// retriesAll makes every error retryable unless it says otherwise. It keeps its class.
var retriesAll = os.Getenv("KNATIVE_LAMBDA_RETRY_ERRORS") == "all"

// failure describes a failed invocation. kind is the error_type label in the metrics.
type failure struct {
	code      string
	message   string
	retryable bool
	status    int
	kind      string
	stack     string
}

// panicked is a recovered panic of the handler, with its stack trace.
type panicked struct {
	value any
	stack string
}

func (p *panicked) Error() string { return fmt.Sprintf("panic: %v", p.value) }

// ProgramError is a failure of a handler that runs in another process.
type ProgramError struct {
	Message, Stack string
	// IsRetryable is false if the error is not known to be temporary. Its message then decides.
	IsRetryable bool
}

func (e *ProgramError) Error() string { return e.Message }

// mismatch reports that the event's data does not match the handler's argument type.
type mismatch struct{ cause error }

func (m *mismatch) Error() string {
	return "the event data does not match the handler's argument type: " + m.cause.Error()
}

func fromError(err error) *failure {
	code, kind := classify(err)
	var retryHint interface{ Retryable() bool }
	if errors.As(err, &retryHint) {
		switch permanent := code == "RUNTIME_ERROR" || code == "VALIDATION_ERROR"; {
		case retryHint.Retryable() && permanent:
			code = "TRANSIENT_ERROR"
		case !retryHint.Retryable() && !permanent:
			code = "RUNTIME_ERROR"
		}
	}
	failed := &failure{code: code, message: truncateMessage(redactSecrets(formatError(err))) + writablePathHint(err), kind: kind, status: 422}
	if kind == "network" && isTimeout(err) {
		if address := pendingAddress(); address != "" {
			failed.message += "; " + blockedConnectionHint(address)
		}
	}
	if code == "TRANSIENT_ERROR" || code == "SYSTEM_ERROR" || retriesAll && retryHint == nil {
		failed.retryable, failed.status = true, 500
	}
	var (
		panicErr   *panicked
		programErr *ProgramError
	)
	if errors.As(err, &panicErr) {
		failed.stack = panicErr.stack
	} else if errors.As(err, &programErr) {
		failed.stack = redactSecrets(programErr.Stack)
	}
	return failed
}

func timedOut(seconds float64, limit string) *failure {
	message := fmt.Sprintf("the handler did not return within %.3g s (%s)", seconds, limit)
	if address := pendingAddress(); address != "" {
		message += ": " + blockedConnectionHint(address)
		return &failure{code: "TRANSIENT_ERROR", message: message, retryable: true, status: 500, kind: "network"}
	}
	return &failure{code: "TIMEOUT_ERROR", message: message, retryable: true, status: 504, kind: "timeout"}
}

func blockedConnectionHint(address string) string {
	const advice = "functions can only reach port 443 and their `connections`"
	return fmt.Sprintf("it is still trying to connect to %s; %s", address, advice)
}

// pastDeadline is the failure for an event that arrived after its deadline. A retry would also be too late.
func pastDeadline() *failure {
	const message = "the event arrived after its metadata.deadlineAt; the handler was not called"
	return &failure{code: "TIMEOUT_ERROR", message: message, status: 504, kind: "timeout"}
}

func invalidRequest(reason *invalidEvent) *failure {
	return &failure{code: "VALIDATION_ERROR", message: truncateMessage(reason.message), status: reason.status, kind: "request"}
}

// unavailable is the failure for an invocation that did not start and can be retried.
func unavailable(message string) *failure {
	return &failure{code: "SYSTEM_ERROR", message: message, retryable: true, status: 503, kind: "other"}
}

func saturated(limit int) *failure {
	return unavailable(fmt.Sprintf("%d invocations are running (MAX_CONCURRENCY) and none finished in time", limit))
}

func clientDisconnected() *failure {
	return unavailable("the client disconnected; the handler was not called")
}

func shuttingDown() *failure { return unavailable("the instance is shutting down") }

// resultNotJSON is the failure for a result that is not JSON-serializable.
func resultNotJSON(err error) *failure {
	const remedy = "return maps with string keys, structs, slices, strings, finite numbers, booleans and nil"
	reason := strings.TrimPrefix(err.Error(), "json: ")
	message := fmt.Sprintf("the handler's result is not JSON-serializable: %s; %s", reason, remedy)
	return &failure{code: "RUNTIME_ERROR", message: truncateMessage(redactSecrets(message)), status: 422, kind: "runtime"}
}

// resultTooLarge is the failure for a result that exceeds the Broker's size limit. It is not retryable.
func resultTooLarge(size int) *failure {
	const remedy = "store the result and return its location"
	message := fmt.Sprintf("the result is %d bytes, but at most %d are allowed; %s", size, maxResultBytes, remedy)
	return &failure{code: "RUNTIME_ERROR", message: message, status: 422, kind: "runtime"}
}

// badResponse is the failure for a web request whose response is a 5xx or cannot be sent.
func badResponse(message string) *failure {
	return &failure{code: "RUNTIME_ERROR", message: truncateMessage(redactSecrets(message)), status: 500, kind: "runtime"}
}

func classify(err error) (code, kind string) {
	var (
		mismatchErr *mismatch
		number      *strconv.NumError
		badType     *json.UnmarshalTypeError
		badJSON     *json.SyntaxError
		errno       syscall.Errno
		resolver    *net.DNSError
		programErr  *ProgramError
	)
	switch {
	case errors.As(err, &programErr) && programErr.IsRetryable:
		return "TRANSIENT_ERROR", "runtime"
	case errors.As(err, &mismatchErr), errors.As(err, &number), errors.As(err, &badType), errors.As(err, &badJSON):
		return "VALIDATION_ERROR", "validation"
	case errors.As(err, &errno) && isExhaustionErrno(errno):
		return "SYSTEM_ERROR", "other"
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		return "RUNTIME_ERROR", "permission"
	case errors.As(err, &errno) && isNetworkErrno(errno), errors.As(err, &resolver), isTimeout(err), isConnectionLost(err),
		hasTransientCode(err):
		return "TRANSIENT_ERROR", "network"
	}
	return "RUNTIME_ERROR", "runtime"
}

// isTimeout reports whether err is or wraps a timeout.
func isTimeout(err error) bool {
	var timed interface{ Timeout() bool }
	return errors.Is(err, context.DeadlineExceeded) || errors.As(err, &timed) && timed.Timeout()
}

// isConnectionLost reports whether a connection closed prematurely. Every reader returns io.EOF, so the wrapping error
// types decide whether it came from a connection.
func isConnectionLost(err error) bool {
	var request *url.Error
	if errors.Is(err, net.ErrClosed) || errors.Is(err, driver.ErrBadConn) ||
		errors.As(err, &request) && strings.Contains(request.Err.Error(), "connection") {
		return true
	}
	if !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return false
	}
	for cause := err; cause != nil; cause = errors.Unwrap(cause) {
		if name := strings.ToLower(fmt.Sprintf("%T", cause)); name == "*url.error" || strings.Contains(name, "conn") {
			return true
		}
	}
	return false
}

func isExhaustionErrno(errno syscall.Errno) bool {
	switch errno {
	case syscall.ENOSPC, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.EDQUOT:
		return true
	}
	return false
}

func isNetworkErrno(errno syscall.Errno) bool {
	switch errno {
	case syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.ECONNABORTED, syscall.EPIPE, syscall.ETIMEDOUT,
		syscall.EHOSTDOWN, syscall.EHOSTUNREACH, syscall.ENETDOWN, syscall.ENETRESET, syscall.ENETUNREACH:
		return true
	}
	return false
}

// formatError returns the error message, prefixed with the error's type unless that type is generic.
func formatError(err error) string {
	switch name := fmt.Sprintf("%T", err); name {
	case "*errors.errorString", "*fmt.wrapError", "*wrapper.panicked", "*wrapper.mismatch", "*wrapper.eventRefused",
		"*wrapper.ProgramError":
		return err.Error()
	default:
		return name + ": " + err.Error()
	}
}

// writablePathHint returns a hint about /tmp if the error is a failed write, or "" otherwise.
func writablePathHint(err error) string {
	var pathErr *fs.PathError
	text := err.Error()
	if errors.As(err, &pathErr) && (errors.Is(err, syscall.EROFS) || errors.Is(err, syscall.EACCES)) ||
		strings.Contains(text, "readonly database") || strings.Contains(text, "unable to open database file") {
		return "; functions can only write files under /tmp"
	}
	return ""
}

func truncateMessage(text string) string {
	if len(text) <= maxMessageCharacters {
		return text
	}
	return string([]rune(text[:maxMessageCharacters]))
}
