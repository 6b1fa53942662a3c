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

// Requests to events: CloudEvents 1.0 over HTTP, binary and structured mode, and plain JSON. Pure but for ids.
//
// A request with none of the `ce-` headers is a direct call: its body is the data, or has it as `payload` and nothing
// else. The `io.knative.lambda.invoke.*` events wrap their data in `payload`; it is taken out, their `invocationId`,
// `correlationId` and `metadata` (`deadlineAt`, `traceId`, `spanId`) are honoured. One that comes by the Broker is a
// `parser.start` whose extension `invocation` says what it was.

const (
	directType   = "io.knative.lambda.invoke.sync"
	directSource = "io.knative.lambda/direct"
	invokePrefix = "io.knative.lambda.invoke."
	startType    = "network.notifi.lambda.parser.start"
	structuredAs = "application/cloudevents+json"
	jsonData     = "application/json"

	digits       = "0123456789"
	alphanumeric = "abcdefghijklmnopqrstuvwxyz" + digits
	// mediaName has the characters of media types in lower case, besides "+".
	mediaName = alphanumeric + "_.!#$&^-"
)

var (
	requiredNames = []string{"specversion", "id", "source", "type"}
	nothing       = json.RawMessage("null")
	// attributeHeaders are those that events have as a rule.
	attributeHeaders = map[string]string{
		"Ce-Specversion": "specversion", "Ce-Id": "id", "Ce-Source": "source", "Ce-Type": "type",
		"Ce-Subject": "subject", "Ce-Time": "time",
	}
)

// invalidEvent says that the request holds no event: the sender's fault, never worth a retry.
type invalidEvent struct {
	message string
	// status is that of the answer.
	status int
}

func (e *invalidEvent) Error() string { return e.message }

func refuse(format string, values ...any) error {
	return &invalidEvent{fmt.Sprintf(format, values...), http.StatusBadRequest}
}

// byteOrderMark begins JSON that Windows' editors saved; RFC 8259 lets a reader skip it.
var byteOrderMark = []byte("\uFEFF")

// event is a decoded request. Attributes are all of its context attributes as text, extensions included.
type event struct {
	attributes map[string]string
	// data is JSON whose syntax has not been looked at in binary mode; `null` when there is none. Bytes are a text
	// in base64.
	data json.RawMessage
	// content is what came as no JSON: a string or a []byte, else nil.
	content any
	// invocationID and correlationID are what an invocation event asked for, else empty.
	invocationID, correlationID string
	// metadata is what an invocation event tells about itself: retryCount and whatever else its sender put there.
	metadata map[string]any
	// deadlineAt is when the caller no longer wants the answer; zero if it did not say.
	deadlineAt time.Time
}

func (e *event) attribute(name string) string { return e.attributes[name] }

// described returns what a request that is refused says of its event, as far as that could be read: it is in the log.
func (e *event) described() *event {
	attributes := map[string]string{}
	if e != nil {
		maps.Copy(attributes, e.attributes)
	}
	attributes["id"] = cmp.Or(attributes["id"], newID())
	return &event{attributes: attributes}
}

// decode decodes a request. The error is an *invalidEvent.
func decode(header http.Header, body []byte) (*event, error) {
	contentType := header.Get("Content-Type")
	if _, isEvent := header["Ce-Specversion"]; isEvent && contentType == "" {
		contentType = jsonData // eventing-rabbitmq drops a content type that is an AMQP property
	}
	mediaType := mediaTypeOf(contentType)
	if packed := header["Content-Encoding"]; packed != nil && (strings.HasPrefix(mediaType, "text/") || isJSON(mediaType)) {
		plain, err := unpacked(body, packed[0]) // bytes reach the handler as they were sent
		if err != nil {
			found, _ := decodeMode(header, mediaType, body)
			return found, err
		}
		body = plain
	}
	found, err := decodeMode(header, mediaType, body)
	if err != nil {
		return found, err
	}
	kind := found.attribute("type")
	switch _, readdressed := found.attributes["invocation"]; {
	case strings.HasPrefix(kind, invokePrefix):
		return found, found.unwrap()
	case kind == startType && readdressed:
		return found, found.restore()
	}
	return found, nil
}

// restore makes an event the call that it stands for: it had to take its function's address to get here.
func (e *event) restore() error {
	var said map[string]json.RawMessage
	if json.Unmarshal([]byte(e.attributes["invocation"]), &said) != nil || said == nil {
		return refuse("the invocation attribute must be a JSON object")
	}
	for _, name := range []string{"id", "source", "type"} {
		if value := text(said[name]); value != "" {
			e.attributes[name] = value
		}
	}
	if subject, asked := said["subject"]; asked { // of an event that the function asked for; null: it had none
		delete(e.attributes, "subject")
		if value := text(subject); value != "" {
			e.attributes["subject"] = value
		}
	}
	e.invocationID = text(said["invocationId"])
	return e.takeMetadata(said["metadata"])
}

func decodeMode(header http.Header, mediaType string, body []byte) (*event, error) {
	switch {
	case mediaType == structuredAs:
		return structured(body)
	case strings.HasPrefix(mediaType, "application/cloudevents"):
		return nil, refuse("content type '%s': batches are not supported; send one event per request as %s", mediaType, structuredAs)
	}
	found, err := binaryOrPlain(header, mediaType)
	if err != nil {
		return found, err
	}
	if mediaType == "text/plain" && found.isDirect() && isObject(body) { // as browsers send it where code names no type
		return found, refuse("content type 'text/plain': the body is JSON; send it as application/json")
	}
	return found, found.hold(body, mediaType, header.Get("Content-Type"))
}

func (e *event) isDirect() bool { return e.attribute("source") == directSource }

func isObject(body []byte) bool {
	return bytes.HasPrefix(bytes.TrimSpace(body), []byte("{")) && json.Valid(body)
}

// hold makes a body the event's data: JSON's value, a text, or the bytes of anything else.
func (e *event) hold(body []byte, mediaType, contentType string) error {
	isText := strings.HasPrefix(mediaType, "text/") && isBytes(mediaType)
	switch {
	case len(body) == 0:
		return nil
	case mediaType == jsonData || isJSON(mediaType):
		if body = bytes.TrimPrefix(body, byteOrderMark); len(body) == 0 {
			return nil
		}
		if !utf8.Valid(body) {
			return refuse("the body is not JSON: it is not UTF-8")
		}
		e.data = body
		return nil
	case isText && !utf8.Valid(body):
		text, err := textOf(body, contentType)
		if err != nil {
			return err
		}
		e.content = text
	case isText:
		e.content = string(body)
	case isBytes(mediaType):
		e.content = body
	default:
		return refuse("content type '%s': the body must be JSON (application/json or %s), text (text/plain) "+
			"or binary (application/octet-stream)", mediaType, structuredAs)
	}
	e.data, _ = json.Marshal(e.content) // texts and bytes always can be
	return nil
}

func isJSON(mediaType string) bool {
	kind, subtype, _ := strings.Cut(mediaType, "/")
	format, isOne := strings.CutSuffix(subtype, "+json")
	return consistsOf(kind, mediaName+"+") && (subtype == "json" || isOne && consistsOf(format, mediaName))
}

// isBytes tells what reaches a handler as bytes; forms are refused, and so is what says no type.
func isBytes(mediaType string) bool {
	kind, subtype, _ := strings.Cut(mediaType, "/")
	return kind != "" && subtype != "" && !isFormType(mediaType)
}

func isFormType(mediaType string) bool {
	kind, subtype, _ := strings.Cut(mediaType, "/")
	return kind == "multipart" && subtype != "" || mediaType == "application/x-www-form-urlencoded"
}

// isForm says whether a request holds a form, and is no event.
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

func isWhole(number string) bool { return consistsOf(strings.TrimPrefix(number, "-"), digits) }

// consistsOf says whether a text has these characters only, and at least one.
func consistsOf(text, characters string) bool {
	return text != "" && strings.Trim(text, characters) == ""
}

// unwrap takes the payload of an invocation event for its data, if it has one.
func (e *event) unwrap() error {
	if first := bytes.TrimLeft(e.data, " \t\r\n"); len(first) == 0 || first[0] != '{' {
		return nil
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(e.data, &fields); err != nil {
		return notJSON(err)
	}
	payload, wrapped := fields["payload"]
	if !wrapped || e.isDirect() && len(fields) > 1 {
		return nil
	}
	e.data = payload
	if string(fields["isBase64Encoded"]) == "true" {
		raw, isBase64 := fromBase64(payload)
		if !isBase64 {
			return refuse("isBase64Encoded is true, but the payload is not valid base64")
		}
		e.content = raw
	}
	e.invocationID, e.correlationID = text(fields["invocationId"]), text(fields["correlationId"])
	return e.takeMetadata(fields["metadata"])
}

func (e *event) takeMetadata(raw json.RawMessage) error {
	if raw == nil {
		return nil
	}
	if json.Unmarshal(raw, &e.metadata) != nil {
		return refuse("metadata must be a JSON object")
	}
	value := e.metadata["deadlineAt"]
	if value == nil {
		return nil
	}
	written, _ := value.(string)
	at, err := time.Parse(time.RFC3339Nano, strings.ToUpper(written))
	if _, offset := at.Zone(); err != nil || offset%86400 != offset {
		const allowed = "expected an RFC 3339 timestamp, such as 2026-01-31T12:00:00Z"
		return refuse("metadata.deadlineAt is '%.40v'; %s", value, allowed)
	}
	e.deadlineAt = at
	return nil
}

// traceparent returns the trace that the metadata names, empty if none.
func (e *event) traceparent() string {
	traceID, _ := e.metadata["traceId"].(string)
	spanID, _ := e.metadata["spanId"].(string)
	if traceID == "" || spanID == "" {
		return ""
	}
	return "00-" + traceID + "-" + spanID + "-01"
}

// text returns a JSON text's value, empty if it is none.
func text(raw json.RawMessage) string {
	var value string
	if json.Unmarshal(raw, &value) != nil {
		return ""
	}
	return value
}

func binaryOrPlain(header http.Header, mediaType string) (*event, error) {
	attributes := make(map[string]string, 8)
	for name, values := range header {
		if len(name) <= 3 || name[:3] != "Ce-" {
			continue
		}
		attribute, usual := attributeHeaders[name]
		if !usual {
			attribute = strings.ToLower(name[3:])
		}
		attributes[attribute] = unquote(values[0])
	}
	if len(attributes) == 0 {
		attributes["specversion"], attributes["id"] = "1.0", newID()
		attributes["source"], attributes["type"] = directSource, directType
		attributes["datacontenttype"] = cmp.Or(mediaType, jsonData)
		return &event{attributes: attributes, data: nothing}, nil
	}
	if mediaType != "" {
		attributes["datacontenttype"] = mediaType
	}
	return &event{attributes: attributes, data: nothing}, check(attributes, "the header ce-")
}

func structured(body []byte) (*event, error) {
	body = bytes.TrimPrefix(body, byteOrderMark)
	if !utf8.Valid(body) {
		return nil, refuse("the body is not JSON: it is not UTF-8")
	}
	var document map[string]json.RawMessage
	if err := json.Unmarshal(body, &document); err != nil && len(body) > 0 && !json.Valid(body) {
		return nil, notJSON(err)
	}
	if document == nil {
		return nil, refuse("a structured event must be a JSON object")
	}
	data, encoded := take(document, "data"), take(document, "data_base64")
	attributes, err := texts(document)
	if err == nil {
		err = check(attributes, "the attribute ")
	}
	found := &event{attributes: attributes, data: nothing}
	switch {
	case err != nil:
		return found, err
	case data != nil && encoded != nil:
		return found, refuse("data and data_base64 are mutually exclusive")
	case encoded != nil:
		return found, found.holdBase64(encoded)
	case data != nil:
		found.data = data
	}
	return found, nil
}

// take removes a member and returns it; null counts as absent.
func take(document map[string]json.RawMessage, name string) json.RawMessage {
	value := document[name]
	delete(document, name)
	if string(value) == "null" {
		return nil
	}
	return value
}

func texts(document map[string]json.RawMessage) (found map[string]string, err error) {
	found = make(map[string]string, len(document))
	for name, raw := range document {
		token := string(raw)
		switch {
		case token == "null":
		case raw[0] == '"':
			found[name] = text(raw)
		case token == "true" || token == "false" || isWhole(token):
			found[name] = token
		default:
			err = refuse("the attribute '%s' must be a string, an integer or a boolean", name)
		}
	}
	return found, err
}

// check refuses attributes that are not an event's, and adds the type of data that JSON events may leave out.
func check(attributes map[string]string, place string) error {
	var problems []string
	for _, name := range requiredNames {
		if attributes[name] == "" {
			problems = append(problems, place+name+" is missing or empty")
		}
	}
	if version := attributes["specversion"]; version != "" && version != "1.0" {
		problems = append(problems, fmt.Sprintf("specversion is '%.20s'; only 1.0 is supported", version))
	}
	var strange []string
	for name := range attributes {
		if name == "data" {
			strange = append(strange, place+"data is not allowed; send the data in the body")
		} else if !isAttributeName(name) {
			strange = append(strange, fmt.Sprintf("'%.80s' is not a valid attribute name (use a-z and 0-9)", name))
		}
	}
	slices.Sort(strange)
	if problems = append(problems, strange...); problems != nil {
		return refuse("%s", strings.Join(problems, "; "))
	}
	if _, told := attributes["datacontenttype"]; !told {
		attributes["datacontenttype"] = jsonData
	}
	return nil
}

func isAttributeName(name string) bool {
	switch name { // what every event has: spares the search
	case "specversion", "id", "source", "type", "datacontenttype", "subject", "time":
		return true
	}
	return len(name) <= 64 && consistsOf(name, alphanumeric)
}

func (e *event) holdBase64(encoded json.RawMessage) error {
	contentType := e.attribute("datacontenttype")
	raw, isBase64 := fromBase64(encoded)
	if !isBase64 {
		return refuse("data_base64 is not valid base64")
	}
	return e.hold(raw, mediaTypeOf(contentType), contentType)
}

// fromBase64 decodes a JSON text, in which Go's library would skip line ends.
func fromBase64(encoded json.RawMessage) (raw []byte, valid bool) {
	written := text(encoded)
	raw, err := base64.StdEncoding.DecodeString(written)
	return raw, err == nil && encoded[0] == '"' && !strings.ContainsAny(written, "\r\n")
}

func notJSON(err error) error {
	return refuse("the body is not JSON: %v", err)
}

// unquote returns the text of an attribute: percent-encoded, or UTF-8 as it is.
// The binding wants the first, and Knative sends the second. Anything else is latin-1. All may stand in double quotes.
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

// unescape takes the double quotes off a text, and the backslashes in it; any other text stays as it is.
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
