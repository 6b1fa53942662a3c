//go:build go1.24 && unix

package main

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"knative-lambda/wrapper"
)

// Converts what an AWS Lambda runtime posts into a handler's result or error.

const (
	errorTypeHeader, errorBodyHeader = "Lambda-Runtime-Function-Error-Type", "Lambda-Runtime-Function-Error-Body"
	// httpStreamType marks a streamed HTTP response: its status and headers as JSON, httpStreamSeparator, and its body.
	httpStreamType      = "application/vnd.awslambda.http-integration-response"
	httpStreamSeparator = "\x00\x00\x00\x00\x00\x00\x00\x00"
)

var (
	// transientGoErrors are the names of Go's error types for network failures and deadlines. Only names cross the API.
	transientGoErrors = []string{"OpError", "DNSError", "deadlineExceededError", "timeoutError"}
	// networkFailures are how the message of an error ends if it wraps one of those.
	networkFailures = []string{": connection refused", ": connection reset by peer", ": i/o timeout"}
	// genericGoErrors are names that say nothing about an error.
	genericGoErrors = []string{"errorString", "wrapError", "string"}
)

// readReply reads the response or the error of an invocation. A streamed response is buffered.
func readReply(request *http.Request, retriesAll bool) lambdaReply {
	body, err := io.ReadAll(request.Body)
	switch {
	case err != nil:
		return lambdaReply{err: retryableErrorf("the program's response is incomplete: %s", err)}
	case strings.HasSuffix(request.URL.Path, "/error"):
		return lambdaReply{err: parseError(body, request.Header.Get(errorTypeHeader), retriesAll)}
	case request.Trailer.Get(errorTypeHeader) != "": // a stream has failed halfway
		details, _ := base64.StdEncoding.DecodeString(request.Trailer.Get(errorBodyHeader)) // it is optional
		return lambdaReply{err: parseError(details, request.Trailer.Get(errorTypeHeader), retriesAll)}
	case request.Header.Get("Content-Type") == httpStreamType:
		if result, isValid := parseHTTPStream(body); isValid {
			return lambdaReply{result: result}
		}
	}
	if !json.Valid(body) {
		body, _ = json.Marshal(string(body)) // cannot fail for a string
	}
	return lambdaReply{result: body}
}

// parseHTTPStream converts a streamed HTTP response to the result of a function URL handler.
func parseHTTPStream(stream []byte) (result json.RawMessage, isValid bool) {
	head, body, hasHead := bytes.Cut(stream, []byte(httpStreamSeparator))
	fields := map[string]any{"statusCode": http.StatusOK}
	if !hasHead || json.Unmarshal(head, &fields) != nil || fields == nil {
		return nil, false
	}
	if utf8.Valid(body) {
		fields["body"] = string(body)
	} else {
		fields["body"], fields["isBase64Encoded"] = body, true
	}
	result, _ = json.Marshal(fields) // cannot fail for values from JSON
	return result, true
}

// parseError converts an error document. With retriesAll, every error is retryable, as on AWS: the proxy knows the
// names of transient errors only for Go.
func parseError(body []byte, typeFromHeader string, retriesAll bool) *wrapper.ProgramError {
	var document struct {
		ErrorMessage, ErrorType string
		StackTrace              []json.RawMessage
	}
	_ = json.Unmarshal(body, &document) // keeps the members that are valid
	if document.ErrorMessage == "" && document.ErrorType == "" {
		document.ErrorMessage = string(body)
	}
	errorType, message := cmp.Or(document.ErrorType, typeFromHeader), document.ErrorMessage
	if message == "" {
		message = errorType
	} else if errorType != "" && !slices.Contains(genericGoErrors, errorType) {
		message = errorType + ": " + message
	}
	return &wrapper.ProgramError{
		Message: message, Stack: formatStack(document.StackTrace),
		IsRetryable: retriesAll || slices.Contains(transientGoErrors, errorType) ||
			slices.ContainsFunc(networkFailures, func(end string) bool { return strings.HasSuffix(message, end) }),
	}
}

// formatStack joins the frames of a stack trace. They are objects in Go, and strings in other languages.
func formatStack(frames []json.RawMessage) string {
	lines := make([]string, len(frames))
	for index, frame := range frames {
		var goFrame struct {
			Label, Path string
			Line        int
		}
		if json.Unmarshal(frame, &goFrame) == nil {
			lines[index] = fmt.Sprintf("%s()\n\t%s:%d", goFrame.Label, goFrame.Path, goFrame.Line)
		} else if json.Unmarshal(frame, &lines[index]) != nil {
			lines[index] = string(frame)
		}
	}
	return strings.Join(lines, "\n")
}
