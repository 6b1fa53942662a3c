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
	"strconv"
	"strings"
	"syscall"
)

// Errors to the platform's error classes. The table is the Python wrapper's (call_failures.py) in Go's words:
//
//	class             retryable  HTTP  when
//	VALIDATION_ERROR  no         422   data that does not fit the handler's argument, text that is no number;
//	                                   400: no event at all
//	RUNTIME_ERROR     no         422   any other error, a panic, a result that is not JSON
//	TRANSIENT_ERROR   yes        500   the network failed, a deadline of the parser's own
//	SYSTEM_ERROR      yes        500   no memory, no space, no descriptors; 503: no room, or shutting down
//	TIMEOUT_ERROR     yes        504   the parser took longer than TIMEOUT_SECONDS
//
// An error that has a method `Retryable() bool` decides for itself. Why 422: a Knative trigger retries 5xx and sends
// other statuses to the dead-letter sink at once.

const maxMessageCharacters = 2000

// failure is why a call has no result; kind is the metrics' error_type.
type failure struct {
	code      string
	message   string
	retryable bool
	status    int
	kind      string
	stack     string
}

// panicked is a panic of the parser, with the stack of where it happened.
type panicked struct {
	value any
	stack string
}

func (p *panicked) Error() string { return fmt.Sprintf("panic: %v", p.value) }

// mismatch says that the event's data does not fit the handler's argument.
type mismatch struct{ cause error }

func (m *mismatch) Error() string {
	return "the event data does not match the handler's argument type: " + m.cause.Error()
}

func fromError(err error) *failure {
	code, kind := classify(err)
	var chosen interface{ Retryable() bool }
	if errors.As(err, &chosen) {
		switch permanent := code == "RUNTIME_ERROR" || code == "VALIDATION_ERROR"; {
		case chosen.Retryable() && permanent:
			code = "TRANSIENT_ERROR"
		case !chosen.Retryable() && !permanent:
			code = "RUNTIME_ERROR"
		}
	}
	made := &failure{code: code, message: cut(describe(err)) + placeToWrite(err), kind: kind, status: 422}
	if kind == "network" && isLate(err) {
		if address := unanswered(); address != "" {
			made.message += "; " + closed(address)
		}
	}
	if code == "TRANSIENT_ERROR" || code == "SYSTEM_ERROR" {
		made.retryable, made.status = true, 500
	}
	var fallen *panicked
	if errors.As(err, &fallen) {
		made.stack = fallen.stack
	}
	return made
}

func timedOut(seconds float64, limit string) *failure {
	message := fmt.Sprintf("the handler did not return within %.3g s (%s)", seconds, limit)
	if address := unanswered(); address != "" {
		message += ": " + closed(address)
		return &failure{code: "TRANSIENT_ERROR", message: message, retryable: true, status: 500, kind: "network"}
	}
	return &failure{code: "TIMEOUT_ERROR", message: message, retryable: true, status: 504, kind: "timeout"}
}

func closed(address string) string {
	const advice = "functions can only reach port 443 and their `connections`"
	return fmt.Sprintf("it is still trying to connect to %s; %s", address, advice)
}

// pastDeadline is the failure of an event that came after its own deadline; a retry would come later still.
func pastDeadline() *failure {
	const message = "the event arrived after its metadata.deadlineAt; the handler was not called"
	return &failure{code: "TIMEOUT_ERROR", message: message, status: 504, kind: "timeout"}
}

func invalidRequest(why *invalidEvent) *failure {
	return &failure{code: "VALIDATION_ERROR", message: cut(why.message), status: why.status, kind: "request"}
}

// unavailable is the failure of a call that has not begun, and may later or elsewhere.
func unavailable(message string) *failure {
	return &failure{code: "SYSTEM_ERROR", message: message, retryable: true, status: 503, kind: "other"}
}

func saturated(limit int) *failure {
	return unavailable(fmt.Sprintf("%d invocations are running (MAX_CONCURRENCY) and none finished in time", limit))
}

func callerGone() *failure { return unavailable("the client disconnected; the handler was not called") }

func shuttingDown() *failure { return unavailable("the instance is shutting down") }

// resultNotJSON is the failure of a result that has no JSON form for what is at this place in it.
func resultNotJSON(place string, err error) *failure {
	const remedy = "return maps with string keys, structs, slices, strings, finite numbers, booleans and nil"
	if place != "" {
		place += ": "
	}
	why := strings.TrimPrefix(err.Error(), "json: ")
	message := fmt.Sprintf("the handler's result is not JSON-serializable: %s%s; %s", place, why, remedy)
	return &failure{code: "RUNTIME_ERROR", message: cut(message), status: 422, kind: "runtime"}
}

// tooLong is the failure of a call whose answer the Broker would not take, however often it is made.
func tooLong(size int) *failure {
	const remedy = "store the result and return its location"
	message := fmt.Sprintf("the result is %d bytes, but at most %d are allowed; %s", size, maxResultBytes, remedy)
	return &failure{code: "RUNTIME_ERROR", message: message, status: 422, kind: "runtime"}
}

// badAnswer is the failure of a request of the web whose answer is a server's error, or cannot be sent.
func badAnswer(message string) *failure {
	return &failure{code: "RUNTIME_ERROR", message: cut(message), status: 500, kind: "runtime"}
}

func classify(err error) (code, kind string) {
	var (
		unfit    *mismatch
		number   *strconv.NumError
		badType  *json.UnmarshalTypeError
		badJSON  *json.SyntaxError
		errno    syscall.Errno
		resolver *net.DNSError
	)
	switch {
	case errors.As(err, &unfit), errors.As(err, &number), errors.As(err, &badType), errors.As(err, &badJSON):
		return "VALIDATION_ERROR", "validation"
	case errors.As(err, &errno) && exhausted(errno):
		return "SYSTEM_ERROR", "other"
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		return "RUNTIME_ERROR", "permission"
	case errors.As(err, &errno) && unreachable(errno), errors.As(err, &resolver), isLate(err), isCutOff(err):
		return "TRANSIENT_ERROR", "network"
	}
	return "RUNTIME_ERROR", "runtime"
}

// isLate says whether an error, or one that it wraps, came for lack of an answer.
func isLate(err error) bool {
	var timed interface{ Timeout() bool }
	return errors.Is(err, context.DeadlineExceeded) || errors.As(err, &timed) && timed.Timeout()
}

// isCutOff says whether a connection ended before its time. The end of anything else that is read is the same io.EOF, so
// the types around it have to tell.
func isCutOff(err error) bool {
	var request *url.Error
	if errors.Is(err, net.ErrClosed) || errors.Is(err, driver.ErrBadConn) ||
		errors.As(err, &request) && strings.Contains(request.Err.Error(), "connection") {
		return true
	}
	if !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return false
	}
	for each := err; each != nil; each = errors.Unwrap(each) {
		if name := strings.ToLower(fmt.Sprintf("%T", each)); name == "*url.error" || strings.Contains(name, "conn") {
			return true
		}
	}
	return false
}

func exhausted(errno syscall.Errno) bool {
	switch errno {
	case syscall.ENOSPC, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.EDQUOT:
		return true
	}
	return false
}

func unreachable(errno syscall.Errno) bool {
	switch errno {
	case syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.ECONNABORTED, syscall.EPIPE, syscall.ETIMEDOUT,
		syscall.EHOSTDOWN, syscall.EHOSTUNREACH, syscall.ENETDOWN, syscall.ENETRESET, syscall.ENETUNREACH:
		return true
	}
	return false
}

// describe returns the error's text after its type, where that is one of the parser's own.
func describe(err error) string {
	switch name := fmt.Sprintf("%T", err); name {
	case "*errors.errorString", "*fmt.wrapError", "*wrapper.panicked", "*wrapper.mismatch", "*wrapper.eventRefused":
		return err.Error()
	default:
		return name + ": " + err.Error()
	}
}

// placeToWrite returns where files can be written, for an error that one could not be; else nothing.
func placeToWrite(err error) string {
	var refused *fs.PathError
	text := err.Error()
	if errors.As(err, &refused) && (errors.Is(err, syscall.EROFS) || errors.Is(err, syscall.EACCES)) ||
		strings.Contains(text, "readonly database") || strings.Contains(text, "unable to open database file") {
		return "; functions can only write files under /tmp"
	}
	return ""
}

func cut(text string) string {
	if len(text) <= maxMessageCharacters {
		return text
	}
	return string([]rune(text[:maxMessageCharacters]))
}
