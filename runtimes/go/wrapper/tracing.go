//go:build go1.24

package wrapper

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// Spans of calls, sent over OTLP where an endpoint is set; a nil tracer, and a nil recording, do nothing.
//
// A sampled call is `receive_cloudevent`, and below it `parse_event`, `handler_execution` and `build_response`. What a
// collector does not take is dropped: no call waits for it or fails. Variables, limits and names are the Python
// wrapper's (runtimes/python/wrapper/tracing.py), which says where they are from.

const (
	// batchAfter is how long the first call of a batch waits for others.
	batchAfter = time.Second
	batchCalls = 128
	// maxCalls wait to be sent; further ones are dropped.
	maxCalls = 2048
	// sendTimeout is how long a collector may be silent.
	sendTimeout = 5 * time.Second
	// maxCharacters are kept of each attribute of an event, and of an error's text twice as many.
	maxCharacters = 128

	internalKind, serverKind, errorStatus = 1, 2, 2
)

// recording has the spans of one sampled call.
type recording struct {
	tracer *tracer
	// trace has the handler's span.
	trace            trace
	spanID, parentID string
	// attributes are there once the reply is made.
	attributes                          []attribute
	received, parsed, handled, answered time.Time
	// handler is how long the handler ran; 0: it was not called.
	handler time.Duration
	failure *failure
}

// record keeps the outcome of the call, as soon as that is known.
func (r *recording) record(made outcome) {
	if r == nil {
		return
	}
	r.handled, r.failure = time.Now(), made.failure
	if made.failure == nil || made.failure.status != http.StatusServiceUnavailable { // for want of a place, after a wait
		r.handler = made.duration
	}
}

// finish queues the spans to be sent, once the reply is made.
func (r *recording) finish(c *call) {
	if r == nil {
		return
	}
	r.answered, r.attributes = time.Now(), described(c)
	select {
	case r.tracer.calls <- r:
	default: // too many wait
	}
	if len(r.tracer.calls) >= batchCalls {
		select {
		case r.tracer.enough <- struct{}{}:
		default:
		}
	}
}

// tracer takes calls from any goroutine, and sends them from one of its own.
type tracer struct {
	url      string
	headers  map[string]string
	resource []attribute
	sampler  sampler
	client   http.Client
	calls    chan *recording
	enough   chan struct{}
	closing  chan struct{}
	closed   chan struct{}
	failing  bool
}

// newTracer returns the tracer that the environment describes; nil if there is none.
func newTracer(getenv func(string) string, settings *settings) *tracer {
	ofTraces := func(name string) string {
		return cmp.Or(getenv("OTEL_EXPORTER_OTLP_TRACES_"+name), getenv("OTEL_EXPORTER_OTLP_"+name))
	}
	if strings.EqualFold(getenv("OTEL_SDK_DISABLED"), "true") || ofTraces("ENDPOINT") == "" {
		return nil
	}
	base := strings.TrimRight(getenv("OTEL_EXPORTER_OTLP_ENDPOINT"), "/")
	endpoint := cmp.Or(getenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"), base+"/v1/traces")
	parsed, err := url.Parse(endpoint)
	if ofTraces("PROTOCOL") == "grpc" || err != nil || (parsed.Scheme != "http" && parsed.Scheme != "https") {
		logger("wrapper").Warn("span export is disabled: it requires OTLP over HTTP and an http(s) URL", "endpoint", endpoint)
		return nil
	}
	made := &tracer{
		url:      endpoint,
		headers:  pairs(ofTraces("HEADERS")),
		resource: resource(getenv, settings),
		sampler:  newSampler(getenv),
		client:   http.Client{Timeout: sendTimeout, Transport: &http.Transport{}},
		calls:    make(chan *recording, maxCalls),
		enough:   make(chan struct{}, 1),
		closing:  make(chan struct{}),
		closed:   make(chan struct{}),
	}
	go made.run()
	return made
}

// receive returns when a request came.
func (t *tracer) receive() (now time.Time) {
	if t != nil {
		now = time.Now()
	}
	return now
}

// begin gives a call its place in its trace: what the handler hands on is its own span.
func (t *tracer) begin(c *call, received time.Time) *call {
	if t == nil {
		return c
	}
	before := c.trace
	traceID, spanID, flags := cmp.Or(before.traceID, randomHex(16)), randomHex(8), "00"
	sampled := t.sampler.wants(before, traceID)
	if sampled {
		flags = "01"
	}
	c.trace = trace{"00-" + traceID + "-" + spanID + "-" + flags, traceID, spanID, flags, before.tracestate}
	if sampled {
		c.recording = &recording{
			tracer: t, trace: c.trace, spanID: randomHex(8), parentID: before.spanID, received: received, parsed: time.Now(),
		}
	}
	return c
}

// close sends what waits, for at most this long.
func (t *tracer) close(limit time.Duration) {
	if t == nil {
		return
	}
	close(t.closing)
	select {
	case <-t.closed:
	case <-time.After(limit):
	}
}

func (t *tracer) run() {
	defer close(t.closed)
	for {
		select {
		case first := <-t.calls:
			select {
			case <-time.After(batchAfter):
			case <-t.enough:
			case <-t.closing:
			}
			t.sendWaiting(first)
		case <-t.closing:
			t.sendWaiting()
			return
		}
	}
}

// sendWaiting sends these calls and those that wait now; those that come meanwhile wait for others again.
func (t *tracer) sendWaiting(batch ...*recording) {
	for waiting := len(t.calls); waiting > 0 || len(batch) > 0; batch = nil {
		for ; waiting > 0 && len(batch) < batchCalls; waiting-- {
			batch = append(batch, <-t.calls)
		}
		t.send(batch)
	}
}

func (t *tracer) send(calls []*recording) {
	var spans []span
	for _, call := range calls {
		spans = append(spans, call.spans()...)
	}
	scope := map[string]any{"scope": map[string]string{"name": "knative-lambda"}, "spans": spans}
	resource := map[string]any{"resource": map[string]any{"attributes": t.resource}, "scopeSpans": []any{scope}}
	body, _ := json.Marshal(map[string]any{"resourceSpans": []any{resource}}) // texts, numbers and booleans
	err := t.post(body)
	if err != nil && !t.failing {
		logger("wrapper").Warn("spans were dropped", "endpoint", t.url, "error", err.Error())
	}
	t.failing = err != nil
}

func (t *tracer) post(body []byte) error {
	request, err := http.NewRequest(http.MethodPost, t.url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	for name, value := range t.headers {
		request.Header.Set(name, value)
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := t.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body) // so that the connection can be used again
	if response.StatusCode >= http.StatusMultipleChoices {
		return errors.New("the collector returned " + response.Status)
	}
	return nil
}

// sampler decides which calls are sampled: OpenTelemetry's samplers that need no server.
type sampler struct {
	// follows says that the sampled flag of an incoming traceparent is followed.
	follows bool
	// share is the part of all other traces that is sampled, chosen by their ids.
	share float64
}

// newSampler reads the sampler; values that are not understood count as unset, as the specification says.
func newSampler(getenv func(string) string) sampler {
	base, follows := strings.CutPrefix(cmp.Or(getenv("OTEL_TRACES_SAMPLER"), "parentbased_always_on"), "parentbased_")
	share, err := strconv.ParseFloat(getenv("OTEL_TRACES_SAMPLER_ARG"), 64)
	switch {
	case base == "always_off":
		share = 0
	case base != "traceidratio" || err != nil:
		share = 1
	}
	return sampler{follows, share}
}

// wants returns whether to sample a call with this incoming trace, in the trace of this id.
func (s sampler) wants(before trace, traceID string) bool {
	if before.traceID != "" && s.follows {
		return before.sampledID() != ""
	}
	place, _ := strconv.ParseUint(traceID[16:], 16, 64)
	return float64(place) < s.share*math.Pow(2, 64)
}

// attribute is a name with its value, a text or a bool, in OTLP's JSON.
type attribute struct {
	Key   string         `json:"key"`
	Value map[string]any `json:"value"`
}

func textAttribute(name, value string) attribute {
	return attribute{name, map[string]any{"stringValue": value}}
}

func resource(getenv func(string) string, settings *settings) (found []attribute) {
	known := map[string]string{
		"service.name":       settings.functionName,
		"service.version":    getenv("K_REVISION"),
		"k8s.namespace.name": settings.functionNamespace,
		"host.name":          getenv("HOSTNAME"),
		"lambda.function":    settings.thirdPartyID + "/" + settings.parserID,
	}
	maps.Copy(known, pairs(getenv("OTEL_RESOURCE_ATTRIBUTES")))
	known["service.name"] = cmp.Or(getenv("OTEL_SERVICE_NAME"), known["service.name"])
	for name, value := range known {
		if value != "" {
			found = append(found, textAttribute(name, value))
		}
	}
	return found
}

// pairs returns `a=1,b=2` as a map; values are percent-encoded.
func pairs(text string) map[string]string {
	found := map[string]string{}
	for _, part := range strings.Split(text, ",") {
		name, value, _ := strings.Cut(part, "=")
		value = strings.TrimSpace(value)
		if decoded, err := url.PathUnescape(value); err == nil {
			value = decoded
		}
		if name = strings.TrimSpace(name); name != "" {
			found[name] = value
		}
	}
	return found
}

func described(c *call) []attribute {
	trigger, source := "pubsub", c.event.attribute("source")
	if source == directSource {
		trigger = "http"
	}
	return []attribute{
		textAttribute("ce.type", beginning(c.event.attribute("type"), maxCharacters)),
		textAttribute("ce.source", beginning(source, maxCharacters)),
		textAttribute("ce.id", beginning(c.event.attribute("id"), maxCharacters)),
		textAttribute("correlation.id", beginning(c.correlationID, maxCharacters)),
		textAttribute("faas.trigger", trigger),
		textAttribute("faas.invocation_id", beginning(c.invocationID, maxCharacters)),
		{"faas.coldstart", map[string]any{"boolValue": c.coldStart}},
	}
}

// span is one in OTLP's JSON: ids in hex, whole numbers of 64 bits as text.
type span struct {
	TraceID    string         `json:"traceId"`
	SpanID     string         `json:"spanId"`
	ParentID   string         `json:"parentSpanId"`
	TraceState string         `json:"traceState"`
	Name       string         `json:"name"`
	Kind       int            `json:"kind"`
	Began      int64          `json:"startTimeUnixNano,string"`
	Ended      int64          `json:"endTimeUnixNano,string"`
	Attributes []attribute    `json:"attributes,omitempty"`
	Status     map[string]any `json:"status,omitempty"`
}

// spans returns the spans of a call.
func (r *recording) spans() []span {
	part := func(name, spanID string, began, ended time.Time) span {
		return span{
			TraceID: r.trace.traceID, SpanID: spanID, ParentID: r.spanID, TraceState: r.trace.tracestate, Name: name,
			Kind: internalKind, Began: began.UnixNano(), Ended: ended.UnixNano(),
		}
	}
	server := part("receive_cloudevent", r.spanID, r.received, r.answered)
	server.Kind, server.ParentID, server.Attributes = serverKind, r.parentID, r.attributes
	if r.failure != nil {
		server.Attributes = append(server.Attributes, textAttribute("error.type", r.failure.kind))
		server.Status = map[string]any{"code": errorStatus, "message": beginning(r.failure.message, 2*maxCharacters)}
	}
	found := []span{server, part("parse_event", randomHex(8), r.received, r.parsed)}
	if r.handler == 0 {
		// The reply names the handler's span as its parent: without a handler it is this one.
		return append(found, part("build_response", r.trace.spanID, r.handled, r.answered))
	}
	handler := part("handler_execution", r.trace.spanID, r.handled.Add(-r.handler), r.handled)
	handler.Status = server.Status
	return append(found, handler, part("build_response", randomHex(8), r.handled, r.answered))
}

// beginning returns at most so many bytes of a text, and no half character; the rest is not kept in memory.
func beginning(text string, length int) string {
	if len(text) <= length {
		return text
	}
	return strings.ToValidUTF8(strings.Clone(text[:length]), "")
}

func randomHex(bytes int) string {
	raw := randomBytes()
	return hex.EncodeToString(raw[:bytes])
}
