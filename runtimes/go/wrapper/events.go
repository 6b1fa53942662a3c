//go:build go1.24

package wrapper

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// Decodes requests into events: CloudEvents 1.0 over HTTP in binary and structured mode, and plain JSON. No I/O.
//
// A request without `ce-` headers is a direct invocation. Its body is the data, or an object whose only member is
// `payload`. The `io.knative.lambda.invoke.*` events wrap their data in `payload`, which is unwrapped. Their
// `invocationId`, `correlationId` and `metadata` (`deadlineAt`, `traceId`, `spanId`) are honoured. Through the Broker,
// such an event arrives as `parser.start`, with its original attributes in the `invocation` extension.

const (
	directType            = "io.knative.lambda.invoke.sync"
	directSource          = "io.knative.lambda/direct"
	invokePrefix          = "io.knative.lambda.invoke."
	startType             = "network.notifi.lambda.parser.start"
	structuredContentType = "application/cloudevents+json"
	jsonData              = "application/json"

	digits       = "0123456789"
	alphanumeric = "abcdefghijklmnopqrstuvwxyz" + digits
	// mediaName has the characters of media types in lower case, besides "+".
	mediaName = alphanumeric + "_.!#$&^-"
)

var (
	requiredNames = []string{"specversion", "id", "source", "type"}
	jsonNull      = json.RawMessage("null")
	// attributeHeaders maps the most common headers to their attribute names.
	attributeHeaders = map[string]string{
		"Ce-Specversion": "specversion", "Ce-Id": "id", "Ce-Source": "source", "Ce-Type": "type",
		"Ce-Subject": "subject", "Ce-Time": "time",
	}
)

// invalidEvent reports that the request is not a valid event. It is a client error and is never retried.
type invalidEvent struct {
	message string
	// status is the HTTP status of the response.
	status int
}

func (e *invalidEvent) Error() string { return e.message }

func invalidEventf(format string, values ...any) error {
	return &invalidEvent{fmt.Sprintf(format, values...), http.StatusBadRequest}
}

// byteOrderMark starts JSON that some Windows editors save. RFC 8259 lets a parser skip it.
var byteOrderMark = []byte("\uFEFF")

// event is a decoded request. attributes holds all context attributes as strings, including extensions.
type event struct {
	attributes map[string]string
	// data is JSON, or `null` if there is none. Binary data is a base64 string. So that it is read only once, its syntax
	// is not checked until it is decoded for the handler.
	data json.RawMessage
	// hasData tells an explicit `null` from no data.
	hasData bool
	// content is non-JSON data as a string or []byte, or nil.
	content any
	// invocationID and correlationID come from an invocation event. Otherwise they are empty.
	invocationID, correlationID string
	// metadata comes from an invocation event. It holds retryCount and any fields that the sender added.
	metadata map[string]any
	// deadlineAt is the caller's deadline, or zero if there is none.
	deadlineAt time.Time
}

func (e *event) attribute(name string) string { return e.attributes[name] }

// asRejected returns what could be read from a rejected request, so that the response and the log name the sender's event.
func (e *event) asRejected() *event {
	attributes := map[string]string{}
	if e != nil {
		maps.Copy(attributes, e.attributes)
	}
	attributes["id"] = cmp.Or(attributes["id"], newID())
	rejected := &event{attributes: attributes}
	if attributes["type"] == startType {
		_ = rejected.restore() // it restores as much as is valid
	}
	return rejected
}

// decode decodes a request. The error is an *invalidEvent.
func decode(header http.Header, body []byte) (*event, error) {
	contentType := header.Get("Content-Type")
	if _, isEvent := header["Ce-Specversion"]; isEvent && contentType == "" {
		contentType = jsonData // eventing-rabbitmq drops a content type that is an AMQP property
	}
	mediaType := mediaTypeOf(contentType)
	if encodings := header["Content-Encoding"]; encodings != nil && (strings.HasPrefix(mediaType, "text/") || isJSON(mediaType)) {
		plain, err := decompress(body, encodings[0]) // binary data reaches the handler unchanged
		if err != nil {
			decoded, _ := decodeMode(header, mediaType, body)
			return decoded, err
		}
		body = plain
	}
	decoded, err := decodeMode(header, mediaType, body)
	if err != nil {
		return decoded, err
	}
	eventType := decoded.attribute("type")
	switch _, readdressed := decoded.attributes["invocation"]; {
	case strings.HasPrefix(eventType, invokePrefix):
		return decoded, decoded.unwrap()
	case eventType == startType && readdressed:
		return decoded, decoded.restore()
	}
	return decoded, nil
}

// restore recovers the original attributes of an event that was readdressed to reach this function.
func (e *event) restore() error {
	var fields map[string]json.RawMessage
	if json.Unmarshal([]byte(e.attributes["invocation"]), &fields) != nil || fields == nil {
		return invalidEventf("the invocation attribute must be a JSON object")
	}
	for _, name := range []string{"id", "source", "type"} {
		if value := jsonString(fields[name]); value != "" {
			e.attributes[name] = value
		}
	}
	// Set for an event that the function subscribes to; null means no subject.
	if subject, present := fields["subject"]; present {
		delete(e.attributes, "subject")
		if value := jsonString(subject); value != "" {
			e.attributes["subject"] = value
		}
	}
	// This is the key of stored data. A handler might log it or pass it on.
	if _, present := fields["data"]; present {
		delete(fields, "data")
		text, _ := json.Marshal(fields) // its values have just been decoded
		e.attributes["invocation"] = string(text)
	}
	e.invocationID = jsonString(fields["invocationId"])
	return e.setMetadata(fields["metadata"])
}

func decodeMode(header http.Header, mediaType string, body []byte) (*event, error) {
	switch {
	case mediaType == structuredContentType:
		return decodeStructured(body)
	case strings.HasPrefix(mediaType, "application/cloudevents"):
		return nil, invalidEventf("content type '%s': batches are not supported; send one event per request as %s",
			mediaType, structuredContentType)
	}
	decoded, err := decodeBinaryOrPlain(header, mediaType)
	if err != nil {
		return decoded, err
	}
	if mediaType == "text/plain" && decoded.isDirect() && isObject(body) { // browsers default to text/plain
		return decoded, invalidEventf("content type 'text/plain': the body is JSON; send it as application/json")
	}
	return decoded, decoded.setData(body, mediaType, header.Get("Content-Type"))
}

func (e *event) isDirect() bool { return e.attribute("source") == directSource }

func isObject(body []byte) bool {
	return bytes.HasPrefix(bytes.TrimSpace(body), []byte("{")) && json.Valid(body)
}

// setData stores a body as the event's data: JSON, text or bytes, depending on the media type.
func (e *event) setData(body []byte, mediaType, contentType string) error {
	if body == nil {
		body = []byte{} // nil would be encoded as null
	}
	switch {
	case mediaType == jsonData || isJSON(mediaType):
		if body = bytes.TrimPrefix(body, byteOrderMark); len(body) == 0 {
			return nil
		}
		if !utf8.Valid(body) {
			return invalidEventf("the body is not JSON: it is not UTF-8")
		}
		e.data, e.hasData = body, true
		return nil
	case len(body) == 0 && (!isBytes(mediaType) || isFormType(mediaType)): // as from curl -d ''
		return nil
	case strings.HasPrefix(mediaType, "text/") && isBytes(mediaType):
		e.content = decodeText(body, contentType)
	case isBytes(mediaType):
		e.content = body
	default:
		return invalidEventf("content type '%s': the body must be JSON (application/json or %s), text (text/plain) "+
			"or binary (application/octet-stream)", mediaType, structuredContentType)
	}
	e.hasData = true
	e.data, _ = json.Marshal(e.content) // cannot fail for strings and bytes
	return nil
}

func isJSON(mediaType string) bool {
	kind, subtype, _ := strings.Cut(mediaType, "/")
	format, hasSuffix := strings.CutSuffix(subtype, "+json")
	return consistsOf(kind, mediaName+"+") && (subtype == "json" || hasSuffix && consistsOf(format, mediaName))
}

// isBytes reports whether a media type can reach the handler as bytes. Missing types are rejected.
func isBytes(mediaType string) bool {
	kind, subtype, _ := strings.Cut(mediaType, "/")
	return kind != "" && subtype != ""
}

func isFormType(mediaType string) bool {
	kind, subtype, _ := strings.Cut(mediaType, "/")
	return kind == "multipart" && subtype != "" || mediaType == "application/x-www-form-urlencoded"
}

// isForm reports whether a request is a form submission and not an event.
func isForm(header http.Header, body []byte) bool {
	return header["Ce-Specversion"] == nil && len(body) > 0 && isFormType(mediaTypeOf(header.Get("Content-Type")))
}

func mediaTypeOf(contentType string) string {
	if contentType == jsonData {
		return contentType
	}
	mediaType, _, _ := strings.Cut(contentType, ";")
	return strings.ToLower(strings.TrimSpace(mediaType))
}

func isInteger(number string) bool { return consistsOf(strings.TrimPrefix(number, "-"), digits) }

// consistsOf reports whether text is nonempty and contains only the given characters.
func consistsOf(text, characters string) bool {
	return text != "" && strings.Trim(text, characters) == ""
}

// unwrap replaces the data of an invocation event with its payload, if it has one.
func (e *event) unwrap() error {
	payload, rest := cutMember(e.data, "payload")
	if payload == nil {
		return nil
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(rest, &fields); err != nil {
		return notJSON(err)
	}
	if e.isDirect() && len(fields) > 1 {
		return nil
	}
	// The control plane also sends null for no data.
	e.data, e.hasData = payload, hasValue(payload) || e.isDirect() || string(fields["isNull"]) == "true"
	if string(fields["isBase64Encoded"]) == "true" {
		raw, isBase64 := fromBase64(payload)
		if !isBase64 {
			return invalidEventf("isBase64Encoded is true, but the payload is not valid base64")
		}
		e.content = raw
	}
	e.invocationID, e.correlationID = jsonString(fields["invocationId"]), jsonString(fields["correlationId"])
	return e.setMetadata(fields["metadata"])
}

func (e *event) setMetadata(raw json.RawMessage) error {
	if raw == nil {
		return nil
	}
	if err := unmarshalExactly(raw, &e.metadata); err != nil {
		return invalidEventf("metadata must be a JSON object: %v", err)
	}
	value := e.metadata["deadlineAt"]
	if value == nil {
		return nil
	}
	timestamp, _ := value.(string)
	at, err := time.Parse(time.RFC3339Nano, strings.ToUpper(timestamp))
	if _, offset := at.Zone(); err != nil || offset%86400 != offset {
		const allowed = "expected an RFC 3339 timestamp, such as 2026-01-31T12:00:00Z"
		return invalidEventf("metadata.deadlineAt is '%.40v'; %s", value, allowed)
	}
	e.deadlineAt = at
	return nil
}

// traceparent returns the trace context from the metadata, or "" if there is none.
func (e *event) traceparent() string {
	traceID, _ := e.metadata["traceId"].(string)
	spanID, _ := e.metadata["spanId"].(string)
	if traceID == "" || spanID == "" {
		return ""
	}
	return "00-" + traceID + "-" + spanID + "-01"
}

// jsonString returns the value of a JSON string, or "" for any other JSON.
func jsonString(raw json.RawMessage) string {
	var value string
	if json.Unmarshal(raw, &value) != nil {
		return ""
	}
	return value
}

func decodeBinaryOrPlain(header http.Header, mediaType string) (*event, error) {
	attributes := make(map[string]string, 8)
	for name, values := range header {
		if len(name) <= 3 || name[:3] != "Ce-" {
			continue
		}
		attribute, isCommon := attributeHeaders[name]
		if !isCommon {
			attribute = strings.ToLower(name[3:])
		}
		attributes[attribute] = unquote(values[0])
	}
	if len(attributes) == 0 {
		attributes["specversion"], attributes["id"] = "1.0", newID()
		attributes["source"], attributes["type"] = directSource, directType
		attributes["datacontenttype"] = cmp.Or(mediaType, jsonData)
		return &event{attributes: attributes, data: jsonNull}, nil
	}
	if strings.HasPrefix(mediaType, "multipart/") { // it cannot be read without its boundary
		attributes["datacontenttype"] = header.Get("Content-Type")
	} else if mediaType != "" {
		attributes["datacontenttype"] = mediaType
	}
	return &event{attributes: attributes, data: jsonNull}, validateAttributes(attributes, "the header ce-")
}

func decodeStructured(body []byte) (*event, error) {
	body = bytes.TrimPrefix(body, byteOrderMark)
	if !utf8.Valid(body) {
		return nil, invalidEventf("the body is not JSON: it is not UTF-8")
	}
	data, rest := cutMember(body, "data")
	var document map[string]json.RawMessage
	if err := json.Unmarshal(rest, &document); err != nil && len(rest) > 0 && !json.Valid(rest) {
		return nil, notJSON(err)
	}
	if document == nil {
		return nil, invalidEventf("a structured event must be a JSON object")
	}
	encoded := document["data_base64"]
	delete(document, "data_base64")
	attributes, err := stringifyAttributes(document)
	if err == nil {
		err = validateAttributes(attributes, "the attribute ")
	}
	decoded := &event{attributes: attributes, data: jsonNull}
	switch {
	case err != nil:
		return decoded, err
	case hasValue(data) && hasValue(encoded):
		return decoded, invalidEventf("data and data_base64 are mutually exclusive")
	case hasValue(encoded):
		return decoded, decoded.setBase64Data(encoded)
	case data != nil:
		decoded.data, decoded.hasData = data, true
	}
	return decoded, nil
}

// hasValue reports whether a member is present and not null.
func hasValue(member json.RawMessage) bool { return member != nil && string(member) != "null" }

func stringifyAttributes(document map[string]json.RawMessage) (attributes map[string]string, err error) {
	attributes = make(map[string]string, len(document))
	for name, raw := range document {
		token := string(raw)
		switch {
		case token == "null":
		case raw[0] == '"':
			attributes[name] = jsonString(raw)
		case token == "true" || token == "false" || isInteger(token):
			attributes[name] = token
		default:
			err = invalidEventf("the attribute '%s' must be a string, an integer or a boolean", name)
		}
	}
	return attributes, err
}

// validateAttributes rejects invalid attributes and defaults datacontenttype to JSON.
func validateAttributes(attributes map[string]string, prefix string) error {
	var problems []string
	for _, name := range requiredNames {
		if attributes[name] == "" {
			problems = append(problems, prefix+name+" is missing or empty")
		}
	}
	if version := attributes["specversion"]; version != "" && version != "1.0" {
		problems = append(problems, fmt.Sprintf("specversion is '%.20s'; only 1.0 is supported", version))
	}
	var nameProblems []string
	for name := range attributes {
		if name == "data" {
			nameProblems = append(nameProblems, prefix+"data is not allowed; send the data in the body")
		} else if !isAttributeName(name) {
			nameProblems = append(nameProblems, fmt.Sprintf("'%.80s' is not a valid attribute name (use a-z and 0-9)", name))
		}
	}
	slices.Sort(nameProblems)
	if problems = append(problems, nameProblems...); problems != nil {
		return invalidEventf("%s", strings.Join(problems, "; "))
	}
	if _, present := attributes["datacontenttype"]; !present {
		attributes["datacontenttype"] = jsonData
	}
	return nil
}

func isAttributeName(name string) bool {
	switch name { // fast path for common attributes
	case "specversion", "id", "source", "type", "datacontenttype", "subject", "time":
		return true
	}
	return len(name) <= 64 && consistsOf(name, alphanumeric)
}

func (e *event) setBase64Data(encoded json.RawMessage) error {
	contentType := e.attribute("datacontenttype")
	raw, isBase64 := fromBase64(encoded)
	if !isBase64 {
		return invalidEventf("data_base64 is not valid base64")
	}
	return e.setData(raw, mediaTypeOf(contentType), contentType)
}

// fromBase64 decodes a JSON string. Unlike the standard library, it rejects line breaks.
func fromBase64(encoded json.RawMessage) (raw []byte, valid bool) {
	var base64Text string
	if encoded[0] != '"' || json.Unmarshal(encoded, &base64Text) != nil {
		return nil, false
	}
	raw, err := base64.StdEncoding.DecodeString(base64Text)
	return raw, err == nil && !strings.ContainsAny(base64Text, "\r\n")
}

// checkSyntax returns an *invalidEvent unless the event's data is JSON.
func (e *event) checkSyntax() error {
	if json.Valid(e.data) {
		return nil
	}
	return notJSON(json.Unmarshal(e.data, new(any)))
}

func notJSON(err error) error {
	return invalidEventf("the body is not JSON: %v", err)
}

// unquote decodes an attribute from a header. The HTTP binding requires percent-encoding, but Knative sends raw UTF-8.
// Anything else is read as Latin-1. The value may be in double quotes.
func unquote(value string) string {
	value = unescape(value)
	if utf8.ValidString(value) && !strings.Contains(value, "%") {
		return value
	}
	var raw strings.Builder
	for index := 0; index < len(value); index++ {
		if value[index] == '%' && index+2 < len(value) {
			if byte, err := url.PathUnescape(value[index : index+3]); err == nil {
				raw.WriteString(byte)
				index += 2
				continue
			}
		}
		raw.WriteByte(value[index])
	}
	if !utf8.ValidString(raw.String()) {
		return latin1(raw.String())
	}
	return raw.String()
}

// unescape removes the quotes and backslashes from a quoted string. Other strings are returned unchanged.
func unescape(value string) string {
	if len(value) < 2 || value[0] != '"' || value[len(value)-1] != '"' {
		return value
	}
	inner := value[1 : len(value)-1]
	var plain strings.Builder
	for index := 0; index < len(inner); index++ {
		switch {
		case inner[index] == '\\' && index+1 < len(inner):
			index++
		case inner[index] == '\\', inner[index] == '"':
			return value
		}
		plain.WriteByte(inner[index])
	}
	return plain.String()
}

func latin1(value string) string {
	runes := make([]rune, len(value))
	for index := 0; index < len(value); index++ {
		runes[index] = rune(value[index])
	}
	return string(runes)
}
