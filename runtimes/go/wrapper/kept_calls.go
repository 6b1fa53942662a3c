//go:build go1.24

package wrapper

import (
	"cmp"
	"encoding/json"
	"math/bits"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
)

// Records a sample of invocations with their events and responses, for the invocation history and replay tests.
// runtimes/python/wrapper/kept_calls.py explains the limits and the format. A nil *invocationRecorder records nothing.

const (
	// regularBurst and outlierBurst are token bucket sizes. Each bucket gains one token per refillAfter.
	regularBurst, outlierBurst = 100, 20
	refillAfter                = 10 * time.Second
	// bytesPerToken makes a larger record cost several tokens.
	bytesPerToken = 4096
	// maxRecordedBytes is the size limit for a recorded event or response.
	maxRecordedBytes = 32 << 10
	// largeEventBytes is the most that a larger event and its response count for.
	largeEventBytes  = 3 * bytesPerToken
	recordBuildDelay = 100 * time.Millisecond
	maxShapes        = 1000
	// shapeSamplingInterval is the N for which every Nth invocation is checked for a new shape.
	shapeSamplingInterval = 16
)

// recordingSettings configure what is recorded.
type recordingSettings struct {
	Mask     []string
	Requests bool
	// Secrets holds variable names, which are replaced by their values at startup.
	Secrets []string
}

// invocationRecord is a recorded invocation, with enough of its request to replay it.
type invocationRecord struct {
	At        int64             `json:"at"`
	ID        string            `json:"id"`
	Ms        float64           `json:"ms"`
	IsOutlier bool              `json:"odd"`
	Event     map[string]string `json:"event"`
	Subject   string            `json:"subject"`
	Headers   map[string]string `json:"headers"`
	Body      any               `json:"body,omitempty"`
	Response  any               `json:"answer,omitempty"`
	Error     map[string]string `json:"error,omitempty"`
	Requests  []*requestRecord  `json:"requests,omitempty"`
	Mask      []string          `json:"mask"`
}

type pendingRecord struct {
	at      time.Time
	outlier bool
	request *request
	call    *invocation
	outcome outcome
}

type invocationRecorder struct {
	settings recordingSettings
	// running is nil unless outgoing requests are recorded.
	running                      *requestRecorder
	lock                         sync.Mutex
	regularTokens, outlierTokens float64
	refilledAt                   time.Time
	slowest                      time.Duration
	seen                         int
	shapes                       map[string]bool
	waiting                      []pendingRecord
	flushLock                    sync.Mutex
}

// newInvocationRecorder reads KNATIVE_LAMBDA_CALLS, which is `false` or an object. If it is unset, recording is enabled
// only in a Knative revision.
func newInvocationRecorder(getenv func(string) string) *invocationRecorder {
	recorder := &invocationRecorder{regularTokens: regularBurst, outlierTokens: outlierBurst, refilledAt: time.Now(), shapes: map[string]bool{}}
	config := getenv("KNATIVE_LAMBDA_CALLS")
	if config == "" && getenv("K_REVISION") == "" || json.Unmarshal([]byte(cmp.Or(config, "{}")), &recorder.settings) != nil {
		return nil
	}
	for index, name := range recorder.settings.Secrets {
		recorder.settings.Secrets[index] = getenv(name)
	}
	if recorder.settings.Requests {
		recorder.running = startRecordingRequests()
	}
	return recorder
}

// begin starts recording an invocation's outgoing requests.
func (k *invocationRecorder) begin(c *invocation) {
	if k != nil && k.running != nil {
		k.running.begin(c)
	}
}

// end stops recording an invocation's outgoing requests and returns their size in bytes.
func (k *invocationRecorder) end(c *invocation) int {
	if k == nil || k.running == nil {
		return 0
	}
	return k.running.end(c)
}

// add records an invocation if the rate limit allows it.
func (k *invocationRecorder) add(request *request, c *invocation, out outcome) {
	if k == nil {
		return
	}
	size := countBytes(len(request.body), len(out.result)) + k.end(c)
	k.lock.Lock()
	defer k.lock.Unlock()
	if since := time.Since(k.refilledAt); since > refillAfter {
		refill := float64(since) / float64(refillAfter)
		k.regularTokens = min(regularBurst, k.regularTokens+refill)
		k.outlierTokens = min(outlierBurst, k.outlierTokens+refill)
		k.refilledAt = time.Now()
		k.slowest -= k.slowest / 10
	}
	budget, outlier := &k.regularTokens, k.regularTokens < 1
	if outlier {
		if budget = &k.outlierTokens; k.outlierTokens < 1 || !k.isOutlier(c, out) {
			return
		}
	}
	*budget -= float64(1 + size/bytesPerToken)
	if k.waiting = append(k.waiting, pendingRecord{time.Now(), outlier, request, c, out}); len(k.waiting) == 1 {
		time.AfterFunc(recordBuildDelay, k.flush)
	}
}

// countBytes returns what an event and its response of these sizes count for in the budget.
func countBytes(event, response int) int {
	if response > maxRecordedBytes {
		response = 0
	}
	if event > maxRecordedBytes {
		return min(response, largeEventBytes)
	}
	return event + response
}

// isOutlier reports whether an invocation failed, took twice as long as others, or has data or a result of a new shape.
func (k *invocationRecorder) isOutlier(c *invocation, out outcome) bool {
	if out.failure != nil || out.duration > 2*k.slowest {
		k.slowest = max(k.slowest, out.duration)
		return true
	}
	if k.seen++; k.seen%shapeSamplingInterval != 0 || len(k.shapes) >= maxShapes || len(c.event.data) > bytesPerToken {
		return false
	}
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(c.event.data, &fields) // other data has no fields
	shape := []string{strings.Repeat(".", bits.Len(uint(len(out.result))))}
	for name, value := range fields {
		shape = append(shape, name+string(rune('1'+strings.IndexByte(`"[{n`, value[0]))))
	}
	slices.Sort(shape)
	known := len(k.shapes)
	k.shapes[strings.Join(shape, ",")] = true
	return len(k.shapes) > known
}

// flush passes the pending records to the sender.
func (k *invocationRecorder) flush() {
	if k == nil {
		return
	}
	k.flushLock.Lock()
	defer k.flushLock.Unlock()
	k.lock.Lock()
	waiting := k.waiting
	k.waiting = nil
	k.lock.Unlock()
	for _, entry := range waiting {
		records.addSample(k.buildRecord(entry))
	}
}

func (k *invocationRecorder) buildRecord(entry pendingRecord) *invocationRecord {
	c, out := entry.call, entry.outcome
	record := &invocationRecord{
		At: entry.at.UnixMilli(), ID: c.invocationID, Ms: milliseconds(out.duration), IsOutlier: entry.outlier,
		Event: map[string]string{}, Subject: c.event.attribute("subject"), Headers: map[string]string{},
		Mask: append([]string{}, k.settings.Mask...),
	}
	for _, name := range []string{"id", "source", "type"} {
		record.Event[name] = c.event.attribute(name)
	}
	for name, values := range entry.request.header {
		if name = strings.ToLower(name); strings.HasPrefix(name, "ce-") || name == "content-type" || name == "content-encoding" {
			record.Headers[name] = latin1(strings.Join(values, ", "))
		}
	}
	if len(entry.request.body) <= maxRecordedBytes {
		record.Body = encodeBody(entry.request.body)
	}
	if out.failure != nil {
		record.Error = map[string]string{"code": out.failure.code, "message": out.failure.message}
	} else if len(out.result) <= maxRecordedBytes {
		record.Response = string(out.result)
	}
	if k.running != nil {
		record.Requests = k.running.records(c)
	}
	if len(k.settings.Mask)+len(k.settings.Secrets) > 0 {
		newMask(k.settings).maskInvocation(record)
	}
	return record
}

// encodeBody returns a body as a string, or as base64 if it is not UTF-8.
func encodeBody(body []byte) any {
	if utf8.Valid(body) {
		return string(body)
	}
	return map[string][]byte{"base64": body}
}
