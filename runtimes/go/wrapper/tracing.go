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

// Exports invocation spans over OTLP if an endpoint is set. The methods of a nil tracer or recording do nothing.
//
// A sampled invocation has the span `receive_cloudevent` with the children `parse_event`, `handler_execution` and
// `build_response`. Spans that the collector does not accept are dropped, so exporting never delays or fails an
// invocation. runtimes/python/wrapper/tracing.py explains the variables, limits and names.

const (
	// batchAfter is the longest wait for a batch to fill.
	batchAfter = time.Second
	batchSize  = 128
	// maxQueueSize limits the invocations queued for export. Further ones are dropped.
	maxQueueSize = 2048
	// sendTimeout limits a request to the collector.
	sendTimeout = 5 * time.Second
	// maxCharacters limits each event attribute. An error message may be twice as long.
	maxCharacters = 128

	internalKind, serverKind, errorStatus = 1, 2, 2
)

// recording holds the spans of one sampled invocation.
type recording struct {
	tracer *tracer
	// trace has the handler's span.
	trace            trace
	spanID, parentID string
	// attributes are set after the reply is built.
	attributes                           []attribute
	received, parsed, handled, responded time.Time
	// handler is how long the handler ran; 0: it was not called.
	handler time.Duration
	failure *failure
}

// record stores the invocation's outcome as soon as it is known.
func (r *recording) record(out outcome) {
	if r == nil {
		return
	}
	r.handled, r.failure = time.Now(), out.failure
	if out.failure == nil || out.failure.status != http.StatusServiceUnavailable { // a 503 only waited for a slot
		r.handler = out.duration
	}
}

// finish queues the spans for export after the reply is built.
func (r *recording) finish(c *invocation, more ...attribute) {
	if r == nil {
		return
	}
	r.responded, r.attributes = time.Now(), append(spanAttributes(c), more...)
	select {
	case r.tracer.queue <- r:
	default: // the queue is full
	}
	if len(r.tracer.queue) >= batchSize-1 { // run has taken the first recording of the batch
		select {
		case r.tracer.batchFull <- struct{}{}:
		default:
		}
	}
}

// tracer accepts recordings from any goroutine and exports them in the background.
type tracer struct {
	url       string
	headers   map[string]string
	resource  []attribute
	sampler   sampler
	client    http.Client
	queue     chan *recording
	batchFull chan struct{}
	closing   chan struct{}
	closed    chan struct{}
	failing   bool
}

// newTracer returns the tracer that the environment describes; nil if there is none.
func newTracer(getenv func(string) string, settings *settings) *tracer {
	exporterVariable := func(name string) string {
		return cmp.Or(getenv("OTEL_EXPORTER_OTLP_TRACES_"+name), getenv("OTEL_EXPORTER_OTLP_"+name))
	}
	if strings.EqualFold(getenv("OTEL_SDK_DISABLED"), "true") || exporterVariable("ENDPOINT") == "" {
		return nil
	}
	base := strings.TrimRight(getenv("OTEL_EXPORTER_OTLP_ENDPOINT"), "/")
	endpoint := cmp.Or(getenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"), base+"/v1/traces")
	parsed, err := url.Parse(endpoint)
	if exporterVariable("PROTOCOL") == "grpc" || err != nil || (parsed.Scheme != "http" && parsed.Scheme != "https") {
		logger("wrapper").Warn("span export is disabled: it requires OTLP over HTTP and an http(s) URL", "endpoint", endpoint)
		return nil
	}
	t := &tracer{
		url:       endpoint,
		headers:   parsePairs(exporterVariable("HEADERS")),
		resource:  resource(getenv, settings),
		sampler:   newSampler(getenv),
		client:    http.Client{Timeout: sendTimeout, Transport: &http.Transport{}},
		queue:     make(chan *recording, maxQueueSize),
		batchFull: make(chan struct{}, 1),
		closing:   make(chan struct{}),
		closed:    make(chan struct{}),
	}
	go t.run()
	return t
}

// receive returns the arrival time of a request.
func (t *tracer) receive() (now time.Time) {
	if t != nil {
		now = time.Now()
	}
	return now
}

// begin assigns the invocation its trace context. The handler propagates its own span.
func (t *tracer) begin(c *invocation, received time.Time) *invocation {
	if t == nil {
		return c
	}
	parent := c.trace
	traceID, spanID, flags := cmp.Or(parent.traceID, randomHex(16)), randomHex(8), "00"
	sampled := t.sampler.shouldSample(parent, traceID)
	if sampled {
		flags = "01"
	}
	c.trace = trace{"00-" + traceID + "-" + spanID + "-" + flags, traceID, spanID, flags, parent.tracestate}
	if sampled {
		c.recording = &recording{
			tracer: t, trace: c.trace, spanID: randomHex(8), parentID: parent.spanID, received: received, parsed: time.Now(),
		}
	}
	return c
}

// close exports the queued spans and waits at most for limit.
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
		case first := <-t.queue:
			select {
			case <-time.After(batchAfter):
			case <-t.batchFull:
			case <-t.closing:
			}
			t.flush(first)
		case <-t.closing:
			t.flush()
			return
		}
	}
}

// flush exports the batch and everything queued now. Later recordings go into the next batch.
func (t *tracer) flush(batch ...*recording) {
	for waiting := len(t.queue); waiting > 0 || len(batch) > 0; batch = nil {
		for ; waiting > 0 && len(batch) < batchSize; waiting-- {
			batch = append(batch, <-t.queue)
		}
		t.send(batch)
	}
}

func (t *tracer) send(batch []*recording) {
	var spans []span
	for _, call := range batch {
		spans = append(spans, call.spans()...)
	}
	scope := map[string]any{"scope": map[string]string{"name": "knative-lambda"}, "spans": spans}
	resource := map[string]any{"resource": map[string]any{"attributes": t.resource}, "scopeSpans": []any{scope}}
	// Cannot fail for strings, numbers and booleans.
	body, _ := json.Marshal(map[string]any{"resourceSpans": []any{resource}})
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

// sampler implements the OpenTelemetry samplers that need no server.
type sampler struct {
	// parentBased is true if the sampled flag of an incoming traceparent is honoured.
	parentBased bool
	// ratio is the fraction of all other traces that is sampled, selected by trace ID.
	ratio float64
}

// newSampler reads the sampler; values that are not understood count as unset, as the specification says.
func newSampler(getenv func(string) string) sampler {
	base, parentBased := strings.CutPrefix(cmp.Or(getenv("OTEL_TRACES_SAMPLER"), "parentbased_always_on"), "parentbased_")
	ratio, err := strconv.ParseFloat(getenv("OTEL_TRACES_SAMPLER_ARG"), 64)
	switch {
	case base == "always_off":
		ratio = 0
	case base != "traceidratio" || err != nil:
		ratio = 1
	}
	return sampler{parentBased, ratio}
}

// shouldSample reports whether to sample an invocation with the given parent and trace ID.
func (s sampler) shouldSample(parent trace, traceID string) bool {
	if parent.traceID != "" && s.parentBased {
		return parent.sampledID() != ""
	}
	idValue, _ := strconv.ParseUint(traceID[16:], 16, 64)
	return float64(idValue) < s.ratio*math.Pow(2, 64)
}

// attribute is a string or boolean attribute in OTLP JSON.
type attribute struct {
	Key   string         `json:"key"`
	Value map[string]any `json:"value"`
}

func stringAttribute(name, value string) attribute {
	return attribute{name, map[string]any{"stringValue": value}}
}

func resource(getenv func(string) string, settings *settings) (attributes []attribute) {
	values := map[string]string{
		"service.name":       settings.functionName,
		"service.version":    getenv("K_REVISION"),
		"k8s.namespace.name": settings.functionNamespace,
		"host.name":          getenv("HOSTNAME"),
		"lambda.function":    settings.thirdPartyID + "/" + settings.parserID,
	}
	maps.Copy(values, parsePairs(getenv("OTEL_RESOURCE_ATTRIBUTES")))
	values["service.name"] = cmp.Or(getenv("OTEL_SERVICE_NAME"), values["service.name"])
	for name, value := range values {
		if value != "" {
			attributes = append(attributes, stringAttribute(name, value))
		}
	}
	return attributes
}

// parsePairs returns `a=1,b=2` as a map; values are percent-encoded.
func parsePairs(text string) map[string]string {
	pairs := map[string]string{}
	for _, part := range strings.Split(text, ",") {
		name, value, _ := strings.Cut(part, "=")
		value = strings.TrimSpace(value)
		if decoded, err := url.PathUnescape(value); err == nil {
			value = decoded
		}
		if name = strings.TrimSpace(name); name != "" {
			pairs[name] = value
		}
	}
	return pairs
}

func spanAttributes(c *invocation) []attribute {
	trigger, source := "pubsub", c.event.attribute("source")
	if source == directSource {
		trigger = "http"
	}
	return []attribute{
		stringAttribute("ce.type", truncateBytes(c.event.attribute("type"), maxCharacters)),
		stringAttribute("ce.source", truncateBytes(source, maxCharacters)),
		stringAttribute("ce.id", truncateBytes(c.event.attribute("id"), maxCharacters)),
		stringAttribute("correlation.id", truncateBytes(c.correlationID, maxCharacters)),
		stringAttribute("faas.trigger", trigger),
		stringAttribute("faas.invocation_id", truncateBytes(c.invocationID, maxCharacters)),
		{"faas.coldstart", map[string]any{"boolValue": c.coldStart}},
	}
}

// httpAttributes returns the further attributes of a web request.
func httpAttributes(web *httpLogFields) []attribute {
	return []attribute{
		stringAttribute("http.request.method", truncateBytes(web.Method, maxCharacters)),
		stringAttribute("url.path", truncateBytes(web.Path, maxCharacters)),
		{"http.response.status_code", map[string]any{"intValue": strconv.Itoa(web.Status)}},
	}
}

// span is a span in OTLP JSON, with IDs in hex and 64-bit integers as strings.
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

// spans returns the spans of an invocation.
func (r *recording) spans() []span {
	newSpan := func(name, spanID string, start, ended time.Time) span {
		return span{
			TraceID: r.trace.traceID, SpanID: spanID, ParentID: r.spanID, TraceState: r.trace.tracestate, Name: name,
			Kind: internalKind, Began: start.UnixNano(), Ended: ended.UnixNano(),
		}
	}
	server := newSpan("receive_cloudevent", r.spanID, r.received, r.responded)
	server.Kind, server.ParentID, server.Attributes = serverKind, r.parentID, r.attributes
	if r.failure != nil {
		server.Attributes = append(server.Attributes, stringAttribute("error.type", r.failure.kind))
		server.Status = map[string]any{"code": errorStatus, "message": truncateBytes(r.failure.message, 2*maxCharacters)}
	}
	spans := []span{server, newSpan("parse_event", randomHex(8), r.received, r.parsed)}
	if r.handler == 0 {
		// The reply's parent is the handler's span ID. If the handler did not run, this span uses that ID.
		return append(spans, newSpan("build_response", r.trace.spanID, r.handled, r.responded))
	}
	handler := newSpan("handler_execution", r.trace.spanID, r.handled.Add(-r.handler), r.handled)
	handler.Status = server.Status
	return append(spans, handler, newSpan("build_response", randomHex(8), r.handled, r.responded))
}

// truncateBytes truncates text at a character boundary. It copies the result, so that the original can be freed.
func truncateBytes(text string, length int) string {
	if len(text) <= length {
		return text
	}
	return strings.ToValidUTF8(strings.Clone(text[:length]), "")
}

func randomHex(bytes int) string {
	raw := randomBytes()
	return hex.EncodeToString(raw[:bytes])
}
