//go:build go1.24

package wrapper

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Outcomes to HTTP replies, each a response CloudEvent in binary mode.

const (
	responsePrefix = "io.knative.lambda.response."
	// schemas is the prefix of schemas, which the platform's service serves at its own address.
	schemas = "io.knative.lambda:/schemas/"
)

// reply returns the reply to a call; it has the stack of an error only if debug is set.
func reply(c *call, made outcome, memoryUsedMB float64, debug bool) *response {
	kind, status := "success", http.StatusOK
	if made.failure != nil {
		kind, status = "error", made.failure.status
		if status == http.StatusGatewayTimeout {
			kind = "timeout"
		}
	}
	contextID := c.contextID()
	if made.failure != nil && !made.failure.retryable && c.event.attribute("type") != directType {
		switch {
		case contextID != "":
			status = http.StatusOK // a broker hands on the replies of successful deliveries only
		case status == http.StatusGatewayTimeout:
			status = http.StatusUnprocessableEntity // of an event that came too late, and would come later still
		}
	}
	answer := &response{status: status, header: make([]byte, 0, 768)}
	answer.setAttributes(c, kind)
	body := make([]byte, 0, 384+len(made.result))
	body = appendText(append(body, `{"functionName":`...), c.settings.functionName)
	body = appendText(append(body, `,"namespace":`...), c.settings.functionNamespace)
	body = appendText(append(body, `,"invocationId":`...), c.invocationID)
	body = appendText(append(body, `,"correlationId":`...), c.correlationID)
	if contextID != "" {
		body = appendText(append(body, `,"contextId":`...), contextID)
	}
	if made.failure != nil {
		body = appendError(body, made.failure, debug)
	} else {
		body = appendResult(body, made.result)
		if holdsEvents(made.result) {
			answer.set("Ce-Holdsevents", "true")
		}
	}
	body = append(body, `,"metrics":{"durationMs":`...)
	body = strconv.AppendFloat(body, milliseconds(made.duration), 'f', -1, 64)
	body = strconv.AppendBool(append(body, `,"coldStart":`...), c.coldStart)
	body = append(body, `,"memoryUsedMb":`...)
	body = append(strconv.AppendFloat(body, memoryUsedMB, 'f', -1, 64), '}')
	if refused := c.came.deadLetter(status); refused != nil {
		answer.set("Ce-Deadletter", "true") // what the sink's Trigger knows such answers by
		body = append(body, refused...)
	}
	answer.body = append(body, '}')
	return answer
}

func appendError(body []byte, failure *failure, debug bool) []byte {
	body = appendText(append(body, `,"error":{"code":`...), failure.code)
	body = appendText(append(body, `,"message":`...), failure.message)
	body = strconv.AppendBool(append(body, `,"retryable":`...), failure.retryable)
	if debug && failure.stack != "" {
		body = appendText(append(body, `,"stack":`...), failure.stack)
	}
	return append(body, '}')
}

// appendResult wraps a result as statusCode and body, unless the handler already did.
func appendResult(body, result []byte) []byte {
	if wrapped := asWrapped(result); wrapped != nil {
		return append(append(body, `,"result":`...), wrapped...)
	}
	body = append(append(body, `,"result":{"statusCode":200,"body":`...), result...)
	return append(body, '}')
}

// holdsEvents says whether a result is an event, or a list of them: the platform puts these into the Broker.
func holdsEvents(result []byte) bool {
	if !bytes.Contains(result, []byte(`"specversion"`)) {
		return false
	}
	if result[0] != '[' {
		result = slices.Concat([]byte("["), result, []byte("]"))
	}
	var events []map[string]json.RawMessage
	if json.Unmarshal(result, &events) != nil {
		return false
	}
	for _, each := range events {
		if text(each["specversion"]) != "1.0" || text(each["type"]) == "" {
			return false
		}
	}
	return true
}

// answerFields are the fields of a result that a handler returns as for an HTTP gateway, here and on the platforms that
// Go programs come from; their types send those that are not set as null.
var answerFields = map[string]bool{
	"statusCode": true, "body": true, "headers": true, "multiValueHeaders": true, "cookies": true, "isBase64Encoded": true,
}

// asWrapped returns such an answer without what is not set in it, nil if the result is none.
func asWrapped(result []byte) []byte {
	if result[0] != '{' || !bytes.Contains(result, []byte(`"statusCode"`)) {
		return nil
	}
	var fields map[string]json.RawMessage
	if json.Unmarshal(result, &fields) != nil || !isWhole(string(fields["statusCode"])) {
		return nil
	}
	said := len(fields)
	for name, value := range fields {
		if !answerFields[name] {
			return nil
		}
		if name != "body" && string(value) == "null" {
			delete(fields, name)
		}
	}
	if len(fields) < said {
		result, _ = toJSON(fields) // it was JSON before
	}
	return result
}

// setAttributes adds the attributes of the response event.
func (r *response) setAttributes(c *call, kind string) {
	name := quote(c.settings.functionName)
	r.set("Content-Type", "application/json")
	r.set("Ce-Specversion", "1.0")
	r.set("Ce-Id", newID())
	r.set("Ce-Type", responsePrefix+kind)
	r.set("Ce-Source", "io.knative.lambda/"+name)
	r.set("Ce-Subject", name)
	r.set("Ce-Time", second(time.Now())+"Z")
	r.set("Ce-Dataschema", schemas+responsePrefix+kind+"/v1.0")
	r.set("Ce-Correlationid", quote(c.correlationID))
	r.set("Ce-Causationid", quote(c.event.attribute("id")))
	r.set("X-Correlation-Id", c.correlationID)
	if c.trace.traceparent != "" {
		r.set("Ce-Traceparent", c.trace.traceparent)
		r.set("X-Trace-Id", c.trace.traceID)
	}
	if c.trace.tracestate != "" {
		r.set("Ce-Tracestate", quote(c.trace.tracestate))
	}
	if hops := c.event.attribute("hops"); hops != "" {
		r.set("Ce-Hops", quote(hops)) // which ends circles of functions
	}
	if c.settings.thirdPartyID != "" {
		r.set("Ce-Thirdpartyid", quote(c.settings.thirdPartyID))
	}
	if r.status == http.StatusServiceUnavailable {
		r.set("Retry-After", "1")
	}
}

// quote percent-encodes an attribute for a header, as the HTTP binding says.
func quote(value string) string {
	if strings.IndexFunc(value, needsQuote) < 0 {
		return value
	}
	var quoted strings.Builder
	for index := 0; index < len(value); index++ {
		if character := value[index]; needsQuote(rune(character)) {
			fmt.Fprintf(&quoted, "%%%02X", character)
		} else {
			quoted.WriteByte(character)
		}
	}
	return quoted.String()
}

func needsQuote(character rune) bool {
	return unprintable(character) || character == '"' || character == '%'
}
