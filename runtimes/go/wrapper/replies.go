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

// Converts outcomes to HTTP replies. Each reply is a response CloudEvent in binary mode.

const (
	responsePrefix = "io.knative.lambda.response."
	// schemas is the URI prefix of the schemas that the control plane serves.
	schemas = "io.knative.lambda:/schemas/"
)

// buildReply returns the reply for an invocation. It includes an error's stack trace only if debug is set.
func buildReply(c *invocation, out outcome, memoryUsedMB float64, debug bool) *response {
	kind, status := "success", http.StatusOK
	if out.failure != nil {
		kind, status = "error", out.failure.status
		if status == http.StatusGatewayTimeout {
			kind = "timeout"
		}
	}
	contextID := c.contextID()
	if out.failure != nil && !out.failure.retryable && c.event.attribute("type") != directType {
		switch {
		case contextID != "":
			status = http.StatusOK // a Broker forwards only the replies of successful deliveries
		case status == http.StatusGatewayTimeout:
			status = http.StatusUnprocessableEntity // the event missed its deadline, and so would a retry
		}
	}
	resp := &response{status: status, header: make(http.Header, 18)}
	resp.setAttributes(c, kind)
	body := make([]byte, 0, 384+len(out.result))
	body = appendString(append(body, `{"functionName":`...), c.settings.functionName)
	if revision := c.settings.knativeRevision; revision != "" {
		// It comes early, because a dead letter keeps only the start of a response.
		body = appendString(append(body, `,"knativeRevision":`...), revision)
	}
	body = appendString(append(body, `,"namespace":`...), c.settings.functionNamespace)
	body = appendString(append(body, `,"invocationId":`...), c.invocationID)
	body = appendString(append(body, `,"correlationId":`...), c.correlationID)
	if contextID != "" {
		body = appendString(append(body, `,"contextId":`...), contextID)
	}
	if out.failure != nil {
		body = appendError(body, out.failure, debug)
	} else {
		returned := asWrapped(out.result)
		body = appendResult(body, out.result, returned)
		if returned != nil && !c.settings.isApplication {
			resp.set("Knative-Lambda-Returned-Response", "true") // for a durable run's `context.invoke`
		}
		if containsEvents(out.result) {
			resp.set("Ce-Holdsevents", "true")
		}
	}
	body = append(body, `,"metrics":{"durationMs":`...)
	body = strconv.AppendFloat(body, milliseconds(out.duration), 'f', -1, 64)
	body = strconv.AppendBool(append(body, `,"coldStart":`...), c.coldStart)
	body = append(body, `,"memoryUsedMb":`...)
	body = append(strconv.AppendFloat(body, memoryUsedMB, 'f', -1, 64), '}')
	if deadLetter := c.original.deadLetter(status); deadLetter != nil {
		resp.set("Ce-Deadletter", "true") // the dead-letter sink's Trigger filters on this
		body = append(body, deadLetter...)
	}
	resp.body = append(body, '}')
	return resp
}

func appendError(body []byte, failure *failure, debug bool) []byte {
	body = appendString(append(body, `,"error":{"code":`...), failure.code)
	body = appendString(append(body, `,"message":`...), failure.message)
	body = strconv.AppendBool(append(body, `,"retryable":`...), failure.retryable)
	if debug && failure.stack != "" {
		body = appendString(append(body, `,"stack":`...), failure.stack)
	}
	return append(body, '}')
}

// appendResult wraps a result as statusCode and body, unless the handler already did.
func appendResult(body, result, returned []byte) []byte {
	if returned != nil {
		return append(append(body, `,"result":`...), returned...)
	}
	body = append(append(body, `,"result":{"statusCode":200,"body":`...), result...)
	return append(body, '}')
}

// containsEvents reports whether a result is an event or a list of events, which the platform publishes to the Broker.
func containsEvents(result []byte) bool {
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
	for _, candidate := range events {
		if jsonString(candidate["specversion"]) != "1.0" || jsonString(candidate["type"]) == "" {
			return false
		}
	}
	return true
}

// gatewayResponseFields are the fields of a result in HTTP gateway format, here and on other platforms. The Go types of
// those platforms encode unset fields as null.
var gatewayResponseFields = map[string]bool{
	"statusCode": true, "body": true, "headers": true, "multiValueHeaders": true, "cookies": true, "isBase64Encoded": true,
}

// asWrapped returns a gateway response without its null fields, or nil if the result has another format.
func asWrapped(result []byte) []byte {
	if result[0] != '{' || !bytes.Contains(result, []byte(`"statusCode"`)) {
		return nil
	}
	var fields map[string]json.RawMessage
	if json.Unmarshal(result, &fields) != nil || !isInteger(string(fields["statusCode"])) {
		return nil
	}
	fieldCount := len(fields)
	for name, value := range fields {
		if !gatewayResponseFields[name] {
			return nil
		}
		if name != "body" && string(value) == "null" {
			delete(fields, name)
		}
	}
	if len(fields) < fieldCount {
		result, _ = toJSON(fields) // cannot fail for values parsed from JSON
	}
	return result
}

// setAttributes adds the attributes of the response event.
func (r *response) setAttributes(c *invocation, kind string) {
	name := quote(c.settings.functionName)
	r.set("Content-Type", "application/json")
	r.set("Ce-Specversion", "1.0")
	r.set("Ce-Id", newID())
	r.set("Ce-Type", responsePrefix+kind)
	r.set("Ce-Source", "io.knative.lambda/"+name)
	r.set("Ce-Subject", name)
	r.set("Ce-Time", formatSeconds(time.Now())+"Z")
	r.set("Ce-Dataschema", schemas+responsePrefix+kind+"/v1.0")
	r.set("Ce-Correlationid", quote(c.correlationID))
	r.set("Ce-Causationid", quote(c.event.attribute("id")))
	r.set("X-Correlation-Id", c.correlationID)
	if source := c.event.attribute("source"); source != "" && source != directSource {
		r.set("Ce-Causationsource", quote(source))
	}
	if eventType := c.event.attribute("type"); eventType != "" && !c.event.isDirect() {
		r.set("Ce-Causationtype", quote(eventType))
	}
	if c.trace.traceparent != "" {
		r.set("Ce-Traceparent", c.trace.traceparent)
		r.set("X-Trace-Id", c.trace.traceID)
	}
	if c.trace.tracestate != "" {
		r.set("Ce-Tracestate", quote(c.trace.tracestate))
	}
	if hops := c.event.attribute("hops"); hops != "" {
		r.set("Ce-Hops", quote(hops)) // the platform stops loops by this header and the next
	}
	if chain := c.event.attribute("lambdachain"); chain != "" {
		r.set("Ce-Lambdachain", quote(chain))
	}
	if c.settings.thirdPartyID != "" {
		r.set("Ce-Thirdpartyid", quote(c.settings.thirdPartyID))
	}
	if r.status == http.StatusServiceUnavailable {
		r.set("Retry-After", "1")
	}
}

// quote percent-encodes an attribute for a header, as the HTTP binding requires.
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
