//go:build go1.24

package wrapper

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"
)

// Sends invocation records to the control plane, in batches over one connection.
// runtimes/python/wrapper/records.py explains the limits and the retries. A nil *recordSender sends nothing.

const (
	failedBytes, sampleBytes, succeededBytes = 1 << 20, 2 << 20, 128 << 10
	recordBatchDelay                         = 250 * time.Millisecond
	failureWait                              = time.Second
	recordRequestTimeout                     = 5 * time.Second
	minRecordRetry, maxRecordRetry           = 500 * time.Millisecond, 8 * time.Second
	recordCloseTimeout                       = 3 * time.Second
	maxRequestCharacters                     = 200
)

// records is set before the first invocation.
var records *recordSender

// lineBuffer holds the latest lines that fit into a size.
type lineBuffer struct {
	lines [][]byte
	size  int
}

// add appends a line, and returns how many lines were dropped.
func (b *lineBuffer) add(line []byte, maxBytes int) (dropped int) {
	if len(line) > maxBytes {
		return 1
	}
	b.lines = append(b.lines, line)
	for b.size += len(line); b.size > maxBytes; dropped++ {
		b.size -= len(b.lines[0])
		b.lines[0], b.lines = nil, b.lines[1:]
	}
	return dropped
}

// recordBatch holds the records and counts that one request sends.
type recordBatch struct {
	failed, samples, succeeded        lineBuffer
	invocations, startEvents, dropped int
	// beganAt is when the first record was added, or zero if there is none.
	beganAt time.Time
	// isDone is true once the control plane has accepted or rejected the batch.
	isDone bool
}

// lost returns how many records are lost if the batch never arrives.
func (b *recordBatch) lost() int {
	if b == nil {
		return 0
	}
	return len(b.failed.lines) + len(b.samples.lines) + len(b.succeeded.lines) + b.dropped
}

func (b *recordBatch) encode() []byte {
	header := fmt.Appendf(nil,
		`{"id":%q,"invocations":%d,"start_events":%d,"dropped":%d,"failed":%d,"samples":%d,"reports_start":true}`,
		newID(), b.invocations, b.startEvents, b.dropped, len(b.failed.lines), len(b.samples.lines))
	return bytes.Join(slices.Concat([][]byte{header}, b.failed.lines, b.samples.lines, b.succeeded.lines), []byte{'\n'})
}

// recordSender sends one instance's records.
type recordSender struct {
	url, pod string
	// startField is set before the first invocation, whose record includes it.
	startField string
	// client has its own transport, because outgoing_requests.go and the function can replace the default one.
	client         http.Client
	lock           sync.Mutex
	changed        *sync.Cond
	batch, sending *recordBatch
	// isUnavailable is true from a failed or slow request until the next successful one.
	isUnavailable, isClosing bool
}

// newRecordSender starts sending records. It returns nil unless KNATIVE_LAMBDA_RECORDS is set.
func newRecordSender(getenv func(string) string) *recordSender {
	address, err := url.Parse(getenv("KNATIVE_LAMBDA_RECORDS"))
	if err != nil || address.Host == "" {
		return nil
	}
	// A pod's host name is its name. HOSTNAME is not used, because functions set it for their servers.
	hostname, _ := os.Hostname()
	s := &recordSender{
		url: address.String(), pod: cmp.Or(getenv("KNATIVE_LAMBDA_POD"), hostname), batch: &recordBatch{},
		client: http.Client{Transport: &http.Transport{}, Timeout: recordRequestTimeout},
	}
	s.changed = sync.NewCond(&s.lock)
	ownPort, _ = strconv.ParseUint(address.Port(), 10, 16)
	go s.run()
	return s
}

// setStart notes that the instance is ready now. A compiled program has no imports to report.
func (s *recordSender) setStart(initSeconds float64) {
	if s != nil {
		s.startField = fmt.Sprintf(`,"start":{"ready_at":%d,"init_ms":%.0f}`, time.Now().UnixMilli(), initSeconds*1000)
	}
}

// add records the end of an invocation. For a failure, it waits until the record has arrived. web is nil for an event.
func (s *recordSender) add(c *invocation, out outcome, web *httpLogFields) {
	if s == nil {
		return
	}
	line := s.encodeRecord(c, out, web)
	_, isReaddressed := c.event.attributes["invocation"]
	s.lock.Lock()
	defer s.lock.Unlock()
	batch := s.currentBatch()
	batch.invocations++
	if isReaddressed || c.event.attribute("type") == startType {
		batch.startEvents++
	}
	if out.failure == nil {
		// While batches arrive, newer records only displace those that no history keeps.
		if dropped := batch.succeeded.add(line, succeededBytes); s.isUnavailable {
			batch.dropped += dropped
		}
		return
	}
	batch.dropped += batch.failed.add(line, failedBytes)
	s.changed.Broadcast()
	if !s.waitFor(func() bool { return batch.isDone || s.isUnavailable }, failureWait) {
		s.isUnavailable = true
	}
}

func (s *recordSender) encodeRecord(c *invocation, out outcome, web *httpLogFields) []byte {
	line := strconv.AppendInt(append(make([]byte, 0, 320), `{"at":`...), time.Now().UnixMilli(), 10)
	line = strconv.AppendFloat(append(line, `,"ms":`...), milliseconds(out.duration), 'f', -1, 64)
	line = appendString(append(line, `,"event":{"id":`...), c.event.attribute("id"))
	line = appendString(append(line, `,"source":`...), c.event.attribute("source"))
	line = appendString(append(line, `,"type":`...), c.event.attribute("type"))
	line = appendString(append(line, `},"correlation_id":`...), c.correlationID)
	if c.coldStart {
		line = append(line, s.startField...)
	}
	if web != nil {
		request := web.Method + " " + web.Path
		if request = request[:min(len(request), maxRequestCharacters)]; out.failure == nil {
			request += " " + strconv.Itoa(web.Status)
		}
		line = appendString(append(line, `,"request":`...), request)
	}
	if cause := c.event.attribute("causationid"); cause != "" {
		line = appendString(append(line, `,"causation_id":`...), cause)
	}
	if c.trace.traceID != "" {
		line = appendString(append(line, `,"trace_id":`...), c.trace.traceID)
	}
	if failed := out.failure; failed != nil {
		line = appendString(append(line, `,"error":{"code":`...), failed.code)
		line = appendString(append(line, `,"message":`...), failed.message)
		line = append(appendString(append(line, `,"stack":`...), failed.stack), '}')
	}
	return append(line, '}')
}

// addSample adds a record with event data.
func (s *recordSender) addSample(record *invocationRecord) {
	line, _ := json.Marshal(record) // cannot fail: the values are serializable
	s.lock.Lock()
	defer s.lock.Unlock()
	batch := s.currentBatch()
	batch.dropped += batch.samples.add(line, sampleBytes)
}

// close sends the remaining records, or logs how many are lost.
func (s *recordSender) close() {
	if s == nil {
		return
	}
	s.lock.Lock()
	defer s.lock.Unlock()
	s.isClosing = true
	s.changed.Broadcast()
	s.waitFor(func() bool { return s.sending == nil && s.batch.beganAt.IsZero() }, recordCloseTimeout)
	if lost := s.sending.lost() + s.batch.lost(); lost > 0 {
		logger("wrapper").Warn("invocation records were dropped: the control plane is unavailable", "records", lost)
	}
}

func (s *recordSender) currentBatch() *recordBatch {
	if s.batch.beganAt.IsZero() {
		s.batch.beganAt = time.Now()
		s.changed.Broadcast()
	}
	return s.batch
}

// waitFor reports whether a condition became true in time. The caller holds the lock.
func (s *recordSender) waitFor(condition func() bool, timeout time.Duration) bool {
	isExpired := false
	timer := time.AfterFunc(timeout, func() {
		s.lock.Lock()
		defer s.lock.Unlock()
		isExpired = true
		s.changed.Broadcast()
	})
	defer timer.Stop()
	for !condition() && !isExpired {
		s.changed.Wait()
	}
	return condition()
}

func (s *recordSender) run() {
	s.lock.Lock()
	for notBefore := time.Now(); ; {
		for s.batch.beganAt.IsZero() {
			s.changed.Wait()
		}
		delay := max(time.Until(notBefore), recordBatchDelay-time.Since(s.batch.beganAt))
		s.waitFor(func() bool { return len(s.batch.failed.lines) > 0 || s.isClosing }, delay)
		s.sending, s.batch = s.batch, &recordBatch{}
		interval := s.deliver(s.sending)
		notBefore = time.Now().Add(interval)
	}
}

// deliver sends a batch until the control plane accepts or rejects it, and returns the time until the next. The caller
// holds the lock, which is released during requests.
func (s *recordSender) deliver(batch *recordBatch) time.Duration {
	body := sync.OnceValue(batch.encode)
	for delay := minRecordRetry; ; delay = min(2*delay, maxRecordRetry) {
		s.lock.Unlock()
		status, interval := s.post(body())
		s.lock.Lock()
		isRejected := status == http.StatusBadRequest || status == http.StatusRequestEntityTooLarge
		batch.isDone = isRejected || status == http.StatusNoContent
		s.isUnavailable = !batch.isDone
		s.changed.Broadcast()
		if isRejected {
			s.batch.dropped += batch.lost()
		}
		if batch.isDone {
			s.sending = nil
			return interval
		}
		if s.isClosing {
			s.waitFor(func() bool { return false }, minRecordRetry)
		} else {
			s.waitFor(func() bool { return s.isClosing }, delay)
		}
	}
}

// post returns the response's status and interval. The status is 0 if there is no response.
func (s *recordSender) post(body []byte) (int, time.Duration) {
	request, err := http.NewRequest(http.MethodPost, s.url, bytes.NewReader(body))
	if err != nil {
		return 0, 0
	}
	// The empty Idempotency-Key is not sent. It lets the transport retry if the server has closed an idle connection.
	request.Header = http.Header{"Content-Type": {"application/jsonl"}, "Knative-Lambda-Pod": {s.pod}, "Idempotency-Key": nil}
	response, err := s.client.Do(request)
	if err != nil {
		return 0, 0
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body) // so that the connection is reused
	seconds, _ := strconv.ParseFloat(response.Header.Get("Knative-Lambda-Interval"), 64)
	return response.StatusCode, time.Duration(seconds * float64(time.Second))
}
