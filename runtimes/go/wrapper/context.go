//go:build go1.24

package wrapper

import (
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
)

// call is one call of the handler; as a context it ends when the handler's time is over.
type call struct {
	settings      *settings
	deadline      *deadline
	event         *event
	invocationID  string
	correlationID string
	trace         trace
	coldStart     bool
	// recording has the spans of the call; nil if it is not sampled.
	recording *recording
	// came is the request, where an answer that refuses it for good has to hold it; else nil.
	came *arrival
	// exchange is the request of the web that the call is for; nil for an event.
	exchange *exchange
	// requests are those that it has sent, where they are kept.
	requests []*outgoing
}

// trace is a W3C trace context; its texts are empty if the request had none, or a malformed one. It is the handler's
// span where spans are sent, else the sender's.
type trace struct{ traceparent, traceID, spanID, flags, tracestate string }

// sampledID returns the trace's id if it is sampled, else an empty text.
func (t trace) sampledID() string {
	if flags, err := strconv.ParseUint(t.flags, 16, 8); err != nil || flags&1 == 0 {
		return ""
	}
	return t.traceID
}

// contextID returns the scheduler's contextId, if the reply must contain it; else an empty text.
func (c *call) contextID() string {
	if !c.settings.reportContext || len(c.event.data) == 0 {
		return ""
	}
	var fields map[string]json.RawMessage
	if json.Unmarshal(c.event.data, &fields) != nil {
		return ""
	}
	return text(fields["contextId"])
}

type callKey struct{}

// Value answers what a parser may ask of its context without importing anything: the event's attributes by their
// names ("id", "source", "type", ...), and "correlation_id", "invocation_id", "function_name",
// "function_namespace", "third_party_id", "parser_id", "traceparent", "tracestate" (texts), "cold_start" (a bool) and
// "metadata", an invocation event's own (map[string]any).
func (c *call) Value(key any) any {
	if key == (callKey{}) {
		return c
	}
	name, isText := key.(string)
	if !isText {
		return nil
	}
	switch name {
	case "correlation_id":
		return c.correlationID
	case "invocation_id":
		return c.invocationID
	case "function_name":
		return c.settings.functionName
	case "function_namespace":
		return c.settings.functionNamespace
	case "third_party_id":
		return c.settings.thirdPartyID
	case "parser_id":
		return c.settings.parserID
	case "traceparent":
		return c.trace.traceparent
	case "tracestate":
		return c.trace.tracestate
	case "cold_start":
		return c.coldStart
	case "metadata":
		return c.event.metadata
	}
	if value, present := c.event.attributes[name]; present {
		return value
	}
	return nil
}

func newCall(settings *settings, header http.Header, event *event, coldStart bool) *call {
	made := &call{settings: settings, event: event, coldStart: coldStart}
	made.invocationID = event.invocationID
	if made.invocationID == "" {
		made.invocationID = newID()
	}
	made.correlationID = correlationID(
		header.Get("X-Correlation-Id"), event.attribute("correlationid"), event.correlationID, event.attribute("id"),
	)
	made.trace = parseTrace(header.Get("Traceparent"), event.attribute("traceparent"), event.traceparent())
	if found := made.trace.traceparent; found != "" && found == header.Get("Traceparent") {
		made.trace.tracestate = tracestate(header.Get("Tracestate"))
	} else if found != "" {
		made.trace.tracestate = tracestate(event.attribute("tracestate"))
	}
	return made
}

// tracestate returns the state to propagate: longer ones than 512 characters, as all have to accept, are dropped.
func tracestate(text string) string {
	isOdd := func(character rune) bool { return unprintable(character) && character != ' ' && character != '\t' }
	if len(text) > 512 || strings.ContainsFunc(text, isOdd) {
		return ""
	}
	return text
}

// randomBytes returns bytes for unique ids, not for secrets: the system's own would cost a system call.
func randomBytes() (raw [16]byte) {
	binary.NativeEndian.PutUint64(raw[:8], rand.Uint64())
	binary.NativeEndian.PutUint64(raw[8:], rand.Uint64())
	return raw
}

// newID returns a random UUID (version 4).
func newID() string {
	raw := randomBytes()
	raw[6] = raw[6]&0x0f | 0x40
	raw[8] = raw[8]&0x3f | 0x80
	var text [36]byte
	hex.Encode(text[:8], raw[:4])
	hex.Encode(text[9:13], raw[4:6])
	hex.Encode(text[14:18], raw[6:8])
	hex.Encode(text[19:23], raw[8:10])
	hex.Encode(text[24:], raw[10:])
	text[8], text[13], text[18], text[23] = '-', '-', '-', '-'
	return string(text[:])
}

// correlationID returns the first candidate that is fit for a header and a log line, else a new id.
func correlationID(candidates ...string) string {
	for _, text := range candidates {
		if text != "" && len(text) <= 256 && strings.IndexFunc(text, unprintable) < 0 {
			return text
		}
	}
	return newID()
}

func unprintable(character rune) bool { return character < 0x21 || character > 0x7e }

// parseTrace returns the first well-formed traceparent of those given, else an empty trace.
func parseTrace(candidates ...string) trace {
	for _, text := range candidates {
		parts := strings.SplitN(text, "-", 5)
		if len(parts) < 4 || !isHex(parts[0], 2) || !isHex(parts[1], 32) || !isHex(parts[2], 16) || !isHex(parts[3], 2) {
			continue
		}
		if parts[0] == "00" && len(parts) > 4 || strings.ContainsFunc(text, unprintable) {
			continue
		}
		if parts[0] != "ff" && strings.Trim(parts[1], "0") != "" && strings.Trim(parts[2], "0") != "" {
			return trace{text, parts[1], parts[2], parts[3], ""}
		}
	}
	return trace{}
}

func isHex(text string, length int) bool {
	return len(text) == length && consistsOf(text, digits+"abcdef")
}
