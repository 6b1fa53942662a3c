//go:build go1.24

package wrapper

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// invocation is one handler invocation. It is also a context.Context that is cancelled at the deadline.
type invocation struct {
	settings      *settings
	event         *event
	invocationID  string
	correlationID string
	trace         trace
	coldStart     bool
	// deadlineAt is when the handler times out. expire then cancels timeout. They are set when the handler starts.
	deadlineAt time.Time
	timeout    context.Context
	expire     func()
	// recording holds the invocation's spans. It is nil if the invocation is not sampled.
	recording *recording
	// original is the request, if a permanent rejection must include it. Otherwise it is nil.
	original *originalRequest
	// exchange is the web request being served. It is nil for an event.
	exchange *exchange
	// requests are the recorded outgoing requests.
	requests []*outgoing
}

// trace is a W3C trace context. Its fields are empty if the request had no valid one. It identifies the handler's span
// if tracing is enabled, and the sender's span otherwise.
type trace struct{ traceparent, traceID, spanID, flags, tracestate string }

// sampledID returns the trace ID if the trace is sampled, or "" otherwise.
func (t trace) sampledID() string {
	if flags, err := strconv.ParseUint(t.flags, 16, 8); err != nil || flags&1 == 0 {
		return ""
	}
	return t.traceID
}

// contextID returns the scheduler's contextId if the reply must contain it, or "" otherwise.
func (c *invocation) contextID() string {
	if !c.settings.reportContext {
		return ""
	}
	start, end := findMember(c.event.data, "contextId")
	return jsonString(c.event.data[start:end])
}

type invocationKey struct{}

// Value exposes metadata under string keys, so that a handler needs no import. The keys are the event's attribute names
// ("id", "source", "type", ...); "correlation_id", "invocation_id", "function_name", "function_namespace",
// "third_party_id", "parser_id", "traceparent" and "tracestate" (strings); "cold_start" (bool); and "metadata" of an
// invocation event (map[string]any). The key "emit" has the method emit.
func (c *invocation) Value(key any) any {
	if key == (invocationKey{}) {
		return c
	}
	name, isString := key.(string)
	if !isString {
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
	case "emit":
		return c.emit
	case "metadata":
		return c.event.metadata
	}
	if value, present := c.event.attributes[name]; present {
		return value
	}
	return nil
}

// ContextValues returns the values that an invocation's context has under string keys, except the function "emit".
func ContextValues(ctx context.Context) map[string]any {
	c, values := ctx.Value(invocationKey{}).(*invocation), map[string]any{}
	for name, value := range c.event.attributes {
		values[name] = value
	}
	for _, name := range []string{
		"correlation_id", "invocation_id", "function_name", "function_namespace", "third_party_id", "parser_id",
		"traceparent", "tracestate", "cold_start", "metadata",
	} {
		values[name] = c.Value(name)
	}
	return values
}

func newInvocation(settings *settings, header http.Header, event *event, coldStart bool) *invocation {
	c := &invocation{settings: settings, event: event, coldStart: coldStart, timeout: context.Background()}
	c.invocationID = event.invocationID
	if c.invocationID == "" {
		c.invocationID = newID()
	}
	c.correlationID = correlationID(
		header.Get("X-Correlation-Id"), event.attribute("correlationid"), event.correlationID, event.attribute("id"),
	)
	c.trace = parseTrace(header.Get("Traceparent"), event.attribute("traceparent"), event.traceparent())
	if traceparent := c.trace.traceparent; traceparent != "" && traceparent == header.Get("Traceparent") {
		c.trace.tracestate = tracestate(header.Get("Tracestate"))
	} else if traceparent != "" {
		c.trace.tracestate = tracestate(event.attribute("tracestate"))
	}
	return c
}

// tracestate returns the state to propagate. It drops values that are invalid or exceed the 512 characters that W3C
// requires vendors to accept.
func tracestate(text string) string {
	isInvalid := func(character rune) bool { return unprintable(character) && character != ' ' && character != '\t' }
	if len(text) > 512 || strings.ContainsFunc(text, isInvalid) {
		return ""
	}
	return text
}

// randomBytes returns bytes for unique IDs, not for secrets. crypto/rand would cost a system call.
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

// correlationID returns the first candidate that is safe in a header and a log line, or a new ID.
func correlationID(candidates ...string) string {
	for _, text := range candidates {
		if text != "" && len(text) <= 256 && strings.IndexFunc(text, unprintable) < 0 {
			return text
		}
	}
	return newID()
}

func unprintable(character rune) bool { return character < 0x21 || character > 0x7e }

// parseTrace returns the first well-formed traceparent, or an empty trace.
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

// HasData reports whether the event of a handler's context has data, which may be null.
func HasData(ctx context.Context) bool {
	return ctx.Value(invocationKey{}).(*invocation).event.hasData
}
